/** End-to-end CLI tests with real processes, sockets and files. */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { PROGRAM_PATH, programCommand } from "../support/processes/program.ts";
import { failureText, permitted, withoutWaitNotices } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/end_to_end_slow.golden" with { type: "text" };
import { readAll } from "../support/client/raw_reads.ts";
import { eventually } from "../support/waiting.ts";

const golden = goldenFile(import.meta, expected);

const { isAllowed, named } = await permitted("net", "read", "write", "run");
const TIMEOUT_MS = 20_000;

interface RunResult {
  readonly exitCode: number;
  readonly out: string;
  readonly err: string;
}

/** Runs `drafty` in `directory` and waits for it to exit. */
async function run(directory: string, ...args: string[]): Promise<RunResult> {
  const { program, args: all } = programCommand(args);
  const output = await new Deno.Command(program, { args: [...all], cwd: directory, stdin: "null" }).output();
  const decoder = new TextDecoder();
  return {
    exitCode: output.code,
    out: decoder.decode(output.stdout),
    err: withoutWaitNotices(decoder.decode(output.stderr)),
  };
}

/** Runs a test with three nodes, configured in a temporary directory but not started. */
function clusterTest(name: string, body: (cluster: LocalCluster, folder: string) => Promise<void>): void {
  Deno.test({
    name: named(name),
    ignore: !isAllowed,
    async fn() {
      const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
      const cluster = new LocalCluster(folder, 3, programCommand);
      try {
        await body(cluster, folder);
      } finally {
        await cluster.killAll();
        Deno.removeSync(folder, { recursive: true });
      }
    },
  });
}

function startAll(cluster: LocalCluster): void {
  for (const { address } of cluster.nodes) cluster.start(address.id);
}

/** Waits until all nodes have joined, so that any two form a quorum, and returns the leader. */
async function waitForLeader(folder: string): Promise<number> {
  const { exitCode, err } = await run(folder, "client", "status", "--wait", "healthy", "--timeout", "60s");
  assertEquals(exitCode, 0, err);
  for (const deadlineMs = performance.now() + TIMEOUT_MS; performance.now() < deadlineMs;) {
    const { out } = await run(folder, "client", "--json", "ping");
    const { leader } = JSON.parse(out || "{}");
    if (typeof leader === "number") return leader;
  }
  throw new Error("no leader");
}

clusterTest(
  "client commands work through any node of a three-node cluster",
  async (cluster, folder) => {
    startAll(cluster);
    const client = (...args: string[]) => run(folder, "client", "--timeout", "20s", ...args);
    const leader = await waitForLeader(folder);
    const follower = leader === 1 ? 2 : 1;

    assertEquals((await client("put", "colour", "green")).out, "OK\n");
    const elsewhere = await client(`${follower}`, "set", "motto", "slow", "is", "smooth");
    assertEquals(elsewhere.out, "OK\n");
    // On a busy host the leader may have changed by now.
    assertMatch(elsewhere.err, /^(.* node [123]\n)*$/);
    assertEquals((await client("get", "motto")).out, "slow is smooth\n");
    assertEquals((await client("data")).out, "colour = green\nmotto = slow is smooth\n");
    assertMatch((await client("putrnd", `${follower}`)).out, /^put [a-z]{3}=\d+\n$/);
    const { index } = JSON.parse((await client("--json", "put", "colour", "blue")).out);
    assert(Number.isInteger(index) && index > 1);
    golden("delete", (await client("delete", "colour")).out);
    const gone = await client("get", "colour");
    assertEquals([gone.exitCode, gone.out], [1, ""]);
    assertStringIncludes(gone.err, "colour");
    assertEquals((await client("delete", "colour")).exitCode, 1);
    assertEquals(JSON.parse((await client("--json", `${follower}`, "ping")).out).node, follower);
    const statuses = JSON.parse((await client("--json", "status", "--wait", "healthy")).out).nodes;
    assertEquals(
      statuses.map(({ node, reachable }: { node: number; reachable: boolean }) => [node, reachable]),
      [
        [1, true],
        [2, true],
        [3, true],
      ],
    );
  },
);

clusterTest(
  "a write retried with the same --guid is applied once, even across a leader crash",
  async (cluster, folder) => {
    startAll(cluster);
    const leader = await waitForLeader(folder);
    const put = () =>
      run(folder, "client", "--json", "--guid", "00112233445566778899aabbccddeeff", "put", "once", "first");
    const first = await put();
    assertEquals(first.exitCode, 0);
    assertEquals((await run(folder, "client", "put", "once", "second")).exitCode, 0);
    await cluster.kill(leader, "SIGKILL");
    const again = await put();
    assertEquals([again.exitCode, again.out], [0, first.out]);
    assertEquals((await run(folder, "client", "get", "once")).out, "second\n");
  },
);

clusterTest(
  "acknowledged writes survive killing and restarting all nodes under load",
  async (cluster) => {
    startAll(cluster);
    const acknowledged = new Map<string, string>();
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
    await client.put("first", "1");
    acknowledged.set("first", "1");
    let stopped = false;
    const writers = Array.from({ length: 16 }, async (_, writer) => {
      for (let i = 0; !stopped; i++) {
        const key = `${writer}-${i}`;
        await client.put(key, `${i}`).then(() => acknowledged.set(key, `${i}`), () => stopped = true);
      }
    });
    await new Promise((resolve) => setTimeout(resolve, 300));
    await eventually("acknowledged writes", TIMEOUT_MS, () => acknowledged.size > 16);
    await Promise.all(cluster.nodes.map(({ address }) => cluster.kill(address.id, "SIGKILL")));
    stopped = true;
    startAll(cluster);
    await Promise.all(writers);

    const decoder = new TextDecoder();
    const found = new Map(
      (await readAll(client)).map(({ key, value }) => [decoder.decode(key), decoder.decode(value)]),
    );
    for (const [key, value] of acknowledged) assertEquals(found.get(key), value, key);
    assert(acknowledged.size > 16, `${acknowledged.size} writes were acknowledged`);
  },
);

clusterTest("a node without a quorum rejects writes", async (cluster, folder) => {
  cluster.start(1);
  for (const deadlineMs = performance.now() + TIMEOUT_MS;;) {
    if ((await run(folder, "client", "--json", "1", "ping")).exitCode === 0) break;
    assert(performance.now() < deadlineMs);
  }
  for (let isUnknown = true; isUnknown;) {
    const result = await run(folder, "client", "--json", "--timeout", "700ms", "put", "k", "v");
    const { code, outcome } = JSON.parse(failureText(result, 8));
    // The outcome is unknown if an attempt was in flight at the deadline.
    isUnknown = outcome === "unknown";
    if (!isUnknown) assertEquals(code, "noLeader");
  }
});

clusterTest(
  "nodes exit cleanly on SIGTERM and SIGINT and keep their data",
  async (cluster, folder) => {
    startAll(cluster);
    await waitForLeader(folder);
    assertEquals((await run(folder, "client", "put", "k", "v")).exitCode, 0);
    assertEquals(await cluster.kill(1, "SIGTERM"), 0);
    assertEquals(await cluster.kill(2, "SIGINT"), 0);
    assertEquals(await cluster.kill(3, "SIGTERM"), 0);
    startAll(cluster);
    assertEquals((await run(folder, "client", "--timeout", "20s", "get", "k")).out, "v\n");
  },
);

clusterTest("a node reports a port in use before touching its data directory", async (cluster, folder) => {
  const [node] = cluster.nodes;
  assert(node !== undefined);
  using _busy = Deno.listen({ hostname: node.address.host, port: node.address.clientPort });
  const { exitCode, out, err } = await run(folder, "--node", "1", "--data", `${folder}/data`);
  assertEquals([exitCode, out], [3, ""]);
  golden("port-in-use", err.slice(err.indexOf("drafty: ")).replaceAll(`${node.address.clientPort}`, "PORT"));
  assertEquals([...Deno.readDirSync(folder)].map(({ name }) => name), ["cluster.toml"]);
});

Deno.test({
  name: named("drafty demo runs to completion and cleans up"),
  ignore: !isAllowed,
  async fn() {
    const folder = Deno.makeTempDirSync({ prefix: "drafty-test-" });
    try {
      const command = programCommand(["demo"]);
      const args = command.args.flatMap((arg) => arg === "--allow-net" ? [arg, "--allow-run"] : [arg]);
      const output = await new Deno.Command(command.program, { args, cwd: folder, env: { TMPDIR: folder } })
        .output();
      const out = new TextDecoder().decode(output.stdout);
      assertEquals(output.code, 0, new TextDecoder().decode(output.stderr));
      for (const part of ["term", "kill -9", "acknowledged", "caught up"]) assertStringIncludes(out, part);
      assertMatch(out, / help\n$/, "the demo ends by pointing to the help");
      assertEquals([...Deno.readDirSync(folder)], []);
    } finally {
      Deno.removeSync(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: named("a malformed environment variable is not an internal error, and a token is not printed"),
  ignore: !isAllowed,
  async fn() {
    // Only a shell can set a variable that is not UTF-8.
    const cases = [
      [`DRAFTY_TOKEN="$(printf 'secret\\377')"`, "status", 2],
      ["DRAFTY_PORTS=x", "demo", 3],
    ] as const;
    for (const [assignment, command, exitCode] of cases) {
      const args = [Deno.execPath(), "run", "--allow-all", PROGRAM_PATH, command];
      const { code, stderr } = await new Deno.Command("sh", {
        args: ["-c", `${assignment} "$0" "$@"`, ...args],
      }).output();
      assertEquals([code, new TextDecoder().decode(stderr).includes("secret")], [exitCode, false]);
    }
  },
});
