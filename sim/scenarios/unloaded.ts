/**
 * Scenarios in which a follower needs entries that the leader has evicted from memory.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";

const ON_DISK = { loadedLogBytes: 0, segmentBytes: 2_000 } as const;

/** Writes enough data to fill several log segments. */
function writeMany(c: ScenarioContext, name: string): void {
  for (let i = 0; i < 12; i++) c.put(`k${i}`, `${name} ${i}`.padEnd(600, "."));
}

function expectToCatchUp(c: ScenarioContext): void {
  c.until("node 3 has caught up", () => c.hasCaughtUp(3));
  c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
}

export const UNLOADED_SCENARIOS = [
  scenario("catch-up-from-disk", {
    nodes: 3,
    description: "a lagging follower catches up from the leader's on-disk log without a snapshot",
    source: "Raft §5.3",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.expect("the leader has unloaded entries", (c.view(1)?.log.loadedAfter ?? 0) > 10);
    c.restart(3);
    expectToCatchUp(c);
    c.expectEqual("the snapshot of node 3", c.snapshotIndex(3), 0);
  }),

  scenario("replaying-leader", {
    nodes: 3,
    description:
      "a leader with a long replay hands over to a peer that has finished, and only to such a peer",
    source: "drafty",
    settings: { ...ON_DISK, snapshotAfterBytes: Infinity },
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 300; i++) c.put("x", `${i}`);
    c.settle();
    c.crash(...c.nodes);
    for (const node of c.nodes) c.slow.apply(node, 40);
    c.restart(...c.nodes);
    const term = c.term(c.elect(1));
    c.advance(3_000);
    c.expectEqual("the leader and term while all nodes replay", [c.leader, c.term(1)], [1, term]);
    c.slow.apply(3, 0);
    c.until("node 3 is the leader", () => c.leader === 3, 2_000);
    c.expectEqual("x", c.get("x", { at: 3 }), "299");
    c.expect("node 1 is still replaying", (c.view(1)?.lastApplied ?? Infinity) < 300);
    c.advance(15_000);
    c.expectEqual("the leader and term afterwards", [c.leader, c.term(3)], [3, term + 1]);
  }),

  scenario("corrupt-leader-log", {
    nodes: 3,
    description: "a leader sends a snapshot instead of replicating an entry that is corrupted on disk",
    source: "Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.directories.injectBitRot(1);
    c.restart(3);
    expectToCatchUp(c);
    c.expect("node 3 received a snapshot", c.snapshotIndex(3) > 0);
  }),

  scenario("transfer-delays-compaction", {
    nodes: 3,
    description: "entries following a snapshot in transit are retained, even after a newer snapshot",
    source: "Raft §7",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.settle(); // without the cluster uid, node 3 would have to rejoin
    c.crash(3);
    writeMany(c, "old");
    c.snapshot(1);
    const first = c.snapshotIndex(1);
    const slow = c.drop(({ type }) => type === "InstallSnapshotRequest");
    c.restart(3);
    c.until("the transfer has started", () => c.view(1)?.progress?.get(3)?.mode === "snapshot");
    writeMany(c, "new");
    c.snapshot(1);
    slow.stop();
    expectToCatchUp(c);
    c.expectEqual("the snapshot of node 3", c.snapshotIndex(3), first);
  }),

  scenario("transfer-that-never-ends", {
    nodes: 3,
    description: "a snapshot transfer that keeps restarting on a full follower does not block log compaction",
    source: "Raft §7",
    settings: { ...ON_DISK, snapshotChunkBytes: 500 },
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.snapshot(1);
    const first = c.snapshotIndex(1);
    c.directories.limit(3, 5_000);
    c.restart(3);
    c.advance(15_000);
    writeMany(c, "new");
    c.snapshot(1);
    c.expect("the leader has compacted its log", (c.view(1)?.log.base.index ?? 0) > first);
    c.free(3);
    expectToCatchUp(c);
  }),

  scenario("lag-delays-compaction", {
    nodes: 3,
    description:
      "a slightly lagging follower catches up from the log, even if a snapshot covers those entries",
    source: "Raft §7",
    settings: { ...ON_DISK, keptLogBytes: 20_000 },
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    writeMany(c, "old");
    c.snapshot(1);
    c.restart(3);
    expectToCatchUp(c);
    c.expectEqual("the snapshot of node 3", c.snapshotIndex(3), 0);
  }),

  scenario("far-follower-catches-up", {
    nodes: 3,
    description:
      "entries read from disk are pipelined, so a high-latency follower catches up under write load",
    source: "Ongaro's thesis, 10.2.2",
    settings: { ...ON_DISK, maxAppendBytes: 1_100, maxInflightAppends: 32 },
  }, (c) => {
    c.elect(1);
    c.settle(); // without the cluster uid, node 3 would have to rejoin
    c.crash(3);
    writeMany(c, "old");
    c.restart(3);
    c.network({ meanDelayMs: 0 }); // no reordering
    for (let roundTrip = 0; roundTrip < 40; roundTrip++) {
      const responses = c.hold((_, from) => from === 3);
      for (const key of ["a", "b", "c"]) c.put(key, `${roundTrip}`.padEnd(600, "."));
      c.advance(20);
      responses.release();
    }
    const lag = (c.view(1)?.lastLogIndex ?? 0) - (c.view(3)?.lastLogIndex ?? 0);
    c.expect("node 3 lags by a round trip at most", lag <= 3, lag);
  }),
];
