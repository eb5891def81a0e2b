/**
 * Scenarios for starting a cluster, above all from the wrong directories, and for the flags meant for a single
 * start: `--new-cluster` and `--rejoin`.
 *
 * @module
 */
import { RESUME_MARGIN } from "../../src/state_machine/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { initialConfiguration } from "../bootstrap.ts";
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { setMutation } from "../dsl/store_steps.ts";
import { hasEntries } from "./filters.ts";

/**
 * Nodes 1 and 3 commit a write that node 2 lacks. Node 1 crashes, and node 3 is wiped and bootstraps alone.
 */
function loseWriteAndBootstrap(c: ScenarioContext): void {
  c.isolate(2);
  c.put("x", "1");
  c.crash(1);
  c.directories.leaveFlag(3, "newCluster");
  c.wipe(3);
  c.restart(3);
  c.until("node 3 has bootstrapped", () => c.role(3) === "preCandidate");
}

/**
 * Elects node 1. The node `unaware` stores the cluster uid, but is cut off before it learns of any commit.
 */
function electAndHideCommit(c: ScenarioContext, unaware: NodeId): void {
  const commits = c.drop((message, _, to) =>
    to === unaware && message.type === "AppendEntriesRequest" && message.leaderCommit > 0
  );
  c.elect(1);
  c.until(`node ${unaware} has stored the uid`, () => c.terms(unaware).length === 2 && c.isDurable(unaware));
  c.isolate(unaware);
  commits.stop();
}

/** Commits a write that the nodes in `lagging` lack, and then cuts the power of the whole cluster. */
function writeAndLosePower(c: ScenarioContext, lagging: readonly NodeId[]): void {
  c.elect(1);
  c.settle();
  for (const node of lagging) c.isolate(node);
  c.put("x", "1", { at: 1 });
  c.cutPower(...c.nodes);
  c.advance(100); // drain the in-flight messages
  c.heal();
}

/** Starts a node on its other directory, which is empty at first, and lets it run for `forMs`. */
function swapAndStart(c: ScenarioContext, node: NodeId, forMs: number): void {
  c.directories.swap(node);
  c.restart(node);
  c.advance(forMs);
}

/** Nodes 1 and 2 start on empty directories, one after the other, and each is stopped again. */
function startPeersEmptyInTurn(c: ScenarioContext): void {
  for (const node of [1, 2]) {
    swapAndStart(c, node, 100);
    c.crash(node);
  }
}

/** Node 3 must exit once both peers have reported empty disks, and the write must survive. */
function expectNodeThreeToExit(c: ScenarioContext): void {
  startPeersEmptyInTurn(c);
  c.expect("node 3 has exited", !c.isUp(3), c.role(3));
  for (const node of c.nodes) swapAndStart(c, node, 0);
  c.expectEqual("x", c.get("x"), "1");
}

/**
 * After a power cut, all or most nodes start without their volumes, and then get them back one at a time. The
 * seed chooses the nodes, the order, and which of them have `expected_uid` or `--new-cluster`.
 */
function startWithoutVolumes(c: ScenarioContext): void {
  const { nodes, random } = c;
  const minority = Math.floor(nodes.length / 2);
  const pauseMs = () => random.pick([20, 200, 2_000, 2_000]);
  writeAndLosePower(c, random.shuffled(nodes.slice(1)).slice(0, minority));
  const pinnedRatio = random.pick([0, 0, 0.5, 1]);
  for (const node of nodes) {
    if (random.chance(pinnedRatio)) c.directories.pinClusterUid(node);
    if (random.chance(0.2)) c.directories.leaveFlag(node, "newCluster");
  }
  const mountedCount = random.chance(0.7) ? 0 : 1 + random.below(minority);
  const unmounted = new Set(random.shuffled(nodes).slice(mountedCount));
  for (const node of unmounted) {
    swapAndStart(c, node, pauseMs());
    if (random.chance(0.3)) c.crash(node);
  }
  for (const node of random.shuffled(nodes)) {
    if (unmounted.delete(node)) c.directories.swap(node);
    c.restart(node);
    c.advance(pauseMs());
  }
  c.expectEqual("x", c.get("x"), "1");
}

/** Backs up every node, commits a write that the `lagging` nodes lack, and stops the cluster. */
function backUpAndWrite(c: ScenarioContext, lagging: readonly NodeId[]): void {
  c.elect(1);
  c.put("x", "old");
  c.settle();
  for (const node of c.nodes) c.directories.backUp(node);
  c.crash(...lagging);
  c.put("x", "new", { at: 1 });
  c.crash(...c.nodes);
  c.advance(100); // drain the in-flight messages
}

/** Puts a copy of each node's backup in place of its directory, which `swap` brings back. */
function useCopies(c: ScenarioContext, ...nodes: readonly NodeId[]): void {
  for (const node of nodes) {
    c.directories.swap(node);
    c.directories.restore(node, "copies");
  }
}

function expectToWait(c: ScenarioContext, nodes: readonly NodeId[], action: string): void {
  c.advance(5_000);
  for (const node of nodes) {
    c.expectEqual(`the question of node ${node}`, c.view(node)?.question?.action, action);
  }
}

/**
 * Brings the real directories back one at a time, and expects the write to have survived. Once there is a
 * leader, a running node keeps its directory, on which it may have been readmitted.
 */
function returnDirectories(c: ScenarioContext, nodes: readonly NodeId[]): void {
  const consent = c.directories.holdConsent();
  for (const node of c.random.shuffled(nodes)) {
    if (c.leader !== 0 && c.isUp(node)) continue;
    c.directories.swap(node);
    c.restart(node);
    c.advance(c.random.pick([20, 200, 2_000]));
  }
  consent.release();
  c.expectEqual("x", c.get("x"), "new");
}

/** Every node that has the last write starts on an older copy, and so may some of the others. */
function startOnStaleCopies(c: ScenarioContext): void {
  const lagging = c.random.shuffled(c.nodes.slice(1)).slice(0, Math.floor(c.nodes.length / 2));
  backUpAndWrite(c, lagging);
  const copied = c.nodes.filter((node) => !lagging.includes(node) || c.random.chance(0.3));
  useCopies(c, ...copied);
  c.restart(...c.nodes);
  expectToWait(c, copied, "resume");
  returnDirectories(c, copied);
}

export const BOOTSTRAP_SCENARIOS = [
  scenario("volumes-not-mounted", {
    nodes: 3,
    description: "no write is lost if all or most nodes start on empty directories by mistake",
    source: "volumes that were not mounted after a power cut",
    settings: { bootstrap: "manual" },
  }, startWithoutVolumes),

  scenario("volumes-not-mounted-of-five", {
    nodes: 5,
    description: "no write is lost if all or most of five nodes start on empty directories by mistake",
    source: "volumes that were not mounted after a power cut",
    settings: { bootstrap: "manual" },
  }, startWithoutVolumes),

  scenario("mistaken-bootstrap", {
    nodes: 3,
    description: "a node that bootstrapped by mistake does not elect a node that lacks a write",
    source: "volumes that were not mounted after a power cut",
  }, (c) => {
    writeAndLosePower(c, [2]);
    swapAndStart(c, 3, 0);
    startPeersEmptyInTurn(c);
    c.until("node 3 has bootstrapped", () => c.role(3) === "preCandidate");
    swapAndStart(c, 2, 3_000);
    c.expectEqual("the role of node 3", c.role(3), "rejoining");
    swapAndStart(c, 1, 0);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("pinned-and-empty", {
    nodes: 3,
    description: "a node with expected_uid does not bootstrap, and exits once all voters look empty",
    source: "volumes that were not mounted after a power cut",
  }, (c) => {
    writeAndLosePower(c, [2]);
    c.directories.pinClusterUid(3);
    c.directories.leaveFlag(3, "newCluster");
    swapAndStart(c, 3, 2_000);
    c.expectEqual("the role of node 3 while the others are down", c.role(3), "rejoining");
    expectNodeThreeToExit(c);
  }),

  scenario("uid-heard-before-empty", {
    nodes: 3,
    description:
      "a node that has heard of a cluster uid does not bootstrap, even if that peer is empty later",
    source: "volumes that were not mounted after a power cut",
  }, (c) => {
    writeAndLosePower(c, [2]);
    swapAndStart(c, 3, 0);
    c.restart(1);
    c.advance(200);
    expectNodeThreeToExit(c);
  }),

  scenario("uid-never-committed", {
    nodes: 3,
    description:
      "a node whose log has another cluster uid keeps that log until it is admitted, and no longer",
    source: "drafty",
  }, (c) => {
    const entries = c.drop((message, from, to) => hasEntries(message) && (from === 1 || to === 1));
    c.elect(1);
    c.until("node 1 has stored its uid", () => c.isDurable(1));
    const ownLog = c.terms(1);
    c.crash(1);
    c.elect(2);
    c.put("x", "1", { at: 2 });
    // The entries are dropped only in memory, so the second start finds them again.
    for (let start = 1; start <= 2; start++) {
      const admissions = c.drop((message) => message.type === "RejoinResponse" && message.isAdmitted);
      c.restart(1);
      c.until("the leader has admitted node 1", () => admissions.count > 0);
      c.expectEqual("the log of node 1 before it knows of its admission", c.terms(1), ownLog);
      admissions.stop();
      c.until("node 1 follows", () => c.role(1) === "follower");
      c.expectEqual("the log of node 1 after its admission", c.terms(1), []);
      c.advance(200);
    }
    entries.stop();
    c.until("node 1 has caught up", () => c.hasCaughtUp(1));
  }),

  scenario("leader-unaware-of-commit", {
    nodes: 5,
    description: "a leader that knows of no commit still gets the acknowledgements of a node that does",
    source: "drafty",
  }, (c) => {
    const commits = c.drop((message, _, to) =>
      to !== 2 && message.type === "AppendEntriesRequest" && message.leaderCommit > 0
    );
    c.elect(1);
    c.until("node 2 has caught up", () => c.hasCaughtUp(2) && c.view(2)?.commitIndex === 2);
    c.crash(1);
    c.isolate(2);
    commits.stop();
    // Node 3 is elected without node 2, and cannot commit anything with the others.
    c.drop((message, _, to) => hasEntries(message) && to >= 4);
    c.elect(3);
    c.heal();
    c.until("node 2 has the new leader's entry", () => c.terms(2).length === 3);
  }),

  scenario("impostor-meets-early-image", {
    nodes: 3,
    description: "a node that was rolled back to before it knew of a commit does not follow another cluster",
    source: "drafty: seed 61300049",
  }, (c) => {
    electAndHideCommit(c, 3);
    c.directories.backUp(3);
    c.heal();
    c.put("x", "1");
    c.settle();
    const impostor = c.directories.replaceWithForeignNode(2);
    c.cutBoth(1, 3);
    c.directories.restore(3, "image");
    c.restart(3);
    c.advance(3_000);
    c.expectEqual("the role of node 3", c.role(3), "rejoining");
    impostor.stop();
    c.heal();
    c.restart(2);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x", { at: 3 }), "1");
  }),

  scenario("flags-left", {
    nodes: 3,
    description: "leaving --new-cluster or --rejoin in a unit file loses no data",
    source: "a unit file that was written for the first start",
  }, (c) => {
    for (const node of c.nodes) c.directories.leaveFlag(node, "newCluster");
    c.elect(1);
    c.put("x", "0");
    c.cutPower(...c.nodes);
    c.restart(...c.nodes);
    c.expectEqual("x after a full restart", c.get("x"), "0");
    c.elect(1);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    c.wipe(2);
    c.crash(1);
    c.restart(2, 3);
    c.advance(3_000);
    c.expectEqual("the leader while one node lacks a write and the other has lost it", c.leader, 0);
    c.restart(1);
    c.until("node 2 has caught up", () => c.hasCaughtUp(2));
    c.expectEqual("x", c.get("x"), "1");

    c.directories.leaveFlag(2, "rejoin");
    for (let round = 0; round < 3; round++) {
      c.restart(2);
      c.until("node 2 has rejoined", () => c.hasCaughtUp(2));
      c.put("x", `${round}`);
    }
  }),

  scenario("forced-bootstrap-restart", {
    nodes: 3,
    description:
      "a wiped node that bootstrapped alone with --new-cluster elects no leader, even after a restart",
    source: "a unit file that was written for the first start",
  }, (c) => {
    electAndHideCommit(c, 2); // so node 2 shows no uid, and only `forcedBootstrap` stops node 3
    loseWriteAndBootstrap(c);
    // Restart once before and once after it learns of the existing cluster.
    for (let round = 0; round < 2; round++) {
      c.restart(3);
      c.heal();
      c.advance(3_000);
      c.expectEqual("the leader while one node lacks a write and the other has lost it", c.leader, 0);
    }
    c.restart(1);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("forced-bootstrap-late-vote", {
    nodes: 3,
    description:
      "a delayed vote request from the first election does not convince a wiped node that the cluster is new",
    source: "a unit file that was written for the first start",
  }, (c) => {
    const late = c.hold(({ type }, from, to) => type === "RequestVoteRequest" && from === 1 && to === 3);
    c.elect(1);
    c.settle();
    loseWriteAndBootstrap(c);
    late.release();
    c.advance(50);
    c.heal();
    c.advance(3_000);
    c.restart(1);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("forced-bootstrap-rejoin-request", {
    nodes: 3,
    description:
      "a node that bootstrapped alone with --new-cluster detects the existing cluster from a rejoin request",
    source: "a unit file that was written for the first start",
  }, (c) => {
    electAndHideCommit(c, 2);
    c.put("x", "1", { at: 1 });
    c.advance(1_500);
    c.directories.backUp(1);
    c.crash(1);
    c.advance(100); // drain node 1's in-flight messages
    c.directories.leaveFlag(3, "newCluster");
    c.wipe(3);
    c.restart(3);
    c.until("node 3 has bootstrapped", () => c.role(3) === "preCandidate");
    c.directories.restore(1, "copies");
    c.restart(1);
    c.advance(1_000);
    c.expectEqual("the role of node 3", c.role(3), "rejoining");
    c.heal();
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("backups-from-bootstrap", {
    nodes: 3,
    description: "a cluster can be restored even if two backups date from just after a forced bootstrap",
    source: "drafty",
    settings: { isBootstrapped: false },
  }, (c) => {
    c.crash(...c.nodes);
    for (const node of [2, 3]) {
      c.advance(100); // drain in-flight messages so that each node starts alone
      c.directories.leaveFlag(node, "newCluster");
      c.restart(node);
      c.until(`node ${node} has bootstrapped`, () => c.role(node) === "preCandidate");
      c.directories.backUp(node);
      c.crash(node);
    }
    c.restart(...c.nodes);
    c.elect(1);
    c.put("x", "1");
    c.advance(1_500);
    c.directories.backUp(1);
    for (const node of c.nodes) c.directories.restore(node, "copies");
    c.restart(...c.nodes);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("first-append-missed", {
    nodes: 3,
    description:
      "two of three nodes started with --new-cluster make progress even if one missed the first entries",
    source: "drafty",
    settings: { isBootstrapped: false },
  }, (c) => {
    c.crash(...c.nodes);
    c.advance(100); // drain node 3's in-flight messages
    const entries = c.drop(hasEntries);
    for (const node of [1, 2]) {
      c.directories.leaveFlag(node, "newCluster");
      c.restart(node);
    }
    c.until("one of the two is the leader", () => c.leader !== 0);
    c.advance(200); // heartbeats refer to the dropped entries
    c.restart(1, 2);
    entries.stop();
    // A failed election moves both nodes past the term of the first vote.
    const votes = c.drop(({ type }) => type === "RequestVoteRequest");
    c.until("a vote request is lost", () => votes.count > 0);
    votes.stop();
    c.put("x", "1");
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
  }),

  scenario("wiped-first-node", {
    nodes: 1,
    description:
      "the wiped first node of a grown cluster does not bootstrap a second cluster, despite --new-cluster",
    source: "drafty",
    settings: { spares: 2 },
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    for (const node of [2, 3]) {
      c.members.add(node);
      c.until(`node ${node} is a voter`, () => c.members.votersOf(1).includes(node));
    }
    c.settle();
    c.directories.leaveFlag(1, "newCluster");
    c.wipe(1);
    c.advance(2_000);
    c.members.startWith(1, initialConfiguration(1));
    c.until("node 1 follows", () => c.role(1) === "follower" && c.hasCaughtUp(1));
    c.expectEqual("x", c.get("x", { at: 1 }), "old");
  }),
];

/** Scenarios in which only an operator can know whether the directories are the right ones. */
export const CONSENT_SCENARIOS = [
  scenario("stale-copies", {
    nodes: 3,
    description: "a majority on stale copies waits, and loses nothing once the real directories are back",
    source: "a wrong data path that was rolled out",
  }, startOnStaleCopies),

  scenario("stale-copies-of-five", {
    nodes: 5,
    description: "a majority of five on stale copies waits, and loses nothing",
    source: "a wrong data path that was rolled out",
  }, startOnStaleCopies),

  scenario("all-directories-empty", {
    nodes: 3,
    description: "with manual bootstrap, empty nodes wait instead of forming a second cluster",
    source: "volumes that were not mounted after a reboot",
    settings: { bootstrap: "manual" },
  }, (c) => {
    backUpAndWrite(c, [3]);
    for (const node of c.nodes) {
      c.directories.swap(node);
      if (c.random.chance(0.5)) c.directories.leaveFlag(node, "newCluster");
    }
    c.restart(...c.nodes);
    expectToWait(c, c.nodes, "bootstrap");
    returnDirectories(c, c.nodes);
  }),

  scenario("bootstrap-partly-delivered", {
    nodes: 3,
    description: "a bootstrap that reached one node is finished by repeating it, even after restarts",
    source: "drafty",
    settings: { bootstrap: "manual", isBootstrapped: false },
  }, (c) => {
    for (const node of [2, 3]) c.cut(0, node);
    c.until("node 1 has bootstrapped", () => c.role(1) === "preCandidate");
    c.restart(...c.random.shuffled(c.nodes).slice(c.random.below(4)));
    expectToWait(c, [2, 3], "bootstrap");
    c.heal();
    c.put("x", "1");
  }),

  scenario("resume-skips-versions", {
    nodes: 3,
    description: "a resumed cluster skips versions before its first write, whichever nodes crash or lead",
    source: "drafty: fencing tokens fell from 0x23 to 0x05 after a start from older copies",
  }, (c) => {
    const write = () => c.store.atomic("set x", [setMutation("x", "1")]);
    c.elect(1);
    const before = write();
    c.settle();
    c.crash(...c.nodes);
    c.advance(100); // drain the in-flight messages
    // Node 1 keeps its original directory, so it is never asked.
    for (const node of [2, 3]) {
      c.restart(node);
      c.directories.backUp(node);
      c.directories.restore(node, "copies");
    }
    const appends = c.drop((message) => message.type === "AppendEntriesRequest");
    c.restart(...c.nodes);
    const findLeader = () => c.nodes.find((node) => c.role(node) === "leader");
    c.until("a node has been elected", () => findLeader() !== undefined);
    const first = findLeader()!;
    c.advance(c.random.pick([0, 50])); // its first entry may or may not be durable
    c.cutPower(...c.nodes);
    appends.stop();
    c.restart(...c.nodes.filter((node) => node !== first || c.random.chance(0.5)));
    c.advance(3_000);
    c.restart(first);
    const after = write();
    c.expect("the versions have skipped ahead", after > before + RESUME_MARGIN, after);
    c.until("every node has caught up", () => c.nodes.every((node) => c.hasCaughtUp(node)));
    c.crash(c.leader);
    c.expect("a later election skips none", write() < after + 100);
  }),

  scenario("directory-swapped-after-consent", {
    nodes: 3,
    description: "consent to resume is void once the most complete log has been replaced by an older one",
    source: "drafty",
  }, (c) => {
    backUpAndWrite(c, [3]);
    const consent = c.directories.holdConsent();
    useCopies(c, 2, 3);
    c.restart(...c.nodes);
    expectToWait(c, [2, 3], "resume");
    useCopies(c, 1);
    c.advance(100); // drain node 1's in-flight messages
    consent.release();
    c.until("the consent has arrived", () => [2, 3].every((node) => c.view(node)?.question === undefined));
    c.restart(1);
    expectToWait(c, c.nodes, "resume");
    returnDirectories(c, [1]);
  }),
];
