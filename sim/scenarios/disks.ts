/**
 * Disk fault and power failure scenarios.
 *
 * @module
 */
import type { ClientResponse } from "../../packraft/mod.ts";
import { scenario } from "../dsl/scenario.ts";

function isRejection(response: ClientResponse | "refused" | undefined, code: string): boolean {
  return response !== undefined && response !== "refused" && response.type === "ErrorResponse" &&
    response.code === code;
}

export const DISK_SCENARIOS = [
  scenario("ack-before-fsync", {
    nodes: 3,
    description: "a write survives a cluster-wide power failure immediately after it is acknowledged",
    source: "Raft Figure 2; etcd #14370, drafty #5",
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 5; i++) {
      c.put("x", `${i}`);
      c.cutPower(1, 2, 3);
      c.restart(1, 2, 3);
      c.expectEqual("x", c.get("x"), `${i}`);
    }
  }),

  scenario("power-off-all", {
    nodes: 5,
    description: "a cluster that loses power under load keeps all acknowledged writes",
    source: "Raft Figure 2; drafty #15",
  }, (c) => {
    for (let round = 0; round < 5; round++) {
      c.elect();
      c.put("x", `${round}`);
      for (let i = 0; i < 20; i++) c.startPut("y", `${round}.${i}`, { at: c.leader });
      c.advance(0.2 * round);
      c.cutPower(...c.nodes);
      c.restart(...c.nodes);
      c.expectEqual("the set of running nodes", c.nodes.filter((node) => c.isUp(node)), c.nodes);
      c.expectEqual("x", c.get("x"), `${round}`);
    }
  }),

  scenario("torn-tail", {
    nodes: 3,
    description: "a torn final log record is discarded, and no other record is lost",
    source: "drafty #15; etcd's Repair",
  }, (c) => {
    c.elect(1);
    c.disk(3, { loseTail: 1, loseSector: 0 });
    for (let round = 0; round < 40; round++) {
      c.put("x", `${round}`, { at: 1 });
      c.until("node 3 has the write", () => c.terms(3).length === c.terms(1).length);
      const intactCount = c.terms(3).length;
      c.cutPowerAt(3, 2); // after the write, before the fsync
      c.startPut("y", `${round}`, { at: 1 });
      c.until("node 3 loses power", () => !c.isUp(3));
      c.restart(3);
      c.expect("node 3 starts", c.isUp(3));
      c.expect("node 3 keeps all intact entries", c.terms(3).length >= intactCount, [
        c.terms(3).length,
        intactCount,
      ]);
    }
  }),

  scenario("reordered-append", {
    nodes: 3,
    description: "a batch whose blocks were persisted out of order is truncated at the hole",
    source: "etcd #6378",
  }, (c) => {
    c.elect(1);
    c.disk(3, { loseTail: 0, loseSector: 0.5 });
    for (let round = 0; round < 40; round++) {
      c.put("x", `${round}`, { at: 1 });
      c.until("node 3 has the write", () => c.terms(3).length === c.terms(1).length);
      const intactCount = c.terms(3).length;
      c.cutPowerAt(3, 2);
      for (let i = 0; i < 3; i++) c.startPut("y", `${round}.${i} `.padEnd(700, "\0"), { at: 1 });
      c.until("node 3 loses power", () => !c.isUp(3));
      c.restart(3);
      c.expect("node 3 starts", c.isUp(3));
      c.expect("node 3 keeps all intact entries", c.terms(3).length >= intactCount, [
        c.terms(3).length,
        intactCount,
      ]);
    }
  }),

  scenario("mid-log-flip", {
    nodes: 3,
    description: "a node with mid-log corruption neither truncates nor votes, and resyncs from the cluster",
    source: "Protocol-Aware Recovery (FAST 2018); etcd's Repair",
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 20; i++) c.put("x", `${i}`);
    c.settle();
    c.corrupt(3, 0.8);
    c.crash(1);
    c.restart(3);
    c.advance(3_000);
    c.expectEqual("the role of node 3 while node 1 is down", c.role(3), "rejoining");
    c.expectEqual("the leader while only one running node is intact", c.leader, 0);
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "19");
    // Node 3 counts towards the quorum again.
    c.crash(c.leader === 1 ? 1 : 2);
    c.put("x", "20");
  }),

  scenario("length-field-flip", {
    nodes: 3,
    description: "a record length that points past the end of the log is corruption, not a torn tail",
    source: "etcd's Repair hazard",
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 20; i++) c.put("x", `${i}`);
    c.settle();
    for (const offset of [516, 517, 518, 519]) {
      c.corruptByte(3, "log", offset);
      c.restart(3);
      c.expectEqual("the role of node 3", c.role(3), "rejoining");
      c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    }
    c.expectEqual("x", c.get("x"), "19");
  }),

  scenario("wiped-disk", {
    nodes: 3,
    description:
      "a node that restarts with an empty disk has lost its votes and must not vote until it rejoins",
    source: "etcd: a member with an empty directory must not simply start",
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 5; i++) c.put("x", `${i}`);
    c.wipe(3);
    c.crash(1);
    c.restart(3);
    c.advance(3_000);
    c.expectEqual("the leader while only one running node is intact", c.leader, 0);
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.crash(1);
    c.put("x", "5");
    c.expectEqual("x", c.get("x"), "5");
  }),

  scenario("new-cluster", {
    nodes: 3,
    description: "without --new-cluster, a cluster bootstraps only after all its nodes have started",
    source: "drafty",
    settings: { isBootstrapped: false },
  }, (c) => {
    c.crash(3);
    c.advance(3_000);
    c.expectEqual("the leader while only two of three new nodes are running", c.leader, 0);
    c.restart(3);
    c.put("x", "1");
    c.crash(1);
    c.put("x", "2");
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("eio-everywhere", {
    nodes: 3,
    description: "any disk I/O error stops the node immediately, without losing acknowledged state",
    source: "fsyncgate; Can Applications Recover from fsync Failures? (ATC 2020)",
    settings: { segmentBytes: 2_000 },
  }, (c) => {
    for (let operation = 1; operation <= 30; operation++) {
      c.elect();
      c.put("x", `${operation}`);
      c.settle();
      c.failAt(3, operation);
      for (let i = 0; i < 12; i++) c.put("y", `${operation}.${i}`.padEnd(300, "."));
      if (c.isUp(3)) c.startSnapshot(3);
      c.until("node 3 ends", () => !c.isUp(3), 3_000);
      c.restart(3);
      c.expect("node 3 starts", c.isUp(3));
      c.expectEqual("x", c.get("x"), `${operation}`);
    }
  }),

  scenario("failed-fsync", {
    nodes: 3,
    description: "entries whose fsync failed are readable after a restart, but are not trusted to be on disk",
    source: "fsyncgate; drafty on a thin volume",
  }, (c) => {
    for (const isFull of [false, true]) {
      const leader = c.elect();
      c.settle();
      for (const node of c.nodes) c.disk(node, { syncError: 1 });
      c.startPut("x", "unsynced".padEnd(2_000, "."), { at: leader });
      c.until("the leader exits", () => !c.isUp(leader));
      c.crash(...c.nodes);
      for (const node of c.nodes) c.disk(node, { syncError: 0 });
      // Recovery cannot write its copy, so the nodes must acknowledge nothing.
      if (isFull) { for (const node of c.nodes) c.fill(node); }
      c.restart(...c.nodes);
      c.advance(2_000);
      for (const node of c.nodes) c.free(node);
      c.put("x", "acknowledged");
      c.cutPower(...c.nodes);
      c.restart(...c.nodes);
      c.expectEqual("x", c.get("x"), "acknowledged");
    }
  }),

  scenario("missing-dirfsync", {
    nodes: 3,
    description:
      "a new log file survives a power failure: its directory is fsynced before any acknowledgement",
    source: "etcd #6368",
  }, (c) => {
    for (const node of c.nodes) c.disk(node, { loseNameChange: 1 });
    c.elect();
    c.put("x", "1");
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("hung-disk-leader", {
    nodes: 3,
    description: "a leader whose disk hangs, without an error, is replaced",
    source: "hashicorp/raft #503",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.slow.disk(1, Infinity);
    const hung = c.startPut("x", "hung", { at: 1 });
    c.until("another node is the leader", () => c.leader > 1, 3_000);
    c.expect("the followers commit the write without the leader's disk", hung.isDone && !c.isDurable(1));
    c.expectEqual("x", c.get("x"), "hung");
    c.put("x", "2");
    c.advance(2_000);
    c.expectEqual("x", c.get("x"), "2");
    c.cutPower(1);
  }),

  scenario("disk-full", {
    nodes: 3,
    description: "a leader with a full disk rejects writes, serves reads, and recovers when space is freed",
    source: "etcd's NOSPACE alarm",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.fill(1);
    const last = c.startPut("x", "2", { at: 1 });
    c.advance(100);
    const rejected = c.startPut("x", "3", { at: 1 });
    c.advance(100);
    c.expect("the followers commit the in-flight write", last.isDone);
    c.expect(
      "a new write is rejected",
      !rejected.isDone && isRejection(rejected.response, "noSpace"),
      rejected.response,
    );
    c.expectEqual("x", c.get("x", { at: 1 }), "2");
    c.expectEqual("the leader", c.leader, 1);
    c.free(1);
    c.advance(500);
    c.put("x", "4", { at: 1 });
    c.cutPower(1);
    c.restart(1);
    c.until("node 1 has caught up", () => c.hasCaughtUp(1));
    c.expectEqual("x", c.get("x"), "4");
  }),

  scenario("disk-full-transfer", {
    nodes: 5,
    description: "a leader whose disk stays full transfers leadership to a node with free space",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    for (const node of [1, 2]) c.fill(node); // the first successor's disk is full too
    c.startPut("x", "2", { at: 1 });
    c.until("a node with free space is the leader", () => c.leader > 2);
    c.put("x", "3");
    c.expectEqual("x", c.get("x"), "3");
    for (const node of [1, 2]) c.free(node);
  }),

  scenario("disk-full-everywhere", {
    nodes: 3,
    description:
      "with every disk full, nothing is lost and reads continue; writes resume when space is freed",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    for (const node of c.nodes) c.fill(node);
    const stuck = c.startPut("x", "2", { at: 1 });
    c.advance(2_000);
    c.expect("an unpersisted write is not acknowledged", !stuck.isDone);
    c.expectEqual("x", c.get("x"), "1");
    for (const node of c.nodes) c.free(node);
    c.until("the pending write succeeds", () => stuck.isDone);
    c.put("x", "3");
    c.expectEqual("x", c.get("x"), "3");
  }),

  scenario("lying-sync", {
    nodes: 3,
    description: "a disk that lies about fsync violates durability, and the checker detects it",
    source: "docs/concepts/guarantees.md#assumptions",
    violates: "recovery-is-exact",
  }, (c) => {
    c.elect();
    // Lose only file tails. The nodes would detect a hole as corruption themselves.
    for (const node of c.nodes) {
      c.disk(node, { lyingSync: 1, loseTail: 1, loseSector: 0, tearInsideSector: 0 });
    }
    for (let i = 0; i < 20; i++) c.put("x", `${i}`);
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.elect();
  }),
];
