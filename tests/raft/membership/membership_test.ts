/** Validation and serialization of membership changes. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import type { Member } from "../../../packraft/mod.ts";
import type { MemberAddress, MemberChange, Ready } from "../../../src/raft/mod.ts";
import { RaftCluster } from "../cluster.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  addressOf,
  configurationAt,
  configurationEntry,
  deregister,
  formatMemberIds,
  move,
  register,
} from "../members.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  findEvents,
  findSent,
  noop,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/membership.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];

function settledLeader(voters: readonly number[] = VOTERS, learners: readonly number[] = []): TestServer {
  return createSettledLeader(voters, 2, [], { configuration: initialConfiguration(voters, learners) });
}

/** Proposes a change. Returns the rejection, or undefined if it was accepted. */
function rejection(leader: TestServer, change: MemberChange): string | undefined {
  const before = leader.view.lastLogIndex;
  leader.changeMembers(7, change);
  const ready = leader.settle();
  const [rejected] = ready.rejected;
  if (rejected === undefined) return undefined;
  assertEquals(
    [leader.view.lastLogIndex, ready.accepted, rejected.token],
    [before, [], 7],
    "a rejected change must not be logged",
  );
  return rejected.detail === undefined ? rejected.reason : `${rejected.reason}: ${rejected.detail}`;
}

function receivers(ready: Ready): number[] {
  return [...new Set(ready.messages.map(({ to }) => to))].sort();
}

Deno.test("a member's extra endpoints are stored in the log and replaced by a move", () => {
  const leader = createSettledLeader([1], 1);
  const address = { host: "127.0.0.1", peerPort: 8_004, clientPort: 9_004 };
  const endpoints = [{ name: "http", port: 9_104 }, { name: "unknown name", port: 1 }];
  const endpointsAfter = (change: MemberChange) => {
    leader.changeMembers(1, change);
    const { rejected } = leader.settle();
    return rejected[0]?.code ?? leader.view.configuration.members.find(({ id }) => id === 4)?.endpoints;
  };
  assertEquals(endpointsAfter({ kind: "register", id: 4, address: { ...address, endpoints } }), endpoints);
  assertEquals(endpointsAfter({ kind: "move", id: 4, address: { ...address, endpoints } }), "sameAddress");
  assertEquals(endpointsAfter({ kind: "move", id: 4, address }), undefined);
  assertEquals(endpointsAfter({ kind: "move", id: 4, address }), "sameAddress");
});

Deno.test("a registered server immediately becomes a learner and receives the log", () => {
  const leader = settledLeader();
  leader.changeMembers(7, register(4));
  const ready = leader.take();
  assertEquals(ready.accepted, [{ token: 7, index: 2, term: 2 }]);
  const withIncarnation = (member: Member) => member.id === 4 ? { ...member, incarnation: 2 } : member;
  assertEquals(ready.persist?.entries, [configurationEntry(2, 2, VOTERS, [4], withIncarnation)]);
  assertEquals(findEvents(ready, "configuration").map(({ configuration }) => configuration), [
    { ...configurationAt(2, 2, VOTERS, [4]), members: leader.view.configuration.members },
  ]);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?");
  leader.finishWrite();
  leader.wait(HEARTBEAT_MS);
  assertEquals(receivers(leader.take()), [2, 3, 4]);
});

Deno.test("members are sorted by id regardless of registration order", () => {
  const leader = settledLeader([3, 5]);
  for (const id of [9, 1, 4]) {
    leader.changeMembers(1, register(id));
    leader.settle();
    acknowledge(leader, 5);
  }
  assertEquals(formatMemberIds(leader.view.configuration), "1? 3 4? 5 9?");
});

Deno.test("a move changes a member's address but not its id, and a removal drops the member", () => {
  const leader = settledLeader();
  const elsewhere = { host: "elsewhere", peerPort: 1, clientPort: 2 };
  leader.changeMembers(1, move(3, elsewhere));
  assertEquals(leader.settle().accepted, [{ token: 1, index: 2, term: 2 }]);
  assertEquals(leader.view.configuration.members.find(({ id }) => id === 3), {
    ...elsewhere,
    id: 3,
    role: "voter",
    incarnation: 0,
    admission: 0,
  });
  acknowledge(leader, 3);

  leader.changeMembers(2, deregister(2));
  assertEquals(
    leader.settle().rejected.map(({ reason }) => reason),
    ["busy"],
    "the new address is unverified",
  );
  acknowledge(leader, 3);
  leader.changeMembers(3, deregister(2));
  leader.settle();
  assertEquals(formatMemberIds(leader.view.configuration), "1 3");
});

Deno.test("neither of two voters can move, as undoing a wrong address needs both; a sole voter can", () => {
  const elsewhere = { host: "elsewhere", peerPort: 1, clientPort: 2 };
  const tryMove = (voters: number[], id: number) => {
    const leader = createSettledLeader(voters, 2);
    leader.changeMembers(1, move(id, elsewhere));
    return leader.settle().rejected.map(({ code }) => code);
  };
  assertEquals([tryMove([1, 2], 1), tryMove([1, 2], 2)], [["noMajority"], ["noMajority"]]);
  assertEquals(tryMove([1], 1), []);
});

Deno.test("a moved member keeps its replication progress", () => {
  const leader = settledLeader();
  const before = leader.view.progress?.get(3)?.matchIndex;
  leader.changeMembers(1, move(3, { host: "elsewhere", peerPort: 1, clientPort: 2 }));
  const requests = findSent(leader.settle(), "AppendEntriesRequest").filter(({ to }) => to === 3);
  assertEquals(
    [before, requests.map(({ message }) => [message.prevLogIndex, message.entries.length])],
    [1, [[
      1,
      1,
    ]]],
  );
});

Deno.test("a member advertises its committed address, or an uncommitted one that it listens on", () => {
  const old = addressOf(2);
  const elsewhere = { host: "elsewhere", peerPort: 1, clientPort: 2 };
  const isMoved = (member: Member) => member.id === 2 ? { ...member, ...elsewhere } : member;
  const entries = [noop(1, 1), configurationEntry(2, 1, VOTERS, [], isMoved)];
  const moved = new TestServer(2, VOTERS, { hardState: { currentTerm: 1, votedFor: 0 }, entries });
  const advertised = (listenAddress: MemberAddress) => {
    const { address, index } = moved.advertisedAddress(listenAddress) ?? {};
    return [address?.peerPort, index];
  };
  // After a restart the entry is not known to be committed, but the matching listen address confirms it.
  assertEquals(advertised(elsewhere), [elsewhere.peerPort, 2]);
  assertEquals(
    advertised({ ...elsewhere, clientPort: 9 }),
    [elsewhere.peerPort, 2],
    "the client port is irrelevant to peers",
  );
  assertEquals(
    advertised({ ...elsewhere, host: "0.0.0.0" }),
    [elsewhere.peerPort, 2],
    "a wildcard address matches any host",
  );
  assertEquals(advertised(old), [old.peerPort, 0], "the entry may yet be replaced");
  moved.receiveDurably(1, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1, leaderCommit: 2 }));
  assertEquals(advertised(elsewhere), [elsewhere.peerPort, 2]);
  // Index 0 cannot override a peer's newer information: the node may have missed its own move.
  assertEquals(advertised(old), [elsewhere.peerPort, 0]);
});

Deno.test("an invalid change is rejected before it is logged, with the reason and the fix", () => {
  const leader = settledLeader();
  const at = (port: number, host = "127.0.0.1") => ({ host, peerPort: port, clientPort: port + 1 });
  const invalid = [
    register(2, at(700)),
    register(0),
    register(4, addressOf(2)),
    register(4, { host: "127.0.0.1", peerPort: 9003, clientPort: 77 }),
    register(4, { ...addressOf(2), host: "LocalHost" }),
    ...[{ host: "" }, { peerPort: 0 }, { clientPort: 0 }, { clientPort: 5 }].map((field) =>
      register(4, { ...at(5), ...field })
    ),
    ...["0.0.0.0", "::", "0", "0:0:0:0:0:0:0:0", "::ffff:0.0.0.0"].flatMap((
      host,
    ) => [register(4, at(5, host)), move(2, at(5, host))]),
    deregister(4),
    move(4, at(5)),
    move(2, addressOf(2)),
    move(2, addressOf(3)),
    move(2, { ...at(5, "::1"), clientPort: 5 }),
  ];
  const errors = invalid.map((change) => String(rejection(leader, change)));
  for (const error of errors) assertStringIncludes(error, "badRequest: ");
  golden("invalid-changes", errors);
  assertEquals(
    rejection(leader, register(4, at(8001, "other"))),
    undefined,
    "the same port on another host is allowed",
  );
});

Deno.test("a member may keep one of its ports when it moves", () => {
  const leader = settledLeader();
  const { clientPort, host } = addressOf(2);
  assertEquals(rejection(leader, move(2, { host, clientPort, peerPort: 77 })), undefined);
});

Deno.test("the last voter cannot be removed, but its learner can", () => {
  const alone = settledLeader([1], [2]);
  golden("last-voter", String(rejection(alone, deregister(1))));
  assertEquals(rejection(alone, deregister(2)), undefined);
});

Deno.test("the number of members is bounded", () => {
  const leader = settledLeader(VOTERS, [4, 5, 6, 7, 8]);
  golden("too-many-members", String(rejection(leader, register(9))));
  assertEquals(rejection(leader, deregister(8)), undefined);
  acknowledge(leader, 2);
  assertEquals(rejection(leader, register(9)), undefined);
});

Deno.test("a non-leader rejects membership changes", () => {
  assertEquals(rejection(new TestServer(1, VOTERS), register(4)), "notLeader");
});

Deno.test("§6 a membership change is rejected until the previous one is committed", () => {
  const leader = settledLeader();
  assertEquals(rejection(leader, register(4)), undefined);
  for (const change of [register(5), deregister(2), move(2, { ...addressOf(2), host: "new" })]) {
    golden("change-pending", String(rejection(leader, change)));
  }
  acknowledge(leader, 4);
  golden("change-pending", String(rejection(leader, register(5))));
  acknowledge(leader, 3);
  assertEquals(rejection(leader, register(5)), undefined);
});

Deno.test("a conflict with an uncommitted change is retryable, since that change may be rolled back", () => {
  const leader = settledLeader();
  assertEquals(rejection(leader, register(4)), undefined);
  golden("change-pending", String(rejection(leader, register(4))));
  acknowledge(leader, 2);
  golden("already-a-member", String(rejection(leader, register(4))));
});

Deno.test("a new leader rejects membership changes until it commits an entry in its term", () => {
  const leader = createLeader(VOTERS, 2, [noop(1, 1)]);
  golden("new-leader", String(rejection(leader, register(4))));
  acknowledge(leader, 2, 1); // an earlier term's entry on a quorum is not enough
  golden("new-leader", String(rejection(leader, register(4))));
  acknowledge(leader, 2);
  assertEquals(rejection(leader, register(4)), undefined);
});

Deno.test("an inherited uncommitted change commits with the no-op before the next is accepted", () => {
  const leader = createLeader(VOTERS, 3, [noop(1, 1), configurationEntry(2, 2, VOTERS, [4])]);
  assertEquals(formatMemberIds(leader.view.configuration), "1 2 3 4?");
  golden("new-leader", String(rejection(leader, deregister(4))));
  acknowledge(leader, 2);
  assertEquals(rejection(leader, deregister(4)), undefined);
});

Deno.test("a voter is not removed if the remaining reachable voters would lack a quorum", () => {
  const leader = settledLeader();
  for (let waited = 0; waited <= ELECTION_MAX_MS; waited += HEARTBEAT_MS) {
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    acknowledge(leader, 2);
  }
  golden("follower-needed-for-quorum", String(rejection(leader, deregister(2))));
  golden("leader-needed-for-quorum", String(rejection(leader, deregister(1))));
  assertEquals(rejection(leader, deregister(3)), undefined, "the unreachable voter can be removed");
});

Deno.test("the removal check counts only voters with an entry from this term, as others may be unable to vote", () => {
  const leader = createSettledLeader([1, 2], 2, [noop(1, 1)], {
    configuration: initialConfiguration(VOTERS),
  });
  acknowledge(leader, 3, 1);
  assertEquals(leader.view.commitIndex, 2);
  assertEquals(rejection(leader, deregister(2)) === undefined, false, "node 1 could not be elected alone");
  acknowledge(leader, 3, 2);
  assertEquals(rejection(leader, deregister(2)), undefined);
});

Deno.test("membership changes are rejected during a leadership transfer", () => {
  const leader = settledLeader();
  leader.transfer(1, 2);
  assertEquals(rejection(leader, register(4)), "transferring");
});

/**
 * The counterexample that Ongaro published in July 2015. With members 1 to 4, leader 1 starts adding node 5
 * and is partitioned. Node 2, elected by 3 and 4, removes node 1. Node 1 returns and is elected under its own
 * configuration.
 */
Deno.test("the 2015 single-server change bug: competing changes from two terms cannot both take effect", () => {
  const cluster = new RaftCluster(4);
  const first = cluster.elect(1);
  cluster.heartbeat(1);
  first.changeMembers(1, register(5));
  first.settle(); // drop its messages
  assertEquals(formatMemberIds(first.view.configuration), "1 2 3 4 5?");

  cluster.crash(1);
  const second = cluster.server(2);
  for (const id of [3, 4]) cluster.server(id).wait(ELECTION_MAX_MS / 2);
  second.waitForWake();
  for (let i = 0; i < 20 && second.view.role !== "leader"; i++) {
    for (const server of cluster.alive) cluster.send(server.id, server.settle().messages);
    const packets = cluster.packets;
    cluster.packets = [];
    for (const packet of packets) cluster.deliver(packet);
  }
  assertEquals(second.view.role, "leader");
  second.changeMembers(2, deregister(1));
  const ready = second.settle();
  assertEquals(
    ready.rejected.map(({ reason }) => reason),
    ["busy"],
    "node 2 is unaware of node 1's change",
  );
  assertEquals(formatMemberIds(second.view.configuration), "1 2 3 4");

  // Once the no-op is committed on 3 and 4, node 1 cannot be elected, so the removal is safe.
  cluster.packets = [];
  cluster.heartbeat(2);
  second.changeMembers(3, deregister(1));
  assertEquals(second.settle().accepted.length, 1);
  cluster.restart(1);
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals(formatMemberIds(cluster.server(2).view.committedConfiguration), "2 3 4");
  assertEquals(
    cluster.alive.filter(({ id }) => id !== 1).map(({ view }) => formatMemberIds(view.configuration)),
    [
      "2 3 4",
      "2 3 4",
      "2 3 4",
    ],
  );
});

Deno.test("an uncommitted change is rolled back when a new leader overwrites it", () => {
  const leader = settledLeader();
  leader.changeMembers(1, register(4));
  leader.settle();
  const entries = [noop(2, 3)];
  leader.receiveDurably(
    3,
    appendRequest({ term: 3, prevLogIndex: 1, prevLogTerm: 2, entries, leaderCommit: 2 }),
  );
  assertEquals([formatMemberIds(leader.view.configuration), leader.view.role], ["1 2 3", "follower"]);
});

Deno.test("acknowledgements from non-members are ignored", () => {
  const leader = settledLeader();
  leader.propose(1);
  leader.settle();
  for (const from of [4, 5]) {
    golden(
      "non-member",
      assertOnlyIgnored(
        leader.receiveDurably(from, appendResponse({ term: 2, matchIndex: 2, prevLogIndex: 1 })),
        from,
        "AppendEntriesResponse",
      ),
    );
  }
  assertEquals(leader.view.commitIndex, 1);
});
