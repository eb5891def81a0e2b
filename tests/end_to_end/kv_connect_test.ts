/**
 * Real nodes as databases for programs that know nothing of them: the two clients of Deno KV, as they are, and what is built
 * on them.
 *
 * `DRAFTY_ROUNDS` sets how often all is asked while nodes die.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import { countFromEnvironment, processProblem, testOnProcesses } from "../chaos/registration.ts";
import { handOver, sleep } from "../chaos/waiting.ts";
import { fileOf, run, runInDeno, suiteInDeno, suiteInNode } from "../http/kv_clients.ts";

const KILLS = 3;
const SECONDS_BETWEEN_KILLS = 2;
const SUITE_RUNS = await countFromEnvironment("DRAFTY_ROUNDS", 1);
/** Long enough for another to lead. */
const PAUSE_MS = 1_000;

let installed: Promise<string> | undefined;

/** A folder with npm's client, and what is built on it. What it needs for databases in files is left out. */
function npmFolder(): Promise<string> {
  return installed ??= install("@deno/kv@0.14.0", "unstorage@1.17.6");
}

function temporaryFolder(): string {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-deno-kv-" });
  addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
  return folder;
}

async function install(...packages: string[]): Promise<string> {
  const folder = temporaryFolder();
  const flags = ["--omit=optional", "--no-audit", "--no-fund", "--no-package-lock"];
  await run("npm", ["install", "--prefix", folder, ...flags, ...packages]);
  return folder;
}

const nodeProblem = processProblem ??
  await run("npm", ["--version"]).then(() => undefined, () => "there is no npm here");

function urlOf(cluster: TestCluster, node: number, database = ""): string {
  return `http://127.0.0.1:${cluster.node(node).address.httpPort}/${database}`;
}

testOnProcesses("Deno's client gets from each node what Deno's own database gives", async () => {
  await withCluster({ hasHttp: true }, async (cluster) => {
    const paths = [1, 2, 3].map((node) => urlOf(cluster, node, `db/of-node-${node}`));
    const [expected, ...steps] = await Promise.all([":memory:", ...paths].map(suiteInDeno));
    for (const ofNode of steps) assertEquals(ofNode, expected);
  });
});

testOnProcesses("npm's client under Node gets the same, and reads what Deno wrote", async () => {
  const folder = await npmFolder();
  await withCluster({ hasHttp: true }, async (cluster) => {
    const inNode = await suiteInNode(folder, urlOf(cluster, 1, "db/node"));
    // Some steps are for Deno alone.
    const names = new Set(inNode.map(nameOf));
    const expected = (await suiteInDeno(urlOf(cluster, 2, "db/deno"))).filter((step) =>
      names.has(nameOf(step))
    );
    assertEquals(inNode, expected);
    const values = (database: string) =>
      run("node", [fileOf("kv_values.js"), urlOf(cluster, 3, database)], {
        KV_MODULE: `file://${folder}/node_modules/@deno/kv/esm/npm.js`,
      });
    assertEquals(await values("db/deno"), await values("db/node"));
  });
}, nodeProblem);

testOnProcesses("unstorage runs on it under Node and under Deno, with its own drivers", async () => {
  const folder = await npmFolder();
  const program = `${folder}/storage.mjs`;
  await Deno.copyFile(fileOf("kv_storage.mjs"), program);
  await withCluster({ hasHttp: true }, async (cluster) => {
    const expected = '[{"name":"Ada"},true,false,{"0":1,"1":2,"2":3},["picture","users:1","users:2"],' +
      '["Ada","Grace"],["users:2"],[]]\n';
    assertEquals(await run("node", [program, urlOf(cluster, 1)]), expected);
    assertEquals(await runInDeno(program, urlOf(cluster, 2)), expected);
  });
}, nodeProblem);

testOnProcesses(
  "RxDB runs on it with its own storage, and finds at one node what it wrote at another",
  async () => {
    const folder = temporaryFolder();
    // The storage imports one constant of RxDB from "rxdb-old", which is not among its dependencies.
    const dependencies = { rxdb: "17.6.0", "rxdb-old": "npm:rxdb@17.6.0", rxjs: "7.8.2" };
    await Deno.writeTextFile(`${folder}/package.json`, JSON.stringify({ dependencies }));
    await Deno.writeTextFile(`${folder}/deno.json`, "{}");
    // npm takes several times as long for these.
    await run(Deno.execPath(), ["install", "--quiet", "--config", `${folder}/deno.json`]);
    const program = `${folder}/documents.mjs`;
    await Deno.copyFile(fileOf("kv_documents.mjs"), program);
    await withCluster({ hasHttp: true }, async (cluster) => {
      const seen = JSON.parse(await runInDeno(program, urlOf(cluster, 1), urlOf(cluster, 2)));
      assertEquals(seen, { inserted: 250, twice: "CONFLICT", count: 249, dear: ["b247", "b248", "b1"] });
    });
  },
);

testOnProcesses(
  "the results are the same while the other nodes are killed and stand still in turn",
  async () => {
    await withCluster({ hasHttp: true }, async (cluster) => {
      await cluster.waitForLeader();
      const expected = await suiteInDeno(":memory:");
      let isOver = false;
      let faults = 0;
      const trouble = (async () => {
        for (; !isOver; faults++) {
          const victim = cluster.node(await leaderBeside(cluster, 1));
          if (faults % 2 === 0) {
            await victim.kill();
            await victim.start();
          } else {
            victim.pause();
            await sleep(PAUSE_MS);
            victim.resume();
          }
          await cluster.waitUntilFollows(victim.id);
        }
      })();
      const begunMs = performance.now();
      try {
        for (let run = 1; run <= SUITE_RUNS; run++) {
          assertEquals(await suiteInDeno(urlOf(cluster, 1, `db/run-${run}`)), expected);
        }
      } finally {
        isOver = true;
        await trouble;
      }
      const seconds = Math.round((performance.now() - begunMs) / 1_000);
      console.log(`${SUITE_RUNS} runs in ${seconds} s, while ${faults} leaders were killed or paused`);
      assertGreater(faults, 0);
    });
  },
);

testOnProcesses(`nothing is counted twice while the leader dies ${KILLS} times`, async () => {
  await withCluster({ hasHttp: true }, async (cluster) => {
    const leader = await cluster.waitForLeader();
    const asked = leader === 1 ? 2 : 1;
    const counting = runInDeno(
      fileOf("kv_counter.js"),
      urlOf(cluster, asked),
      `${(KILLS + 1) * SECONDS_BETWEEN_KILLS}`,
    );
    for (let kill = 0; kill < KILLS; kill++) {
      await new Promise((resolve) => setTimeout(resolve, SECONDS_BETWEEN_KILLS * 1_000));
      const victim = cluster.node(await leaderBeside(cluster, asked));
      await victim.kill();
      await victim.start();
    }
    const { sums, count, inserts, found, refused, longestMs } = JSON.parse(await counting);
    assertEquals({ count, found, refused }, { count: sums, found: inserts, refused: 0 });
    assertGreater(sums, 0);
    console.log(`${sums} sums and ${inserts} inserts, the longest wait ${Math.round(longestMs)} ms`);
  });
});

/** The leader, which is another node than this one: that one is asked to hand over. */
async function leaderBeside(cluster: TestCluster, node: number): Promise<number> {
  for (;;) {
    const leader = await cluster.waitForLeader();
    if (leader !== node) return leader;
    using client = cluster.client();
    await handOver(client);
  }
}

function nameOf(step: string): string {
  return JSON.parse(step)[0];
}
