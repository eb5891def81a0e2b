/** What people see at a glance of what the nodes have said (src/diagnostics/overview/overview_builder.ts). */
import { assertEquals } from "@std/assert";
import { formatRoleReason } from "../../../src/raft/role_reasons.ts";
import { follower, leader, report } from "../explain/node_reports.ts";
import { answer, picture } from "./responses.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/overview_builder.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("a healthy cluster is well, and each node has its place, its role and its log", () => {
  const { verdict, leader: leads, term, nodes, deafness } = picture([
    answer(leader()),
    answer(report(2)),
    answer(report(3)),
  ]);
  assertEquals(verdict.mood, "well");
  golden("healthy", verdict.text);
  assertEquals([leads, term, deafness], [1, 3, []]);
  assertEquals(nodes.map(({ node, clientPort, report }) => [node, clientPort, report?.role]), [
    [1, 9001, "leader"],
    [2, 9002, "follower"],
    [3, 9003, "follower"],
  ]);
  assertEquals(nodes[1]?.report?.log, {
    first: 31,
    snapshot: 40,
    applied: 57,
    committed: 57,
    durable: 57,
    last: 57,
  });
});

Deno.test("a node that does not answer is in the picture, with what is known of why", () => {
  const { verdict, nodes, deafness } = picture([
    answer(leader({ followers: [follower(2), follower(3, { silentMs: 9_000 })] })),
    answer(report(2)),
  ]);
  assertEquals(verdict.mood, "uneasy");
  golden("unreachable", verdict.text);
  assertEquals([nodes[2]?.report, nodes[2]?.member], [null, "voter"]);
  golden("unreachable-reason", String(nodes[2]?.silence));
  assertEquals(deafness, [{ node: 1, to: 3, forMs: 9_000 }]);
});

Deno.test("both sides of a partition are seen, where both still answer here", () => {
  const alone = report(3, {
    role: "preCandidate",
    leader: 0,
    votes: [1, 2].map((id) => ({ id, answer: "none", refusal: "none" })),
  });
  const nothing = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0 };
  const { verdict, deafness } = picture([
    answer(leader({ followers: [follower(2), follower(3, { silentMs: 2_000 })] })),
    answer(report(2)),
    answer(alone, { traffic: [{ id: 1, ...nothing, silentMs: 2_100 }, { id: 2, ...nothing, silentMs: 90 }] }),
  ]);
  assertEquals(verdict.mood, "uneasy");
  golden("not-following", verdict.text);
  assertEquals(deafness, [{ node: 1, to: 3, forMs: 2_000 }, { node: 3, to: 1, forMs: 2_100 }]);
});

Deno.test("a follower lags behind what its leader had a moment ago, and not behind what comes right now", () => {
  const busy = (last: number) =>
    answer(leader({ lastLogIndex: last, durableIndex: last, commitIndex: last - 9 }));
  const now = [busy(200), answer(report(2, { lastLogIndex: 150 })), answer(report(3, { lastLogIndex: 60 }))];
  const { verdict, nodes } = picture(now, { earlier: [busy(100)] });
  assertEquals(nodes.map(({ report }) => report?.lagEntries), [0, 0, 40]);
  assertEquals(verdict.mood, "uneasy");
  golden("lagging", verdict.text);
});

Deno.test("without a leader, or with a full disk under it, no writes are taken: that is said first", () => {
  const waiting = [1, 2, 3].map((node) => answer(report(node, { leader: 0 })));
  assertEquals(picture(waiting).verdict.mood, "down");
  golden("no-leader", picture(waiting).verdict.text);
  const empty = answer(
    report(1, { leader: 0, role: "rejoining", roleReason: formatRoleReason("diskEmpty") }),
  );
  assertEquals(picture([empty]).verdict.mood, "down");
  golden("bootstrapping", picture([empty]).verdict.text);
  assertEquals(picture([]).verdict.mood, "down");
  golden("all-unreachable", picture([]).verdict.text);
  const full = [answer(leader({ writeObstacle: "noSpace" })), answer(report(2)), answer(report(3))];
  assertEquals(picture(full).verdict.mood, "down");
  golden("leader-disk-full", picture(full).verdict.text);
});

Deno.test("the verdict does not give one node's obstacle to another", () => {
  const nodes = [
    leader(),
    report(2, { writeObstacle: "displacedFiles" }),
    report(3, { writeObstacle: "noSpace" }),
  ];
  assertEquals(picture(nodes.map((node) => answer(node))).verdict.mood, "uneasy");
  golden("files-removed", picture(nodes.map((node) => answer(node))).verdict.text);
});

Deno.test("what happened is one list, with the newest first and what all nodes say once", () => {
  const event = (wallMs: number, kind: string, text: string, leaderlessMs = 0) => ({
    wallMs,
    kind,
    text,
    leaderlessMs,
  });
  const members = event(3_000, "configuration", "counts nodes 1 and 2 as voters, since entry 9");
  const { timeline } = picture([
    answer(leader(), { events: [event(2_000, "elected", "leads term 3: 2 of 3 votes", 231), members] }),
    answer(report(2), { events: [event(1_000, "stands", "stands for election in term 2"), members] }),
    answer(report(3)),
  ]);
  golden("timeline", timeline.map(({ text }) => text));
});

Deno.test("an empty store has 0 keys, and a state machine that counts nothing has no count", () => {
  const status = leader();
  const countOf = (fields: Partial<typeof status>) =>
    picture([{ ...status, ...fields }]).nodes[0]?.report?.keyCount;
  assertEquals(countOf({ keyCount: 0 }), 0);
  assertEquals(countOf({ keyCount: 0, machine: "counter" }), null);
  assertEquals(countOf({ keyCount: 7, machine: "queue" }), 7);
});

Deno.test("all is not well while the leader does not hear a follower that hears it", () => {
  const cluster = (electionTimeoutMs: number) =>
    picture([
      answer(leader({ electionTimeoutMs, followers: [follower(2), follower(3, { silentMs: 4_000 })] })),
      answer(report(2, { electionTimeoutMs })),
      answer(report(3, { electionTimeoutMs }), { ageMs: 4_000 }),
    ]);
  const [quick, slow] = [cluster(270), cluster(10_000)];
  assertEquals(quick.verdict.mood, "uneasy");
  golden("one-way-partition", quick.verdict.text);
  assertEquals(quick.nodes.map(({ report }) => report?.isOld), [false, false, true]);
  assertEquals([slow.verdict.mood, slow.deafness, slow.nodes[2]?.report?.isOld], ["well", [], false]);
});
