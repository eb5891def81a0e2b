/**
 * Disk errors, stalls, lost writes and full disks on real nodes, injected with strace and a small tmpfs.
 *
 * @module
 */
import { assert, assertEquals, assertGreaterOrEqual, assertLess, assertRejects } from "@std/assert";
import { NoSpaceError } from "../../../src/client/mod.ts";
import { segmentName } from "../../../src/storage/wal/segment_format.ts";
import { NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { processProblem, testOnProcesses, testWithStrace } from "../../support/registration.ts";
import { type Acknowledged, checkLogs, readStoredLogs } from "../../support/processes/stored_logs.ts";
import { SystemCallTrace } from "../../support/processes/strace.ts";
import { eventually } from "../../support/waiting.ts";

const EXIT_IO = 6;
/** The target is 100 ms on an idle host. */
const MAX_EXIT_DELAY_MS = 1_000;
const STALL_MS = 4_000;
/** The target is 2 s on an idle host. */
const WRITABLE_LIMIT_MS = 10_000;
const TMPFS_BYTES = 64 * 1024;

for (const call of ["fdatasync", "write"] as const) {
  const error = "EIO";
  await testWithStrace(
    `a node whose ${call} fails with ${error} exits with code 6 and acknowledges no further writes`,
    async () => {
      // Use a single node, so that no other node can acknowledge the write.
      await withCluster({ nodeCount: 1 }, async (cluster) => {
        const node = cluster.node(1);
        await cluster.waitForLeader();
        using client = cluster.client({ timeoutMs: 2_000 });
        const acknowledged: Acknowledged[] = [];
        const exited = node.waitForExit();
        const trace = await SystemCallTrace.attach(cluster, 1, { call, error, when: 4 });
        const unknown = (async () => {
          for (;;) acknowledged.push(await put(client, `${acknowledged.length + 1}`));
        })().catch((error: Error) => error.name);
        assertEquals(await exited, EXIT_IO);
        await trace.waitForExit();
        assertEquals(await unknown, "OutcomeUnknownError");

        const calls = trace.calls();
        const failed = calls.filter(({ text }) => text.includes("INJECTED"));
        const [failure] = failed;
        assert(failure !== undefined);
        assertEquals(failed.length, 1, "the node retried the failed call");
        const succeeded = calls.filter(({ text }) => text.startsWith(`${call}(`)).length - failed.length;
        assertGreaterOrEqual(succeeded, acknowledged.length, "the node acknowledged the failed write");
        const exitTime = Math.max(
          ...calls.filter(({ text }) => text.includes("+++ exited")).map(({ time }) => time),
        );
        const exitDelayMs = (exitTime - failure.time) * 1_000;
        console.log(`the node exited ${exitDelayMs.toFixed(1)} ms after the failed ${call}`);
        assertLess(exitDelayMs, MAX_EXIT_DELAY_MS);
        assertEquals(node.countLogged({ event: "stopped" }), 1);
        assertEquals(checkLogs(readStoredLogs(cluster), acknowledged.length, acknowledged), []);
      });
    },
  );
}

await testWithStrace("the cluster fails over when the leader's disk stalls", async () => {
  await withCluster({}, async (cluster) => {
    const leader = await cluster.waitForLeader();
    using client = cluster.client();
    await client.put("key", "before");
    await using trace = await SystemCallTrace.attach(cluster, leader, {
      call: "fdatasync",
      delayMs: STALL_MS,
    });
    const startMs = performance.now();
    await client.put("key", "during");
    const writableMs = performance.now() - startMs;
    console.log(`writable again ${writableMs.toFixed(0)} ms into an fsync stall of ${STALL_MS} ms`);
    assertLess(writableMs, WRITABLE_LIMIT_MS);
    await eventually(
      "another leader",
      WRITABLE_LIMIT_MS,
      async () => (await cluster.leader() ?? leader) !== leader,
    );
    assertGreaterOrEqual(trace.calls().filter(({ text }) => text.startsWith("fdatasync")).length, 1);
    await trace[Symbol.asyncDispose]();
    await cluster.waitForEqualApplied();
    assertEquals(new TextDecoder().decode(await client.get("key")), "during");
  });
});

await testWithStrace("a silently lost disk write is detected on restart", async () => {
  await withCluster({}, async (cluster) => {
    const leader = await cluster.waitForLeader();
    const [follower] = cluster.nodes.filter(({ id }) => id !== leader);
    assert(follower !== undefined);
    using client = cluster.client();
    await client.put("key", "before");
    await cluster.waitForEqualApplied();
    // The first bytes of one batch, two for each thread that writes it, never reach the file; what follows does.
    const trace = await SystemCallTrace.attach(cluster, follower.id, { call: "write", returns: 2, when: 1 });
    await client.put("key", "damaged");
    await eventually(
      "the rest of the batch to be written",
      WRITABLE_LIMIT_MS,
      () => trace.calls().some(({ text }) => text.startsWith("fdatasync")),
    );
    await trace[Symbol.asyncDispose]();
    await client.put("key", "after");
    await cluster.waitUntilFollows(follower.id); // it may stop writing if it notices the hole
    await follower.kill();
    const path = `${cluster.dataDirectory}/${follower.id}/${segmentName(1)}`;
    const damaged = Deno.readFileSync(path);
    const admitted = { event: "rejoined", term: /^[1-9]/ };
    const admittedBefore = follower.countLogged(admitted); // 1 if it missed the bootstrap
    await follower.start();
    await cluster.waitForEqualApplied();
    assertEquals(Deno.readFileSync(path), damaged, "a damaged log must not be modified");
    assertEquals(follower.countLogged({ event: "disk_damaged", text: /byte \d+/ }), 1);
    await eventually(
      "the admission to be logged",
      WRITABLE_LIMIT_MS,
      () => follower.countLogged(admitted) > admittedBefore,
    );
    assertEquals(follower.countLogged(admitted), admittedBefore + 1);
    assertEquals(new TextDecoder().decode(await client.get("key")), "after");
  });
});

testOnProcesses(
  "a single node with a full disk rejects writes, serves reads and survives kill -9",
  async () => {
    await using cluster = new NodeCluster({ nodeCount: 1 });
    await using full = await mountTmpfs(`${cluster.dataDirectory}/1`);
    await cluster.startAll();
    await cluster.waitForLeader();
    using client = cluster.client({ timeoutMs: 1_000 });
    const acknowledged: Acknowledged[] = [];
    for (let count = 0, isFull = false; !isFull; count++) {
      const value = `${count} ${"x".repeat(1_500)}`;
      await put(client, value).then(
        (write) => acknowledged.push(write), // A stall can also exceed the short timeout.
        async () => isFull = (await cluster.waitForStatus(1)).writeBlock !== "none",
      );
      assertLess(count, 1_000);
    }
    await assertRejects(() => client.put("key", "no space"), NoSpaceError);
    assertEquals(new TextDecoder().decode(await client.get("key")), acknowledged.at(-1)?.value);
    await cluster.node(1).kill();
    await full.resize(TMPFS_BYTES * 64);
    await cluster.node(1).start();
    using later = cluster.client();
    acknowledged.push(await put(later, "there is space again"));
    assertEquals(await cluster.terminateAll(), [0]);
    assertEquals(checkLogs(readStoredLogs(cluster), acknowledged.length, acknowledged), []);
  },
  processProblem ?? await mountProblem(),
);

testOnProcesses("a node with a full disk resumes automatically once space is available", async () => {
  await using cluster = new NodeCluster();
  await using full = await mountTmpfs(`${cluster.dataDirectory}/3`);
  await cluster.startAll();
  await cluster.waitForEqualApplied();
  using client = cluster.client();
  const acknowledged: Acknowledged[] = [];
  const node = cluster.node(3);
  if (await cluster.waitForLeader() === 3) {
    await node.kill();
    await cluster.waitForLeader();
    await node.start();
  }
  // Node 3 gets a real short write, then ENOSPC. The other two keep committing.
  for (let count = 0; node.countLogged({ event: "write_block", write_block: "noSpace" }) === 0; count++) {
    acknowledged.push(await put(client, `${count} ${"x".repeat(1_500)}`));
    assertLess(count, 10_000);
  }
  acknowledged.push(await put(client, "while node 3 is full"));
  await full.resize(TMPFS_BYTES * 64);
  await eventually(
    "node 3 to accept writes again",
    5_000,
    () => node.countLogged({ event: "write_block", write_block: "none" }) === 1,
  );
  acknowledged.push(await put(client, "there is space again"));
  const applied = await cluster.waitForEqualApplied();
  assertEquals(await cluster.terminateAll(), [0, 0, 0]);
  assertEquals(checkLogs(readStoredLogs(cluster), applied, acknowledged), []);
  assertEquals(cluster.unexpectedExits, []);
}, processProblem ?? await mountProblem());

async function put(
  client: { put(key: string, value: string): Promise<{ index: number }> },
  value: string,
): Promise<Acknowledged> {
  const { index } = await client.put("key", value);
  return { kind: "put", key: "key", value, index };
}

/** Mounts a small tmpfs, which is unmounted on disposal. */
async function mountTmpfs(path: string) {
  Deno.mkdirSync(path, { recursive: true, mode: 0o700 });
  await mount("-t", "tmpfs", "-o", `size=${TMPFS_BYTES},mode=700`, "tmpfs", path);
  return {
    resize: (sizeBytes: number) => mount("-o", `remount,size=${sizeBytes}`, path),
    async [Symbol.asyncDispose]() {
      await run("umount", "-l", path);
    },
  };
}

async function mount(...args: string[]): Promise<void> {
  await run("mount", ...args);
}

async function run(program: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(program, { args, stdin: "null" }).output();
  if (!success) throw new Error(`${program}: ${new TextDecoder().decode(stderr).trim()}`);
}

/** Returns why a tmpfs cannot be mounted, or undefined if it can. */
async function mountProblem(): Promise<string | undefined> {
  const path = Deno.makeTempDirSync({ prefix: "drafty-mount-" });
  try {
    await using _mounted = await mountTmpfs(path);
    return undefined;
  } catch (error) {
    return `cannot mount a tmpfs: ${error instanceof Error ? error.message : error}`;
  } finally {
    Deno.removeSync(path);
  }
}
