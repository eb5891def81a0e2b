/**
 * Runs both unmodified Deno KV clients, and libraries built on them, against real nodes.
 *
 * `DRAFTY_ROUNDS` sets how many times the suite runs under faults.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import GUIDE from "../../docs/guides/deno-kv.md" with { type: "text" };
import { type NodeCluster, withCluster } from "../support/processes/cluster.ts";
import { PROGRAM_PATH } from "../support/processes/program.ts";
import { countFromEnvironment, programProblem, testOnProcesses } from "../support/registration.ts";
import { eventually, sleep, transferLeadership, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import {
  installNpmClient,
  resolveScript,
  run,
  runInDeno,
  runSuiteInDeno,
  runSuiteInNode,
} from "../support/api/kv_clients.ts";
import { openKv } from "../../src/client/mod.ts";

const KILLS = 3;
const SECONDS_BETWEEN_KILLS = 2;
/** One run meets several kills and pauses. */
const SUITE_RUNS = await countFromEnvironment("DRAFTY_ROUNDS", 1);
/** Long enough to trigger an election, until the election timeout has adapted to it. */
const PAUSE_MS = 1_000;
/** Faults follow the suite's progress. On a timer, a slow host would get ever more of them, and never finish. */
const REQUESTS_PER_FAULT = 25;

let installed: Promise<string> | undefined;

/** Installs the npm client, unstorage and Hono once. */
function npmFolder(): Promise<string> {
  return installed ??= installNpmClient(temporaryFolder(), "unstorage@1.17.6", "hono@5.0.10");
}

function temporaryFolder(): string {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-deno-kv-" });
  addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
  return folder;
}

const nodeProblem = programProblem("npm");

function databaseUrl(cluster: NodeCluster, node: number, database = ""): string {
  return `http://127.0.0.1:${cluster.node(node).address.httpPort}/${database}`;
}

/** Not the advertised address, so this node serves the data requests itself. */
function pinnedUrl(cluster: NodeCluster, node: number, database = ""): string {
  return databaseUrl(cluster, node, database).replace("127.0.0.1", "localhost");
}

testOnProcesses(
  "Deno's client gets the same results from every node as from Deno's built-in database",
  async () => {
    await withCluster({ hasHttp: true }, async (cluster) => {
      const paths = [1, 2, 3].map((node) => databaseUrl(cluster, node, `db/of-node-${node}`));
      const [expected, ...steps] = await Promise.all([":memory:", ...paths].map(runSuiteInDeno));
      for (const actual of steps) assertEquals(actual, expected);
    });
  },
);

testOnProcesses("the npm client on Node gets the same results and reads values written by Deno", async () => {
  const folder = await npmFolder();
  await withCluster({ hasHttp: true }, async (cluster) => {
    const inNode = await runSuiteInNode(folder, databaseUrl(cluster, 1, "db/node"));
    // Some steps run only on Deno.
    const names = new Set(inNode.map(stepName));
    const expected = (await runSuiteInDeno(databaseUrl(cluster, 2, "db/deno"))).filter((step) =>
      names.has(stepName(step))
    );
    assertEquals(inNode, expected);
    const values = (database: string) =>
      run("node", [resolveScript("kv_values.js"), databaseUrl(cluster, 3, database)], {
        KV_MODULE: `file://${folder}/node_modules/@deno/kv/esm/npm.js`,
      });
    assertEquals(await values("db/deno"), await values("db/node"));
  });
}, nodeProblem);

testOnProcesses("an enqueue from the npm client shows in the CLI and reaches listenQueue", async () => {
  const folder = await npmFolder();
  await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
    const program = `const { openKv } = await import("file://${folder}/node_modules/@deno/kv/esm/npm.js");
      const kv = await openKv("${databaseUrl(cluster, 1)}", { accessToken: "any" });
      await kv.enqueue("later", { delay: 3_600_000 });
      await kv.enqueue({ id: 1 }, { keysIfUndelivered: [["dead"]] });
      kv.close();`;
    await run("node", ["--input-type=module", "--eval", program]);
    const server = `127.0.0.1:${cluster.node(1).address.clientPort}`;
    const args = ["run", "-A", PROGRAM_PATH, "queue", "stats", "--json", "--server", server];
    const [{ db, name, ready, delayed, age_ms: ageMs }] = JSON.parse(await run(Deno.execPath(), args));
    assertEquals([db, name, ready, delayed, typeof ageMs], ["default", "default", 1, 1, "number"]);
    using kv = await openKv(server);
    assertEquals(await new Promise((resolve) => kv.listenQueue(resolve)), { id: 1 });
  });
}, nodeProblem);

testOnProcesses("DENO_KV_DEFAULT_PATH moves a program to the cluster without a code change", async () => {
  await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
    const url = databaseUrl(cluster, 1);
    const program = `await (await Deno.openKv()).set(["moved"], "yes");
      console.log((await (await Deno.openKv("${url}")).get(["moved"])).value);`;
    const env = { DENO_KV_DEFAULT_PATH: url, DENO_KV_ACCESS_TOKEN: "any" };
    assertEquals(await run(Deno.execPath(), ["eval", "--unstable-kv", program], env), "yes\n");
  });
});

testOnProcesses("unstorage's Deno KV drivers work on Node and Deno", async () => {
  const folder = await npmFolder();
  const program = `${folder}/storage.mjs`;
  await Deno.copyFile(resolveScript("kv_storage.mjs"), program);
  await withCluster({ hasHttp: true }, async (cluster) => {
    const expected = '[{"name":"Ada"},true,false,{"0":1,"1":2,"2":3},["picture","users:1","users:2"],' +
      '["Ada","Grace"],["users:2"],[]]\n';
    assertEquals(await run("node", [program, databaseUrl(cluster, 1)]), expected);
    assertEquals(await runInDeno(program, databaseUrl(cluster, 2)), expected);
  });
}, nodeProblem);

testOnProcesses("the programs in docs/guides/deno-kv.md run against a node", async () => {
  const folder = await npmFolder();
  // Handles one request instead of listening forever on a fixed port.
  const serveOnce = `async function serveOnce(handle) {
    const response = await handle(new Request("http://localhost/visits/home", { method: "POST" }));
    console.log((await response.json()).ok);
  }`;
  await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
    const outputs: string[] = [];
    for (const [, language, code = ""] of GUIDE.matchAll(/^```(ts|js).*\n([^]*?)^```/gm)) {
      const program = `${folder}/guide.m${language}`;
      const source = code.replaceAll("http://127.0.0.1:9101", databaseUrl(cluster, 1));
      await Deno.writeTextFile(program, source.replace("Deno.serve", "await serveOnce") + serveOnce);
      outputs.push(language === "ts" ? await runInDeno(program) : await run("node", [program]));
    }
    assertEquals(outputs, ['{ name: "Ada" }\n[ "users", 1 ]\n', "{ name: 'Ada' }\n", "true\n"]);
  });
}, nodeProblem);

testOnProcesses(
  "RxDB's Deno KV storage reads from one node what it wrote through another",
  async () => {
    const folder = temporaryFolder();
    // The storage imports one constant of RxDB from "rxdb-old", which is not among its dependencies.
    const dependencies = { rxdb: "17.6.0", "rxdb-old": "npm:rxdb@17.6.0", rxjs: "7.8.2" };
    await Deno.writeTextFile(`${folder}/package.json`, JSON.stringify({ dependencies }));
    await Deno.writeTextFile(`${folder}/deno.json`, "{}");
    // `deno install` is several times faster than npm for these packages.
    await run(Deno.execPath(), ["install", "--quiet", "--config", `${folder}/deno.json`]);
    const program = `${folder}/documents.mjs`;
    await Deno.copyFile(resolveScript("kv_documents.mjs"), program);
    await withCluster({ hasHttp: true }, async (cluster) => {
      const seen = JSON.parse(await runInDeno(program, databaseUrl(cluster, 1), databaseUrl(cluster, 2)));
      assertEquals(seen, { inserted: 250, twice: "CONFLICT", count: 249, expensive: ["b247", "b248", "b1"] });
    });
  },
);

testOnProcesses(
  "results are unchanged while the other nodes are alternately killed and paused",
  async () => {
    await withCluster({ hasHttp: true }, async (cluster) => {
      await cluster.waitForLeader();
      const expected = await runSuiteInDeno(":memory:");
      let isDone = false;
      let faults = 0;
      const faultLoop = (async () => {
        for (; !isDone; faults++) {
          const victim = cluster.node(await leaderOtherThan(cluster, 1));
          const nextFaultAt = await countRequests(cluster, 1) + REQUESTS_PER_FAULT;
          if (faults % 2 === 0) {
            await victim.kill();
            await victim.start();
          } else {
            victim.pause();
            await sleep(PAUSE_MS);
            victim.resume();
          }
          await cluster.waitUntilFollows(victim.id);
          await eventually(
            "the suite to make progress",
            WAIT_TIMEOUT_MS,
            async () => isDone || await countRequests(cluster, 1) >= nextFaultAt,
          );
        }
      })();
      const startMs = performance.now();
      try {
        for (let run = 1; run <= SUITE_RUNS; run++) {
          assertEquals(await runSuiteInDeno(pinnedUrl(cluster, 1, `db/run-${run}`)), expected);
        }
      } finally {
        isDone = true;
        await faultLoop;
      }
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      console.log(`${SUITE_RUNS} runs in ${seconds} s, while ${faults} leaders were killed or paused`);
      assertGreater(faults, 0);
    });
  },
);

testOnProcesses(`no write is applied twice when the leader is killed ${KILLS} times`, async () => {
  await withCluster({ hasHttp: true }, async (cluster) => {
    const leader = await cluster.waitForLeader();
    const gateway = leader === 1 ? 2 : 1;
    const counting = runInDeno(
      resolveScript("kv_counter.js"),
      pinnedUrl(cluster, gateway),
      `${(KILLS + 1) * SECONDS_BETWEEN_KILLS}`,
    );
    for (let kill = 0; kill < KILLS; kill++) {
      await new Promise((resolve) => setTimeout(resolve, SECONDS_BETWEEN_KILLS * 1_000));
      const victim = cluster.node(await leaderOtherThan(cluster, gateway));
      await victim.kill();
      await victim.start();
    }
    const { sums, count, inserts, found, rejected, longestMs } = JSON.parse(await counting);
    assertEquals({ count, found, rejected }, { count: sums, found: inserts, rejected: 0 });
    assertGreater(sums, 0);
    console.log(`${sums} sums and ${inserts} inserts, the longest wait ${Math.round(longestMs)} ms`);
  });
});

testOnProcesses(
  "failover: Deno's client survives the death of the data node, then of the URL's node",
  async () => {
    Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
    await withCluster({ hasHttp: true }, async (cluster) => {
      using kv = await Deno.openKv(databaseUrl(cluster, 1, "db/orders"));
      const waitUntilServedBy = (node: number) =>
        eventually(`node ${node} to serve the client`, WAIT_TIMEOUT_MS, async () => {
          const before = await countRequests(cluster, node);
          await kv.get(["killed"]);
          return await countRequests(cluster, node) > before;
        });
      await waitUntilServedBy(2);
      const watch = kv.watch([["killed"]]).getReader();
      await watch.read();
      const killAndWrite = async (node: number) => {
        await cluster.node(node).kill();
        await kv.set(["killed"], node);
        assertEquals((await watch.read()).value?.[0].value, node);
      };
      await killAndWrite(2);
      await waitUntilServedBy(3);
      await cluster.node(2).start();
      await waitUntilServedBy(2);
      await killAndWrite(1);
      await watch.cancel();
      using direct = await Deno.openKv(pinnedUrl(cluster, 3, "db/orders"));
      assertEquals((await direct.get(["killed"])).value, 1);
    });
  },
);

testOnProcesses("failover: the npm client uses only the node in its URL, on Node and on Deno", async () => {
  const program = `${await npmFolder()}/pinned.mjs`;
  await withCluster({ hasHttp: true }, async (cluster) => {
    await Deno.writeTextFile(
      program,
      `import { openKv } from "@deno/kv";
      import { deserialize as decodeV8, serialize as encodeV8 } from "node:v8";
      const options = { accessToken: "any", implementation: "remote", encodeV8, decodeV8 };
      const kv = await openKv("${databaseUrl(cluster, 1)}", options);
      await kv.get(["a"]);
      kv.close();`,
    );
    await Promise.all([run("node", [program]), runInDeno(program)]);
    // One metadata exchange and one read each.
    assertEquals(await Promise.all([1, 2, 3].map((node) => countRequests(cluster, node))), [4, 0, 0]);
  });
}, nodeProblem);

/** The number of KV Connect requests that a node has served. */
async function countRequests(cluster: NodeCluster, node: number): Promise<number> {
  const text = await (await fetch(databaseUrl(cluster, node, "metrics"))).text();
  return Number(/^drafty_http_request_duration_seconds_count (\d+)$/m.exec(text)?.[1]);
}

/** Returns the leader, first transferring leadership away from `node` if necessary. */
async function leaderOtherThan(cluster: NodeCluster, node: number): Promise<number> {
  for (;;) {
    const leader = await cluster.waitForLeader();
    if (leader !== node) return leader;
    using client = cluster.client();
    await transferLeadership(client);
  }
}

function stepName(step: string): string {
  return JSON.parse(step)[0];
}
