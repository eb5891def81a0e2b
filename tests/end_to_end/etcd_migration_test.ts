/** Follows docs/guides/migrating-from-etcd.md. `deno task stress migration` runs it in full. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { PROGRAM_PATH, shellLine } from "../support/processes/program.ts";
import { countFromEnvironment, testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { readCodeBlocks, Sandbox, sandboxProblem } from "../support/processes/sandbox.ts";

const MEGABYTES = await countFromEnvironment("DRAFTY_MIGRATION_MEGABYTES", 2);
const IS_ACCEPTANCE = MEGABYTES > 2;
const PROGRAMS = ["etcd", "etcdctl", "kubeadm", "openssl"];
const ETCD = "https://127.0.0.1:2379";
const NODES = [1, 2, 3].map((n) => `https://127.0.0.1${n}:9101`);

/** Each host is a loopback address and a folder of that name. */
class Migration {
  readonly nodes: Deno.ChildProcess[] = [];
  #etcd: Deno.ChildProcess | undefined;

  constructor(readonly sandbox: Sandbox) {}

  recipe(heading: string, index = 0): string {
    return readCodeBlocks("guides/migrating-from-etcd", heading, "sh|yaml")[index]!.replace("DNS:", "IP:")
      .replaceAll(/host(?=\d|\$n)/g, "127.0.0.1").replace("old-etcd", "127.0.0.1").replaceAll(
        "/etc/kubernetes",
        this.sandbox.directory,
      );
  }

  #script(commands: string): string {
    return `
      root=$PWD
      scp() { cp $(echo "$@" | sed -E "s|([0-9.]+):|$root/\\1/|"); }
      ssh() { (cd $root/$1; shift; "$@"); }
      # etcd 3.4 has no etcdutl, and cannot bump the revision.
      command -v etcdutl > /dev/null || etcdutl() { etcdctl $1 $2 $3 $4 $5; }
      ${this.recipe("Use kubeadm's certificates", 1)}
      if [ -d drafty-cluster ]; then cd drafty-cluster/admin; export DRAFTY_TOKEN_FILE=admin.token; fi
      ${commands}`;
  }

  etcdctl(endpoint: string, words: string): Promise<string> {
    return this.sandbox.run(
      this.#script(`etcdctl --endpoints ${endpoint} --dial-timeout 1m --command-timeout 5m ${words}`),
    );
  }

  async status(
    endpoint: string,
  ): Promise<{ raftTerm: number; leader: number; header: { revision: number } }> {
    return JSON.parse(await this.etcdctl(endpoint, "endpoint status -w json"))[0].Status;
  }

  async follow(heading: string, index: number): Promise<void> {
    for (const line of this.recipe(heading, index).trim().split("\n")) {
      const host = /# on (\S+)/.exec(line)?.[1];
      const script = host ? `cd ${host}; exec ${line}` : this.#script(line);
      const startMs = performance.now();
      if (line.includes(" serve ")) this.nodes.push(this.sandbox.spawn(script));
      else await this.sandbox.run(script);
      if (IS_ACCEPTANCE) {
        console.log(`${((performance.now() - startMs) / 1_000).toFixed(1)} s: ${line.trim()}`);
      }
    }
  }

  async prepare(): Promise<void> {
    const program = `#!/bin/sh\nexec deno run -A --no-check ${shellLine([PROGRAM_PATH])} "$@"`;
    Deno.writeTextFileSync(`${this.sandbox.directory}/local/bin/drafty`, program, { mode: 0o755 });
    await this.sandbox.run(this.#script(`
      ip route add default dev br0
      mkdir 127.0.0.11 127.0.0.12 127.0.0.13
      kubeadm() { command kubeadm "$@" --cert-dir $root/pki --kubernetes-version $(command kubeadm version -o short); }
      ${this.recipe("Configure kubeadm's external etcd")}
      kubeadm init phase certs etcd-server
      ${this.recipe("Move to drafty")}
      ${this.recipe("Use kubeadm's certificates")}`));
    await this.#startEtcd("old.etcd");
  }

  async #startEtcd(directory: string): Promise<void> {
    this.#etcd = this.sandbox.spawn(
      `exec etcd --data-dir ${directory} --client-cert-auth --logger zap --log-level error \
      --listen-client-urls ${ETCD},http://127.0.0.1:2378 --advertise-client-urls ${ETCD} \
      --trusted-ca-file pki/etcd/ca.crt --cert-file pki/etcd/server.crt --key-file pki/etcd/server.key`,
    );
    await this.sandbox.until("curl -f 127.0.0.1:2378/health");
  }

  /** Returns the first node's first term. */
  async moveIn(afterSnapshot: () => Promise<unknown>): Promise<number> {
    await this.follow("Move to drafty", 1);
    await afterSnapshot();
    await kill(this.#etcd!);
    await this.follow("Move to drafty", 2);
    await this.sandbox.until(`curl -fk ${NODES[0]}/health`);
    const { raftTerm } = await this.status(NODES[0]!);
    await this.follow("Move to drafty", 3);
    return raftTerm;
  }

  async moveBack(afterSnapshot: () => Promise<unknown>): Promise<void> {
    await this.follow("Move back to etcd", 0);
    await afterSnapshot();
    await Promise.all(this.nodes.map(kill));
    await this.follow("Move back to etcd", 1);
    await this.#startEtcd("drafty-cluster/admin/restored.etcd");
  }
}

async function kill(child: Deno.ChildProcess): Promise<void> {
  child.kill("SIGKILL");
  await child.status;
}

/** A transaction per megabyte. */
const FILL = `
  import { EtcdClient } from ${JSON.stringify(import.meta.resolve("../support/api/etcd_client.ts"))};
  using client = new EtcdClient("http://127.0.0.1:2378");
  for (let batch = 0; batch < ${MEGABYTES}; batch++) {
    const success = Array.from({ length: 125 }, (_, n) => (
      { request_put: { key: btoa("/" + n + "/" + batch), value: crypto.getRandomValues(new Uint8Array(8000)).toBase64() } }
    ));
    if (!(await client.grpc("kv/txn", { success })).succeeded) Deno.exit(1);
  }`;

testOnProcesses(
  `${MEGABYTES} MB move from etcd to drafty and back with their revisions and leases`,
  async () => {
    await using sandbox = await Sandbox.create();
    const migration = new Migration(sandbox);
    const etcdctl = migration.etcdctl.bind(migration);
    await migration.prepare();
    await sandbox.run(`deno eval --config "$CHECKOUT/deno.json" ${shellLine([FILL])}`);
    const lease = (await etcdctl(ETCD, "lease grant 3600")).split(" ")[1];
    for (
      const words of [`put /1/0 a --lease ${lease}`, "del /2/0", "compaction 3", "put /2/0 b", "del /3/0"]
    ) await etcdctl(ETCD, words);
    const describe = async (endpoint: string) => [
      await etcdctl(endpoint, "get / --prefix | cksum"),
      await etcdctl(endpoint, "get / --prefix --keys-only -w fields | tail -n +5 | cksum"),
      (await etcdctl(endpoint, `lease timetolive ${lease} --keys`)).replace(/remaining\S+/, ""),
    ];
    const expected = await describe(ETCD);
    assert(Number(expected[0]!.split(" ")[1]) > 0.98e6 * MEGABYTES);
    const { revision } = (await migration.status(ETCD)).header;

    const term = await migration.moveIn(() => etcdctl(ETCD, "put /lost 1"));
    for (const start of [revision + 1, revision + 2]) {
      assertMatch(await etcdctl(NODES[1]!, `watch / --prefix --rev ${start} 2>&1 | cat`), /compacted/);
    }
    for (const node of NODES) {
      assertMatch(
        await etcdctl(node, `lease keep-alive --once ${lease}`),
        /TTL\(3600\)/,
      );
    }
    Deno.writeTextFileSync(
      `${sandbox.directory}/kubeadm.yaml`,
      migration.recipe("Configure kubeadm's external etcd", 1),
    );
    // The other checks fail, because this host cannot run a kubelet.
    const preflight = await sandbox.run(`
    echo "kubernetesVersion: $(kubeadm version -o short)" >> kubeadm.yaml
    KUBEADM_INIT_DRYRUN_DIR=$PWD kubeadm init phase preflight --dry-run --config kubeadm.yaml -v 1 2>&1 || true`);
    assert(
      preflight.includes("validating the external etcd version") && !preflight.includes("ExternalEtcd"),
      preflight,
    );

    await migration.moveBack(async () => {
      assertEquals(await describe(NODES[2]!), expected);
      // A busy CI host can cause an election by itself.
      for (const node of IS_ACCEPTANCE ? NODES : []) {
        assertEquals((await migration.status(node)).raftTerm, term, sandbox.log);
      }
    });
    assertEquals(await describe(ETCD), expected);
    // This makes bbolt rebalance the tree that drafty wrote.
    const last = JSON.parse(await etcdctl(ETCD, "del /1 --prefix -w json")).header.revision;
    assert(last > revision + 2 ** 32);
    await etcdctl(ETCD, `compaction ${last} --physical`);
    assertEquals(await etcdctl(ETCD, "get /2/0"), "/2/0\nb\n");
  },
  sandboxProblem(...PROGRAMS),
);

const CURL =
  "curl -fksN -H 'Authorization: Bearer test' -H Content-Type:application/json -A test https://127.0.0.1:6443";
const MAPS = `${CURL}/api/v1/namespaces/kube-public/configmaps`;
type Item = { metadata: { uid: string; resourceVersion: string } };

function toVersions(items: Item[]): Map<string, string> {
  return new Map(items.map(({ metadata }) => [metadata.uid, metadata.resourceVersion]));
}

/** Like a controller, it resumes its watch after any failure, and lists again only when told to. */
function startReflector(sandbox: Sandbox) {
  let isStopped = false;
  let version = "";
  const reflector = { versions: toVersions([]), [Symbol.asyncDispose]: () => (isStopped = true, running) };
  const running = (async () => {
    while (!isStopped) {
      const query = version && `'?watch=1&timeoutSeconds=2&resourceVersion=${version}'`;
      for (const line of (await sandbox.run(`${MAPS}${query} || sleep 0.5`)).split("\n").slice(0, -1)) {
        const { type, object, items, metadata } = JSON.parse(line);
        if (type === "ERROR") version = object.code === 410 ? "" : version;
        else version = (metadata ?? object.metadata).resourceVersion;
        if (items) reflector.versions = toVersions(items);
        else if (type === "DELETED") reflector.versions.delete(object.metadata.uid);
        else if (type !== "ERROR") reflector.versions.set(object.metadata.uid, version);
      }
    }
  })();
  return reflector;
}

testOnProcesses(
  "Kubernetes objects keep their resourceVersion in both directions, and a watcher follows",
  async () => {
    await using sandbox = await Sandbox.create();
    const migration = new Migration(sandbox);
    await migration.prepare();
    await using reflector = startReflector(sandbox);
    const startApiServer = async (endpoints: string[]) => {
      const client = "pki/apiserver-etcd-client";
      const child = sandbox.spawn(`
      echo test,admin,1,system:masters > users.csv
      exec kube-apiserver --cert-dir=apiserver --token-auth-file=users.csv --advertise-address=10.0.0.254 \
        --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://test --authorization-mode=RBAC \
        --service-account-key-file=${client}.crt --service-account-signing-key-file=${client}.key \
        --etcd-servers=${endpoints} --etcd-cafile=pki/etcd/ca.crt --etcd-certfile=${client}.crt --etcd-keyfile=${client}.key`);
      await sandbox.until(`${CURL}/readyz`);
      return child;
    };
    const list = async (command: string) => toVersions(JSON.parse(await sandbox.run(command)).items);
    const kinds = [
      "api/v1/namespaces",
      "api/v1/namespaces/kube-public/events",
      "apis/rbac.authorization.k8s.io/v1/clusterroles",
    ];
    const listAll = () => Promise.all([MAPS, ...kinds.map((kind) => `${CURL}/${kind}`)].map(list));
    const change = async (name: string) => {
      await sandbox.until(`${MAPS} -d '{"metadata":{"generateName":"c"}}'`);
      await sandbox.run(`
      for n in $(seq 10); do ${MAPS} -d '{"metadata":{"name":"${name}'$n'"}}'; done
      ${MAPS}/first1 -X PUT -d '{"metadata":{"name":"first1"},"data":{"by":"${name}"}}'
      ${MAPS}/${name}2 -X DELETE
      ${CURL}/${kinds[1]} -d '{"metadata":{"name":"${name}"},"involvedObject":{"namespace":"kube-public"}}'`);
      const expected = [...await list(MAPS)].sort().join();
      await eventually(
        "the watcher",
        WAIT_TIMEOUT_MS,
        () => [...reflector.versions].sort().join() === expected,
      );
    };
    // Unlike in the guide, the watcher sees writes that the snapshot lacks.
    const writeAndStop = () => change("lost").then(() => kill(apiServer));

    let apiServer = await startApiServer([ETCD]);
    await change("first");
    const onEtcd = await listAll();
    await migration.moveIn(writeAndStop);
    apiServer = await startApiServer(NODES);
    assertEquals(await listAll(), onEtcd);
    await change("second");

    const { leader } = await migration.status(NODES[0]!);
    await kill(migration.nodes[leader - 1]!);
    await change("third");
    migration.nodes[leader - 1] = sandbox.spawn(
      `cd 127.0.0.1${leader}/node-${leader}; exec drafty serve --node ${leader}`,
    );
    await sandbox.until(`curl -fk ${NODES[leader - 1]}/health`);

    const onDrafty = await listAll();
    await migration.moveBack(writeAndStop);
    await startApiServer([ETCD]);
    assertEquals(await listAll(), onDrafty);
    await change("fourth");
  },
  IS_ACCEPTANCE ? sandboxProblem(...PROGRAMS, "etcdutl", "kube-apiserver") : "run deno task stress migration",
);
