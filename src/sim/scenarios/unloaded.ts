/**
 * Scenarios in which a follower lacks entries that its leader has only on the disk.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";

const ON_DISK = { loadedLogBytes: 0, segmentBytes: 2_000 } as const;

/** Enough for several segments. */
function writeMany(c: Stage, name: string): void {
  for (let i = 0; i < 12; i++) c.put(`k${i}`, `${name} ${i}`.padEnd(600, "."));
}

function expectToCatchUp(c: Stage): void {
  c.until("node 3 has caught up", () => c.hasCaughtUp(3));
  c.expectSame("the state of node 3", c.digest(3), c.digest(c.leader));
}

export const UNLOADED_SCENARIOS = [
  scenario("catch-up-from-disk", {
    nodes: 3,
    says: "a follower that was away gets old entries from the disk of its leader, and needs no snapshot",
    source: "Raft §5.3",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.expect("the leader has unloaded entries", (c.view(1)?.log.loadedAfter ?? 0) > 10);
    c.restart(3);
    expectToCatchUp(c);
    c.expectSame("the snapshot of node 3", c.snapshotIndex(3), 0);
  }),

  scenario("rot-under-the-leader", {
    nodes: 3,
    says: "a leader whose disk has damaged an old entry does not pass it on: it sends a snapshot",
    source: "Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.directories.rot(1);
    c.restart(3);
    expectToCatchUp(c);
    c.expect("it was sent a snapshot", c.snapshotIndex(3) > 0);
  }),

  scenario("log-waits-for-a-transfer", {
    nodes: 3,
    says: "the entries after a snapshot that is on its way stay on the disk, though there is a newer one",
    source: "Raft §7",
    settings: ON_DISK,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.snapshot(1);
    const first = c.snapshotIndex(1);
    const slow = c.drop(({ type }) => type === "InstallSnapshotRequest");
    c.restart(3);
    c.until("the transfer has begun", () => c.view(1)?.progress?.get(3)?.mode === "snapshot");
    writeMany(c, "new");
    c.snapshot(1);
    slow.end();
    expectToCatchUp(c);
    c.expectSame("the snapshot of node 3", c.snapshotIndex(3), first);
  }),

  scenario("transfer-that-never-ends", {
    nodes: 3,
    says:
      "a follower without room for a snapshot begins it again and again: the leader's log does not wait for that",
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
    c.expect("the leader has dropped its log", (c.view(1)?.log.base.index ?? 0) > first);
    c.free(3);
    expectToCatchUp(c);
  }),

  scenario("log-waits-for-a-little-lag", {
    nodes: 3,
    says: "a follower that lacks little gets it from the disk, though a snapshot stands for it",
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
    c.expectSame("the snapshot of node 3", c.snapshotIndex(3), 0);
  }),

  scenario("far-follower-catches-up", {
    nodes: 3,
    says:
      "entries from the disk fill the whole window: a distant follower gains on a leader that goes on writing",
    source: "Ongaro's thesis, 10.2.2",
    settings: { ...ON_DISK, maxAppendBytes: 1_100, maxInflightAppends: 32 },
  }, (c) => {
    c.elect(1);
    c.crash(3);
    writeMany(c, "old");
    c.restart(3);
    c.network({ meanDelayMs: 0 }); // no message overtakes another
    for (let roundTrip = 0; roundTrip < 40; roundTrip++) {
      const answers = c.hold((_, from) => from === 3);
      for (const key of ["a", "b", "c"]) c.put(key, `${roundTrip}`.padEnd(600, "."));
      c.advance(20);
      answers.release();
    }
    const lag = (c.view(1)?.lastLogIndex ?? 0) - (c.view(3)?.lastLogIndex ?? 0);
    c.expect("node 3 lags by a round trip at most", lag <= 3, lag);
  }),
];
