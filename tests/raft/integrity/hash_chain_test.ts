/** Detection of a difference between states that has ended again. */
import { assert, assertEquals } from "@std/assert";
import { ChainComparison, HashChain } from "../../../src/raft/integrity/hash_chain.ts";
import type { NodeId } from "../../../src/raft/mod.ts";
import fc from "../../support/fast_check.ts";
import { appendResponse } from "../../support/raft/messages.ts";
import { RaftCluster } from "../cluster.ts";

/** A process that has applied the entries after `after`. Its hash is the index, except at `wrongIndex`. */
class Process {
  readonly chain = new HashChain();

  constructor(private lastApplied: number, private readonly wrongIndex = 0) {}

  applyUpTo(upTo: number): this {
    while (this.lastApplied < upTo) {
      const index = ++this.lastApplied;
      this.chain.record(index, index === this.wrongIndex ? 0 : index);
    }
    return this;
  }
}

/** One request and its response. Returns what the leader concludes. */
function compare(
  leader: Process,
  follower: Process,
  digestIndex: number,
  comparison = new ChainComparison(),
) {
  const range = follower.chain.hashCommonRange(comparison.findStart(leader.chain).index, digestIndex);
  if (comparison.compare(leader.chain, appendResponse({ term: 1, digestIndex, ...range }))) return "equal";
  return comparison.hasMismatch ? "different" : "unknown";
}

Deno.test("chains that start at different snapshots match, however long they are", async () => {
  const start = fc.oneof(fc.nat(3), fc.nat(100_000), fc.nat(90).map((count) => count * 1_024));
  await fc.assert(
    fc.property(start, start, fc.nat(150_000), fc.nat(16_000), (first, second, length, lead) => {
      const index = Math.max(first, second) + 1 + length;
      const leader = new Process(first).applyUpTo(index + lead);
      assertEquals(compare(leader, new Process(second).applyUpTo(index), index), "equal");
    }),
    { numRuns: 40 },
  );
});

Deno.test("a long range skips at most 1,023 entries, whichever process started later", () => {
  const find = (wrongIndex: number) => {
    const later = new Process(1_025, wrongIndex).applyUpTo(200_000);
    const earlier = new Process(0).applyUpTo(200_000);
    return [compare(earlier, later, 200_000), compare(later, earlier, 200_000)];
  };
  assertEquals([find(2_048), find(2_049)], [["equal", "equal"], ["different", "different"]]);
});

Deno.test("a difference in the first common entry stays visible while the range grows", () => {
  for (const isLeaderLater of [false, true]) {
    const [earlier, later] = [new Process(0), new Process(100, 101)];
    const [leader, follower] = isLeaderLater ? [later, earlier] : [earlier, later];
    const comparison = new ChainComparison();
    for (const upTo of [200, 60_000, 200_000]) {
      assertEquals(compare(leader.applyUpTo(upTo), follower.applyUpTo(upTo), upTo, comparison), "different");
    }
  }
});

Deno.test("a snapshot install starts a new chain", () => {
  const comparison = new ChainComparison();
  const leader = new Process(0).applyUpTo(100);
  const follower = new Process(0, 20).applyUpTo(50);
  assertEquals(compare(leader, follower, 50, comparison), "different");
  for (let index = 80; index <= 100; index++) follower.chain.record(index, index);
  assertEquals(compare(leader, follower, 100, comparison), "equal");
});

Deno.test("a hash that is too high does not cancel one that is too low", () => {
  const [correct, wrong] = [new HashChain(), new HashChain()];
  for (const [at, error] of [0, 1, -1, 0].entries()) {
    correct.record(at + 1, 10);
    wrong.record(at + 1, 10 + error);
  }
  assert(correct.sumAt(4) !== wrong.sumAt(4));
});

Deno.test("one corrupt response, even if duplicated, does not confirm a mismatch", () => {
  const { chain } = new Process(0).applyUpTo(10);
  const comparison = new ChainComparison();
  const respond = (readRound: number) => {
    comparison.compare(
      chain,
      appendResponse({ term: 1, readRound, digestIndex: 10, chainAfter: 0, chainHash: 7 }),
    );
    return comparison.isMismatchConfirmed;
  };
  assertEquals([respond(4), respond(4), respond(5)], [false, false, true]);
});

/** Three nodes led by node 1. The hashes of `wrongNode` differ at entries 5 to 10. */
function createCluster(wrongNode: NodeId): RaftCluster {
  const cluster = new RaftCluster(3, (id) => ({
    hashAfter: (index: number) => id === wrongNode && index >= 5 && index <= 10 ? 0 : index,
  }));
  cluster.elect(1);
  return cluster;
}

function commitUpTo(cluster: RaftCluster, index: number): void {
  while (cluster.server(1).view.lastLogIndex < index) cluster.commit(1, cluster.server(1).view.lastLogIndex);
}

Deno.test("a difference that has ended is reported once, withholds the match, and stops no node", () => {
  for (const [wrongNode, reported] of [[3, [3]], [1, [2, 3]]] as const) {
    const cluster = createCluster(wrongNode);
    commitUpTo(cluster, 20);
    for (let beats = 0; beats < 20; beats++) cluster.heartbeat(1);
    assertEquals(cluster.findEvents("pastMismatch").map(([, { node }]) => node), [...reported]);
    const followers = [...cluster.server(1).view.progress!];
    const unmatched = followers.filter(([, { comparison }]) => comparison.matchedClockMs === 0);
    assertEquals(unmatched.map(([node]) => node), [...reported]);
    assertEquals([...cluster.findEvents("diverged"), ...cluster.findEvents("disputed")], []);
  }
});

Deno.test("a voter that missed the leader's wrong state does not help to blame a correct follower", () => {
  const cluster = createCluster(1);
  commitUpTo(cluster, 8);
  cluster.cut(3, 1);
  while (cluster.server(1).view.progress!.get(2)!.comparison.differsAt === 0) cluster.heartbeat(1);
  // Node 3 is heard again only when the leader asks about a later entry, at which they match.
  commitUpTo(cluster, 20);
  for (let beats = 0; beats < 2; beats++) cluster.heartbeat(1);
  cluster.heal();
  for (let beats = 0; beats < 20; beats++) cluster.heartbeat(1);
  assertEquals(new Set(cluster.findEvents("diverged").map(([, { node }]) => node)), new Set([1]));
});

Deno.test("a voter with an old difference of its own still breaks a tie", () => {
  const cluster = new RaftCluster(3, (id) => ({
    hashAfter: (index: number) => (id === 2 && index === 5) || (id === 3 && index >= 15) ? 0 : index,
  }));
  cluster.elect(1);
  commitUpTo(cluster, 20);
  for (let beats = 0; beats < 30; beats++) cluster.heartbeat(1);
  assertEquals(new Set(cluster.findEvents("diverged").map(([, { node }]) => node)), new Set([3]));
  assertEquals(cluster.findEvents("disputed"), []);
});
