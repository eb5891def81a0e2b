/**
 * Snapshot scenarios: creation, transfer, corruption and races.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

/** Splits a snapshot into many chunks. Snapshots are taken only on request. */
const SMALL_CHUNKS = { snapshotChunkBytes: 40, segmentBytes: 2_000, keptLogBytes: 0 } as const;

export const SNAPSHOT_SCENARIOS = [
  scenario("snapshot-log-gap", {
    nodes: 3,
    description: "a crash at any step between taking a snapshot and compacting the log loses no entries",
    source: "redisraft #43",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    for (let operation = 1; operation <= 16; operation++) {
      for (let i = 0; i < 4; i++) c.put(`k${i}`, `${operation}.${i}`.padEnd(400, "."));
      c.settle();
      c.cutPowerAt(3, operation);
      c.startSnapshot(3);
      c.advance(200);
      c.cutPower(3);
      c.restart(3);
      c.expect("node 3 starts with its state intact", c.isUp(3) && c.role(3) !== "rejoining", c.role(3));
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    }
    c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
  }),

  scenario("install-log-gap", {
    nodes: 3,
    description: "a crash at any step between receiving a snapshot and resetting the log loses nothing",
    source: "redisraft #43",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    for (let operation = 1; operation <= 16; operation++) {
      c.crash(3);
      for (let i = 0; i < 4; i++) c.put(`k${i}`, `${operation}.${i}`.padEnd(200, "."));
      c.snapshot(c.leader);
      c.restart(3);
      c.cutPowerAt(3, operation);
      c.advance(400);
      c.cutPower(3);
      c.restart(3);
      c.expect("node 3 starts with its state intact", c.isUp(3) && c.role(3) !== "rejoining", c.role(3));
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
      c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
    }
  }),

  scenario("torn-snapshot", {
    nodes: 3,
    description: "after a crash in the middle of writing a snapshot the old one still loads",
    source: "redisraft #654",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    for (const node of c.nodes) c.disk(node, { loseTail: 0.5, loseSector: 0.5, loseNameChange: 0.5 });
    for (let round = 0; round < 12; round++) {
      c.put("x", `${round}`.padEnd(600, "."));
      c.settle();
      c.snapshot(3);
      const old = c.snapshotIndex(3);
      c.put("x", `${round} again`);
      c.settle();
      c.cutPowerAt(3, 2 + round % 4);
      c.startSnapshot(3);
      c.advance(100);
      c.cutPower(3);
      c.restart(3);
      c.expect("node 3 has the old snapshot, or the new one", c.snapshotIndex(3) >= old, c.snapshotIndex(3));
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    }
    c.expectEqual("x", c.get("x", { at: 3 }), "11 again");
  }),

  scenario("damaged-snapshot", {
    nodes: 3,
    description: "a node never serves data from a corrupted snapshot, and gets a new one from the leader",
    source: "Protocol-Aware Recovery (FAST 2018)",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 8; i++) c.put(`k${i}`, "v".repeat(200));
    c.settle();
    for (const node of c.nodes) c.snapshot(node);
    for (const offset of [0, 100, 510, 515, 520, 700]) {
      c.corruptByte(3, "snapshot", offset);
      c.restart(3);
      c.expectEqual("the role of node 3", c.role(3), "rejoining");
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
      c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
      c.put("k0", `${offset}`);
      c.settle();
      if (c.snapshotIndex(3) === 0) c.snapshot(3);
    }
  }),

  scenario("corrupt-leader-snapshot", {
    nodes: 3,
    description: "a leader replaces its corrupted snapshot, even if it cannot commit until then",
    source: "Protocol-Aware Recovery (FAST 2018)",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    for (const isOtherDown of [false, true]) {
      c.crash(3);
      for (let i = 0; i < 8; i++) c.put(`k${i}`, `${isOtherDown}`.repeat(50));
      c.snapshot(1);
      c.directories.injectBitRot(1, "snapshot");
      if (isOtherDown) c.crash(2);
      c.restart(3);
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
      c.expectEqual("the state of node 3", c.digest(3), c.digest(1));
    }
    c.put("x", "with two of three");
  }),

  scenario("corrupt-snapshot-replaced", {
    nodes: 3,
    description: "a leader that has replaced its corrupted snapshot sends the new one immediately",
    source: "drafty: a write waited for 20 election timeouts",
    settings: { ...SMALL_CHUNKS, snapshotChunkBytes: 1_000 },
  }, (c) => {
    c.elect(1);
    c.crash(3);
    for (let i = 0; i < 8; i++) c.put(`k${i}`, "v".repeat(300));
    c.snapshot(1);
    c.put("after", "the snapshot");
    c.directories.injectBitRot(1, "snapshot");
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3), 4_000);
  }),

  scenario("corrupt-snapshot-disk-full", {
    nodes: 3,
    description: "a leader without the disk space to replace its corrupted snapshot gives up leadership",
    source: "drafty: a follower never caught up",
    settings: { ...SMALL_CHUNKS, snapshotChunkBytes: 10_000 },
  }, (c) => {
    c.elect(1);
    c.crash(3);
    for (let i = 0; i < 40; i++) c.put(`k${i}`, "v".repeat(1_000));
    c.snapshot(1);
    c.directories.injectBitRot(1, "snapshot");
    c.directories.limit(1, 70_000); // enough for the log, but not for a second snapshot
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expect("the leader has changed", c.leader !== 1, c.leader);
  }),

  scenario("two-snapshots", {
    nodes: 3,
    description: "a second snapshot safely supersedes one in transit, whose late chunks are ignored",
    source: "etcd #18055",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    for (let i = 0; i < 6; i++) c.put(`k${i}`, "first");
    c.snapshot(1);
    const late = c.hold((message, from, to) =>
      message.type === "InstallSnapshotRequest" && from === 1 && to === 3
    );
    c.restart(3);
    c.until("chunks of the first snapshot are in flight", () => late.count > 0);
    c.advance(200);
    for (let i = 0; i < 6; i++) c.put(`k${i}`, "second");
    c.snapshot(1);
    c.snapshot(2);
    c.elect(2);
    c.until("node 3 has the second snapshot", () => c.hasCaughtUp(3));
    late.release(3);
    c.advance(2_000);
    c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
    c.expectEqual("k0", c.get("k0", { at: 3 }), "second");
  }),

  scenario("snapshot-of-the-next-leader", {
    nodes: 3,
    description: "a long-time follower of one leader accepts a snapshot from the next",
    source: "drafty: follower state that outlives a leader change",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    c.advance(20_000); // each heartbeat increments the round number
    c.isolate(3);
    c.elect(2);
    for (let i = 0; i < 10; i++) c.put(`k${i}`, "v", { at: 2 });
    c.snapshot(2);
    c.heal();
    c.until("node 3 has caught up", () => c.hasCaughtUp(3), 5_000);
    c.expect("node 3 received a snapshot", c.snapshotIndex(3) > 0);
    c.expectEqual("the state of node 3", c.digest(3), c.digest(2));
  }),

  scenario("older-snapshot-of-the-next-leader", {
    nodes: 3,
    description: "a follower with a partial snapshot from a former leader accepts an older one from the next",
    source: "drafty: follower state that outlives a leader change",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    for (let i = 0; i < 10; i++) c.put(`k${i}`, "old", { at: 1 });
    c.settle();
    c.snapshot(2);
    for (let i = 0; i < 10; i++) c.put(`k${i}`, "new", { at: 1 });
    c.settle();
    c.snapshot(1);
    let chunks = 0;
    const rest = c.drop((message, from) =>
      message.type === "InstallSnapshotRequest" && from === 1 && ++chunks > 3
    );
    c.restart(3);
    c.until("node 3 has part of node 1's snapshot", () => rest.count > 0);
    c.crash(1);
    c.elect(2);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3), 5_000);
    c.expectEqual("the state of node 3", c.digest(3), c.digest(2));
  }),

  scenario("full-disk-then-snapshot", {
    nodes: 3,
    description:
      "a snapshot supersedes entries blocked by a full disk, and the pending term is still persisted",
    source: "drafty: a snapshot arrived while appends were blocked by a full disk",
    settings: { ...SMALL_CHUNKS, snapshotChunkBytes: 100_000 },
  }, (c) => {
    let overtaken = 0;
    for (let round = 0; round < 8; round++) {
      c.elect(1);
      c.settle();
      c.fill(3);
      if (round % 2 === 1) c.elect(2); // a term change is now blocked too
      for (let i = 0; i < 3; i++) c.put("x", `${round}.${i}`, { at: c.leader });
      const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
      for (let i = 0; i < 3; i++) c.put("z", `${round}.${i}`, { at: c.leader });
      c.advance(25 * round); // vary the timing relative to the retry timer
      c.free(3);
      const before = c.snapshotIndex(3);
      const durable = c.view(3)?.log.durableIndex ?? 0;
      c.snapshot(c.leader);
      c.until(
        "node 3 has persisted the snapshot or the blocked entries",
        () => (c.view(3)?.log.durableIndex ?? 0) > durable,
      );
      if (c.snapshotIndex(3) > before) overtaken++;
      entries.stop();
      c.until("node 3 has caught up", () => c.hasCaughtUp(3), 5_000);
      c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
      if (round % 4 < 2) {
        c.advance(300); // any leftover blocked writes are flushed now
        c.put("x", `${round} again`, { at: c.leader });
        c.settle();
      }
      c.cutPower(3);
      c.restart(3);
      c.expect("node 3 starts with its state intact", c.isUp(3) && c.role(3) !== "rejoining", c.role(3));
      c.until("node 3 has caught up again", () => c.hasCaughtUp(3), 5_000);
    }
    c.expect("a snapshot overtook the blocked entries at least once", overtaken > 0);
  }),

  scenario("snapshot-catch-up", {
    nodes: 3,
    description:
      "a lagging follower installs a snapshot under write load, despite lost and duplicated messages",
    source: "Raft §7",
    settings: SMALL_CHUNKS,
  }, (c) => {
    c.elect(1);
    c.crash(3);
    for (let i = 0; i < 40; i++) c.put(`k${i % 10}`, `${i}`);
    c.snapshot(1);
    c.network({ loss: 0.2, duplicate: 0.3, replayUpToMs: 50, straggle: 0.2, straggleUpToMs: 50 });
    c.restart(3);
    for (let i = 0; i < 40; i++) c.put(`k${i % 10}`, `again ${i}`);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expect("node 3 received a snapshot", c.snapshotIndex(3) > 0);
    c.expectEqual("the state of node 3", c.digest(3), c.digest(c.leader));
  }),
];
