/** Follows the recipes in docs/guides/etcd.md with real programs, and kills drafty's leader under each. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { PROGRAM_PATH, shellLine } from "../support/processes/program.ts";
import { countFromEnvironment, testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { readCodeBlocks, Sandbox, sandboxProblem } from "../support/processes/sandbox.ts";

const KILL_COUNT = await countFromEnvironment("DRAFTY_ETCD_KILLS", 1);
const NODES = [1, 2, 3];
const DRAFTY = `deno run -A --no-check ${shellLine([PROGRAM_PATH])}`;

/** On Node 26, etcd3's gRPC library cannot use TLS with an IP address. */
const HOST_FOR_NODE = "localhost";

const localize = (text: string, host = "127.0.0.1") => text.replaceAll(/host(\d):9101/g, `${host}:910$1`);

function readRecipe(heading: string, index = 0): string {
  return localize(readCodeBlocks("guides/etcd", heading, "sh|yaml")[index]!);
}

async function installPackages({ directory }: Sandbox, ...packages: string[]): Promise<void> {
  const args = ["install", "--prefix", directory, "--no-audit", "--prefer-offline", ...packages];
  assert((await new Deno.Command("npm", { args, stderr: "inherit" }).output()).success);
}

const withEtcdctl = (script: string) => `${readRecipe("etcdctl")}${script}`;

/** Three nodes with TLS and the guide's credentials. */
async function startCluster(sandbox: Sandbox, host = "127.0.0.1") {
  await sandbox.run(`
    drafty() { ${DRAFTY} "$@"; }
    scp() { cp -p $2 drafty-cluster/\${3#*:}; }
    drafty init --hosts ${NODES.map((n) => `${host}:800${n}:900${n}:910${n}`)}
    mv drafty-cluster/admin/* .
    ${readRecipe("Create credentials")}`);
  const start = (node: number) =>
    sandbox.spawn(`cd drafty-cluster/node-${node}; exec ${DRAFTY} --node ${node}`);
  const processes = new Map(NODES.map((node) => [node, start(node)]));
  const curl = `curl -fsm 10 --cacert tls/ca.pem https://${host}`;
  const findLeader = () =>
    eventually("a leader", WAIT_TIMEOUT_MS, async () => {
      for (const node of NODES) await sandbox.until(`${curl}:910${node}/health`);
      const status = await sandbox.run(
        `${curl}:9101/v3/maintenance/status -d {} -H "Authorization: $(cat app.token)"`,
      );
      return Number(JSON.parse(status).leader) || undefined;
    });
  await findLeader();
  /** Restarts the node after `whileDown`. */
  const killLeader = async (whileDown: () => Promise<unknown>, chosen?: number) => {
    const leader = chosen ?? await findLeader();
    processes.get(leader)!.kill("SIGKILL");
    await processes.get(leader)!.status;
    await whileDown();
    processes.set(leader, start(leader));
    await findLeader();
  };
  return { findLeader, killLeader };
}

/** Waits until a file has gained some lines. */
async function awaitLines(sandbox: Sandbox, file: string): Promise<void> {
  const count = Number(await sandbox.run(`touch ${file}; wc -l < ${file}`));
  await sandbox.until(`[ $(wc -l < ${file}) -gt ${count + 20} ]`);
}

testOnProcesses("etcdctl works through a leader kill", async () => {
  await using sandbox = await Sandbox.create();
  const cluster = await startCluster(sandbox);
  const run = async (script: string) =>
    (await sandbox.run(withEtcdctl(script))).trim().replaceAll(/\s+/g, " ");
  const spawn = (words: string) => sandbox.spawn(withEtcdctl(`exec etcdctl ${words}`));

  await run(
    "etcdctl endpoint status --cluster --cert tls/client-kubernetes.pem --key tls/client-kubernetes.key",
  );
  assertMatch(await run(readRecipe("etcdctl", 1)), /^OK .*locked$/);
  await run("etcdctl defrag && etcdctl user list | grep -x app && etcdctl role list | grep -x write");
  const post = 'curl -fs --cacert tls/ca.pem -H "Authorization: $(cat app.token)" https://127.0.0.1:9101/v3';
  const held = JSON.parse(await run(`${post}/lock/lock -d '{"name": "${btoa("shared")}"}'`));
  spawn("lock shared echo locked > shared");
  await sandbox.until(withEtcdctl(`etcdctl get shared --prefix -w json | grep '"count":2'`));
  assertEquals(await run("cat shared"), "", "the Lock service excludes etcdctl");
  await run(`${post}/lock/unlock -d '{"key": "${held.key}"}'`);
  await sandbox.until("grep locked shared");

  for (let round = 0; round < KILL_COUNT; round++) {
    const key = `key${round}`;
    const lease = (await run("etcdctl lease grant 60")).split(" ")[1];
    const { revision } = JSON.parse(await run(`etcdctl put ${key} a -w json`)).header;
    spawn(`watch ${key} --rev ${revision} > ${key}.events`);
    const holders = [spawn(`lock lock${round} > ${key}.lock`), spawn(`elect vote${round} a > ${key}.elect`)];
    await sandbox.until(`grep . ${key}.lock && grep . ${key}.elect && grep PUT ${key}.events`);
    spawn(`lock lock${round} echo locked >> ${key}.next`);
    spawn(`elect vote${round} elected >> ${key}.next`);
    for (const name of ["lock", "vote"]) {
      await sandbox.until(withEtcdctl(`etcdctl get ${name}${round} --prefix -w json | grep '"count":2'`));
    }
    await cluster.killLeader(async () => {
      assertEquals(
        await run(`printf 'value("${key}") = "a"\n\nput ${key} b\n\n\n' | etcdctl txn`),
        "SUCCESS OK",
      );
      assertEquals(await run(`etcdctl get ${key} --rev ${revision}`), `${key} a`);
      assertEquals(await run(`etcdctl del ${key}; etcdctl put ${key} c --lease ${lease}`), "1 OK");
      assertMatch(await run(`etcdctl lease keep-alive --once ${lease}`), /TTL\(60\)/);
      await run(`etcdctl lease timetolive --keys ${lease} | grep ${key}; etcdctl lease list | grep ${lease}`);
      await run(`etcdctl lease revoke ${lease}`);
      const events = `PUT ${key} a PUT ${key} b DELETE ${key} PUT ${key} c DELETE ${key}`;
      await sandbox.until(`[ "$(xargs < ${key}.events)" = "${events}" ]`);
      assertEquals(await run(`cat ${key}.next`), "", "the lock and the election are still held");
      for (const holder of holders) holder.kill("SIGINT");
      await sandbox.until(`grep locked ${key}.next && grep elected ${key}.next`);
      await run(
        `etcdctl compaction ${revision + 1}; etcdctl get ${key} --rev ${revision} 2>&1 | grep compacted`,
      );
      assertEquals(await run("etcdctl member list | grep -c 'started.*https://'"), "3");
    });
    await sandbox.until(
      withEtcdctl("etcdctl endpoint health && etcdctl endpoint status | grep -c true | grep -x 1"),
    );
  }
}, sandboxProblem("etcdctl"));

testOnProcesses(
  "npm's etcd3 keeps its watch, lease and lock, and forwarded writes apply exactly once",
  async () => {
    await using sandbox = await Sandbox.create();
    await installPackages(sandbox, "etcd3@1.1.2");
    const cluster = await startCluster(sandbox, HOST_FOR_NODE);
    for (let round = 0; round < KILL_COUNT; round++) {
      const leader = await cluster.findLeader();
      await sandbox.run("rm -f stop writes");
      const client = sandbox.spawn(
        `exec node "$CHECKOUT/tests/end_to_end/etcd3_client.cjs" https://${HOST_FOR_NODE}:910${
          leader % 3 + 1
        } > writes`,
      );
      await awaitLines(sandbox, "writes");
      await cluster.killLeader(async () => {
        await awaitLines(sandbox, "writes");
        await sandbox.run("touch stop");
        assert((await client.status).success, sandbox.log.slice(-4_000));
      }, leader);
    }
  },
  sandboxProblem("node", "npm"),
);

testOnProcesses("Keyv works with TLS and a token", async () => {
  await using sandbox = await Sandbox.create();
  const [install = "", program = ""] = readCodeBlocks("guides/recipes", "Keyv", "sh|js");
  const [credentials] = readCodeBlocks("guides/recipes", "TLS and tokens", "js");
  await installPackages(sandbox, ...install.trim().split(" ").slice(2));
  await startCluster(sandbox, HOST_FOR_NODE);
  await Deno.writeTextFile(
    `${sandbox.directory}/app.mjs`,
    localize(program.replace("const cache", `${credentials}$&`), HOST_FOR_NODE),
  );
  assertEquals(await sandbox.run("timeout 60 node app.mjs"), "{ name: 'Ada' }\n");
}, sandboxProblem("node", "npm"));

testOnProcesses(
  "Patroni keeps its primary through a leader kill, and then fails over PostgreSQL",
  async () => {
    await using sandbox = await Sandbox.create();
    const cluster = await startCluster(sandbox);
    await sandbox.run("chmod a+rx . tls tls/ca.pem; install -d -o postgres pg");
    const recipe = readRecipe("Patroni").replace("TOKEN", await sandbox.run("cat patroni.token"));
    const start = (n: number) => {
      const settings = {
        scope: "test",
        name: `pg${n}`,
        restapi: { listen: `10.0.0.254:700${n}`, connect_address: `10.0.0.254:700${n}` },
        bootstrap: { dcs: { ttl: 12, loop_wait: 1, retry_timeout: 5 }, initdb: ["no-sync"] },
        postgresql: {
          listen: `127.0.0.1:543${n}`,
          data_dir: `${sandbox.directory}/pg/${n}`,
          pgpass: `${sandbox.directory}/pg/pass${n}`,
          authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
          parameters: { unix_socket_directories: "", fsync: "off", dynamic_shared_memory_type: "mmap" },
          basebackup: ["no-sync", { checkpoint: "fast" }],
        },
      };
      const lines = Object.entries(settings).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
      Deno.writeTextFileSync(`${sandbox.directory}/${n}.yml`, recipe + lines.join("\n"), {
        mode: 0o644,
      });
      // Killing the PID namespace also kills PostgreSQL, like a host failure.
      return sandbox.spawn(`
      export PATH="$(pg_config --bindir):$PATH"
      exec unshare --pid --ipc --mount-proc --kill-child runuser -u postgres -- patroni ${n}.yml`);
    };
    const sql = (n: number, query: string) => `psql -h 127.0.0.1 -p 543${n} -U postgres -Atc '${query}'`;
    const primary = start(1);
    await sandbox.until("curl -f 10.0.0.254:7001/primary");
    start(2);
    await sandbox.until(sql(1, "create table items as select 42"));
    await sandbox.until(`curl -f 10.0.0.254:7002/replica && ${sql(2, "table items")}`);
    for (let round = 1; round <= KILL_COUNT; round++) {
      await cluster.killLeader(async () => {
        // This change reaches the replica only through drafty.
        const change = JSON.stringify({ postgresql: { parameters: { work_mem: `1${round}MB` } } });
        await sandbox.until(`curl -f -X PATCH -d '${change}' 10.0.0.254:7001/config`);
        await sandbox.until(`${sql(2, "show work_mem")} | grep 1${round}MB`);
        assertEquals(JSON.parse(await sandbox.run("curl -f 10.0.0.254:7001/primary")).timeline, 1);
        if (round < KILL_COUNT) return;
        primary.kill("SIGKILL");
        await sandbox.until(`curl -f 10.0.0.254:7002/primary && ${sql(2, "insert into items values (43)")}`);
      });
    }
    assertEquals(await sandbox.run(sql(2, "table items")), "42\n43\n");
  },
  sandboxProblem("patroni", "pg_ctlcluster", "psql"),
);

testOnProcesses(
  "kube-apiserver with a client certificate loses no write or event in a leader kill",
  async () => {
    await using sandbox = await Sandbox.create();
    const cluster = await startCluster(sandbox);
    sandbox.spawn(`
    echo test,admin,1,system:masters > users.csv
    set -- --cert-dir=apiserver --token-auth-file=users.csv --advertise-address=10.0.0.254 \
      --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://test \
      --service-account-key-file=tls/client-kubernetes.pem --service-account-signing-key-file=tls/client-kubernetes.key
    exec ${readRecipe("kube-apiserver")}`);
    const curl =
      "curl -fksN -H 'Authorization: Bearer test' -H Content-Type:application/json -A test https://127.0.0.1:6443";
    const maps = `${curl}/api/v1/namespaces/kube-public/configmaps`;
    await sandbox.until(`${curl}/readyz`);
    const { resourceVersion } = JSON.parse(await sandbox.run(maps)).metadata;
    sandbox.spawn(`exec ${maps}'?watch=1&resourceVersion=${resourceVersion}' > events`);
    // A write fails if its own connection was to the killed node.
    const writer = sandbox.spawn(
      `until [ -e stop ]; do ${maps} -d '{"metadata":{"generateName":"c"}}' || true; done > created`,
    );
    await awaitLines(sandbox, "created");
    for (let round = 0; round < KILL_COUNT; round++) {
      await cluster.killLeader(() => awaitLines(sandbox, "created"));
    }
    await sandbox.run("touch stop");
    await writer.status;
    const findVersions = (text: string) =>
      [...text.matchAll(/"resourceVersion":"(\d+)"/g)].map(([, n]) => Number(n));
    const listed: number[] = [];
    for (let cursor = ""; cursor !== undefined;) {
      const { items, metadata } = JSON.parse(await sandbox.run(`${maps}'?limit=25&continue=${cursor}'`));
      listed.push(...findVersions(JSON.stringify(items)));
      cursor = metadata.continue;
    }
    const created = findVersions(await sandbox.run("cat created"));
    assert(created.length > 40 && created.every((version) => listed.includes(version)));
    await sandbox.until(`[ $(wc -l < events) -ge ${listed.length} ]`);
    assertEquals(findVersions(await sandbox.run("cat events")), listed.sort((a, b) => a - b));
  },
  sandboxProblem("kube-apiserver"),
);
