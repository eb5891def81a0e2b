/**
 * No acknowledged write is lost when a durability-related system call fails or the node is killed during one.
 * `DRAFTY_ROUNDS` sets how many calls of each kind are tested.
 */
import { assert, assertEquals, assertLess } from "@std/assert";
import { type ProcessFault, SystemCallTrace } from "../../support/processes/strace.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { countFromEnvironment, testWithStrace } from "../../support/registration.ts";
import { type Acknowledged, checkLogs, readStoredLogs } from "../../support/processes/stored_logs.ts";
import { WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

const EXIT_IO = 6;
const KEYS = 20;
/** Segments of a few dozen writes, and a snapshot every hundred or so. */
const STORAGE = { segmentBytes: 4_096, snapshotAfterBytes: 16_384 };
const rounds = await countFromEnvironment("DRAFTY_ROUNDS", 1);

/** Writes until the fault makes the node exit. */
async function writeUntilExit(
  cluster: NodeCluster,
  id: number,
  fault: ProcessFault,
): Promise<{ acknowledged: Acknowledged[]; code: number; exitDelayMs: number }> {
  const node = cluster.node(id);
  const acknowledged: Acknowledged[] = [];
  using client = cluster.client({ timeoutMs: cluster.nodes.length === 1 ? 1_000 : 10_000 });
  let code: number | undefined;
  const exited = node.waitForExit().then((exitCode) => code = exitCode);
  const trace = await SystemCallTrace.attachToProcess(cluster, id, fault);
  // Not a write count: the other nodes can commit any number of writes while the traced one lags.
  const deadlineMs = performance.now() + WAIT_TIMEOUT_MS;
  for (let i = 0; code === undefined; i++) {
    assertLess(
      performance.now(),
      deadlineMs,
      `node ${id} should have exited at ${fault.call} call ${fault.when}`,
    );
    const key = `k${i % KEYS}`;
    const value = `${i}`.padEnd(200, ".");
    await client.put(key, value).then(
      ({ index }) => acknowledged.push({ kind: "put", key, value, index }),
      () => {}, // outcome unknown
    );
  }
  await exited;
  await trace.waitForExit();
  const calls = trace.calls();
  const failed = calls.find(({ text }) => text.includes("INJECTED"));
  const exitTime = Math.max(...calls.filter(({ text }) => text.includes("+++ ")).map(({ time }) => time));
  return {
    acknowledged,
    code: code ?? -1,
    exitDelayMs: failed === undefined ? 0 : (exitTime - failed.time) * 1_000,
  };
}

async function assertNothingLost(cluster: NodeCluster, acknowledged: readonly Acknowledged[]): Promise<void> {
  await cluster.startAll();
  const applied = await cluster.waitForEqualApplied();
  using client = cluster.client();
  for (const { key, value } of new Map(acknowledged.map((write) => [write.key, write])).values()) {
    const found = new TextDecoder().decode(await client.get(key));
    // A later, unacknowledged write to the same key may have been applied.
    assert(Number(found.split(".")[0]) >= Number(value.split(".")[0]), `${key} is ${found}, not ${value}`);
  }
  await cluster.terminateAll();
  assertEquals(checkLogs(readStoredLogs(cluster), applied, acknowledged), []);
}

for (const call of ["fdatasync", "fsync", "rename", "unlink"] as const) {
  await testWithStrace(
    `a node whose ${call} fails exits with code 6 and loses no acknowledged write`,
    async () => {
      for (let when = 1; when <= rounds * 2; when++) {
        await using cluster = await NodeCluster.start({ nodeCount: 1, storage: STORAGE });
        await cluster.waitForLeader();
        const { acknowledged, code, exitDelayMs } = await writeUntilExit(cluster, 1, {
          call,
          when,
          effect: "EIO",
        });
        assertEquals(code, EXIT_IO);
        console.log(
          `${call} ${when}: exited ${
            exitDelayMs.toFixed(1)
          } ms after the failure, ${acknowledged.length} writes acknowledged`,
        );
        assertEquals(cluster.node(1).countLogged({ event: "stopped" }), 1);
        await assertNothingLost(cluster, acknowledged);
      }
    },
  );
}

for (const nodeCount of [1, 3]) {
  await testWithStrace(
    `a ${nodeCount}-node cluster loses no write when a node is killed during a file system call`,
    async () => {
      let kills = 0;
      for (let round = 1; round <= rounds; round++) {
        for (const call of ["fdatasync", "fsync", "rename", "unlink"] as const) {
          await using cluster = await NodeCluster.start({ nodeCount, storage: STORAGE });
          const id = nodeCount === 1 ? 1 : 1 + (round + (await cluster.waitForLeader())) % nodeCount;
          await cluster.waitForLeader();
          const when = call === "fdatasync" ? round * 13 : round;
          const { acknowledged } = await writeUntilExit(cluster, id, { call, when, effect: "KILL" });
          await assertNothingLost(cluster, acknowledged);
          kills++;
        }
      }
      console.log(`${kills} kills during system calls in ${nodeCount}-node clusters`);
    },
  );
}
