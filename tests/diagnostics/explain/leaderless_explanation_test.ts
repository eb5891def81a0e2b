import { assertEquals } from "@std/assert";
import { clusterAdviceOf } from "../../../src/cli/hints.ts";
import type { NodeReport } from "../../../src/diagnostics/explain/cluster_reports.ts";
import { explainCluster } from "../../../src/diagnostics/explain/explanation.ts";
import { explains } from "./explaining.ts";
import { ASKING, cluster, missingNode, report, target, UNANSWERED, voters } from "./node_reports.ts";

const WAITING = "Writes and linearizable reads wait for a leader; reads with --stale are served.";

explains("the leader has just been killed, and its followers still name it", [
  report(2, { leaderSilentMs: 310 }),
  report(3, { leaderSilentMs: 290 }),
], [
  "Node 1 led term 3 when nodes 2 and 3 last heard from it, 290 ms ago, but does not answer at 127.0.0.1:9001 (nothing listens there).",
  "If node 1 is gone, there is an election when it has been silent for an election timeout.",
]);

explains("the leader was killed, and an election is under way", [
  report(2, {
    role: "candidate",
    roleReason: "2 of 3 votes likely",
    roleMs: 12,
    term: 4,
    leader: 0,
    votes: [{ id: 1, ...UNANSWERED }, { id: 3, answer: "granted", refusal: "none" }],
  }),
  report(3, { term: 4, leader: 0, roleMs: 11, roleReason: "node 2 is in term 4" }),
], [
  "Nobody leads: an election is under way.",
  "Node 1 does not answer at 127.0.0.1:9001 (nothing listens there).",
  "Node 2 stands for election in term 4, for 12 ms; it needs 2 of 3 votes, and has its own; node 3 has voted for it; node 1 has not answered it.",
  "Node 3 follows nobody in term 4, for 11 ms: node 2 is in term 4.",
  WAITING,
]);

explains("a voter that takes no part, without blaming the network", [
  report(1, { leader: 0, role: "rejoining", roleReason: "its disk was damaged" }),
  report(2, { ...ASKING, roleMs: 4_000, votes: [{ id: 1, ...UNANSWERED }, { id: 3, ...UNANSWERED }] }),
], [
  "Nobody leads: 2 of 3 voters have to vote, and only node 2 may.",
  "Node 3 does not answer at 127.0.0.1:9003 (nothing listens there).",
  "Node 2 asks who would vote for it in term 4, for 4.0 s; it needs 2 of 3 votes, and has its own; nodes 1 and 3 have not answered it.",
  "Node 1 takes no part yet, since its disk was damaged; it needs an answer of every other voter, and node 3 does not answer here.",
  WAITING,
]);

explains("candidates that are refused, and one that nobody hears", [
  report(1, {
    ...ASKING,
    roleMs: 90,
    votes: [
      { id: 2, answer: "refused", refusal: "logBehind" },
      { id: 3, answer: "refused", refusal: "leaderAlive" },
    ],
  }),
  report(2, { ...ASKING, roleMs: 4_000, votes: [{ id: 1, ...UNANSWERED }, { id: 3, ...UNANSWERED }] }),
  report(3, { leader: 0, roleReason: "it has just started" }),
], [
  "Nobody leads: an election is under way.",
  "Node 1 asks who would vote for it in term 4, for 90 ms; it needs 2 of 3 votes, and has its own; node 2 refuses, as the candidate's log lacks entries; node 3 refuses, as it hears from a leader.",
  "Node 2 asks who would vote for it in term 4, for 4.0 s; it needs 2 of 3 votes, and has its own; nodes 1 and 3 have not answered it, though they answer here: look at the network between the nodes (it looks for them at 127.0.0.1:8001 and 127.0.0.1:8003).",
  "Node 3 follows nobody in term 3, for 2 min: that is how a node begins.",
  WAITING,
]);

explains("a majority was killed", [
  report(3, { ...ASKING, roleMs: 3_900, votes: [{ id: 1, ...UNANSWERED }, { id: 2, ...UNANSWERED }] }),
], [
  "Nobody leads: 2 of 3 voters have to reach each other, and only node 3 answers.",
  "Nodes 1 and 2 do not answer at 127.0.0.1:9001 (nothing listens there) and 127.0.0.1:9002 (nothing listens there).",
  "Node 3 asks who would vote for it in term 4, for 3.9 s; it needs 2 of 3 votes, and has its own; nodes 1 and 2 have not answered it.",
  WAITING,
]);

explains("followers that name a leader which has stepped down", [
  report(1, { leader: 0, roleReason: "heard from 1 of 3 voters", roleMs: 80 }),
  report(2, { leaderSilentMs: 500 }),
  report(3, { leaderSilentMs: 500 }),
], [
  "Nobody leads: nodes 2 and 3 still name node 1, which does not lead term 3 any more (it heard from 1 of 3 voters).",
  "Node 1 follows nobody in term 3, for 80 ms: it heard from 1 of 3 voters.",
  WAITING,
]);

explains("a new cluster of which one node has begun", [
  report(1, {
    role: "rejoining",
    roleReason: "its disk is empty",
    term: 0,
    leader: 0,
    lastLogIndex: 0,
    roleMs: 3_000,
  }),
], [
  "Nobody leads: node 1 is there, has an empty disk, and begins when every voter is there: start nodes 2 and 3.",
  "Nodes 2 and 3 do not answer at 127.0.0.1:9002 (nothing listens there) and 127.0.0.1:9003 (nothing listens there).",
  WAITING,
]);

const EMPTY = {
  role: "rejoining",
  roleReason: "its disk is empty",
  term: 0,
  leader: 0,
  lastLogIndex: 0,
} as const;

explains("a new cluster of which all nodes but one have begun", [report(1, EMPTY), report(2, EMPTY)], [
  "Nobody leads: nodes 1 and 2 are there, have empty disks, and begin when every voter is there: start node 3.",
  "Node 3 does not answer at 127.0.0.1:9003 (nothing listens there).",
  WAITING,
]);

const COPIED = {
  role: "rejoining",
  roleReason: "its files were copied or put back, and may be older than what it promised",
  leader: 0,
} as const;

explains("a cluster that was moved without one of its nodes", [report(1, COPIED), report(2, COPIED)], [
  "Nobody leads: 2 of 3 voters have to vote, and none may.",
  "Node 3 does not answer at 127.0.0.1:9003 (nothing listens there).",
  "Node 1 takes no part yet, since its files were copied or put back, and may be older than what it promised; " +
  "it needs an answer of every other voter, and node 3 does not answer here.",
  "Node 2 takes no part yet, since its files were copied or put back, and may be older than what it promised; " +
  "it needs an answer of every other voter, and node 3 does not answer here.",
  'Start node 3; if it is gone for good, "drafty adopt" lets nodes 1 and 2 go on without it.',
  WAITING,
]);

Deno.test("a moved cluster whose voters all answer waits for a learner that has begun, or for a removed node", () => {
  const adviceOf = (fields: Partial<NodeReport>) =>
    explainCluster(cluster([1, 2, 3].map((node) => report(node, { ...COPIED, ...fields }))))
      .filter((sentence) => /^(Start|Nobody knows)/.test(sentence));
  const withLearner = (admission: number) => {
    const members = voters(4).members.map((one) =>
      one.id < 4 ? one : { ...one, role: "learner" as const, admission }
    );
    return { configuration: { ...voters(4), members } };
  };
  assertEquals(adviceOf(withLearner(0)), []);
  assertEquals(adviceOf(withLearner(77)), [
    "Start node 4; if it is gone for good, nodes 1, 2 and 3 can be adopted, to go on without it.",
  ]);
  assertEquals(adviceOf({ configuration: { ...voters(3), index: 58 }, isConfigurationCommitted: false }), [
    "Nobody knows that the change of members in entry 58 is committed; if it removed a node, the others wait for " +
    "that one too, and their logs name it: start it with its directory until they have a leader.",
  ]);
});

explains("a majority that an empty disk breaks", [
  report(1, { leader: 0, roleReason: "heard from 1 of 3 voters", roleMs: 80 }),
  report(2, EMPTY),
], [
  "Nobody leads: 2 of 3 voters have to vote, and only node 1 may, for the disk of node 2 is empty.",
  "Node 3 does not answer at 127.0.0.1:9003 (nothing listens there).",
  "Node 1 follows nobody in term 3, for 80 ms: it heard from 1 of 3 voters.",
  "Node 2 takes no part yet, since its disk is empty; it needs an answer of every other voter, and node 3 does not answer here.",
  WAITING,
]);

Deno.test("explainCluster() tells where nodes look for others that have moved", () => {
  const votes = [{ id: 2, ...UNANSWERED }];
  const configuration = voters(2);
  const reports = [
    report(1, { ...ASKING, roleMs: 4_000, votes, configuration }),
    report(2, { leader: 0, configuration }),
  ];
  const answeredAt = new Map([[1, target(1).address], [2, { host: "127.0.0.1", port: 9902 }]]);
  const sentences = explainCluster({ ...cluster(reports, [1, 2]), answeredAt }, clusterAdviceOf);
  assertEquals(
    sentences[2],
    "The members have node 2 at 127.0.0.1:8002:9002, and it answers here at 127.0.0.1:9902: if it has moved, start " +
      "enough nodes where the members have them (--listen), then tell the others of one move after the other " +
      "(drafty client move).",
  );
});

Deno.test("explainCluster() tells nodes apart that do not answer: each reason sends to another place", () => {
  const reasons = {
    refused: "nothing listens there",
    unresolvable: "that name is not known here",
    silent: "not even the machine answers: it is down, or cut off from here",
    slow: "it takes connections and says nothing: it is paused, or very busy",
  } as const;
  for (const silence of Object.keys(reasons) as (keyof typeof reasons)[]) {
    const unreachable = [missingNode(3, silence)];
    const [, second] = explainCluster({
      ...cluster([report(1, { leader: 0 }), report(2, { leader: 0 })]),
      unreachable,
    });
    assertEquals(second, `Node 3 does not answer at 127.0.0.1:9003 (${reasons[silence]}).`);
  }
});

explains("too few nodes that may vote", [
  report(1, { role: "rejoining", roleReason: "its disk is empty", leader: 0 }),
  report(2, { role: "rejoining", roleReason: "its disk does not hold all that it promised", leader: 0 }),
  report(3, { leader: 0, roleReason: "node 1 is in term 3" }),
], [
  "Nobody leads: 2 of 3 voters have to vote, and only node 3 may, for the disk of node 1 is empty.",
  "Node 1 takes no part yet, since its disk is empty; it asks all other voters what they remember.",
  "Node 2 takes no part yet, since its disk does not hold all that it promised; it asks all other voters what they remember.",
  "Node 3 follows nobody in term 3, for 2 min: node 1 is in term 3.",
  WAITING,
]);

Deno.test("explainCluster() does not say that the only voter asks other voters", () => {
  const alone = report(1, {
    role: "rejoining",
    roleReason: "its disk is empty",
    leader: 0,
    configuration: voters(1),
  });
  assertEquals(explainCluster(cluster([alone])).slice(0, 2), [
    "Nobody leads: the only voter that is known here may not vote, for the disk of node 1 is empty.",
    "Node 1 takes no part yet, since its disk is empty; its own files name no other voter, but there may be more: its log says whom it waits for.",
  ]);
});

explains("a cluster of which no node answers", [], [
  "No node answers at 127.0.0.1:9001 (nothing listens there), 127.0.0.1:9002 (nothing listens there) and 127.0.0.1:9003 (nothing listens there): start the nodes, or check the addresses.",
]);

Deno.test("explainCluster() names no command, unless the program gives its own words", () => {
  const copies = cluster([report(1, COPIED), report(2, COPIED)]);
  const plain = [
    "Start node 3; if it is gone for good, nodes 1 and 2 can be adopted, to go on without it.",
    "Writes and linearizable reads wait for a leader; stale reads are served.",
  ];
  assertEquals(explainCluster(copies).slice(-2), plain);
  assertEquals(
    explainCluster(copies, ({ code }) => code === "copiesWait" ? "call us" : undefined).slice(-2),
    [
      "Start node 3; if it is gone for good, call us.",
      plain[1],
    ],
  );
});

Deno.test("a superseded data directory is diagnosed with its remedy, without blaming the network", () => {
  const members = voters(3).members.map((one) => one.id === 3 ? { ...one, life: 58 } : one);
  const candidate = report(1, {
    ...ASKING,
    roleMs: 4_000,
    configuration: { ...voters(3), index: 58, members },
    votes: [{ id: 2, ...UNANSWERED }, { id: 3, ...UNANSWERED }],
  });
  const diagnose = (...others: NodeReport[]) => {
    const text = explainCluster(cluster([candidate, ...others]), clusterAdviceOf).join(" ");
    return { recover: /drafty recover.* of node 1/.test(text), network: text.includes("network") };
  };
  const notified = { role: "rejoining", roleReason: "node 1 knows that it has forgotten something" } as const;
  assertEquals(diagnose(report(3, ASKING)), { recover: true, network: false });
  assertEquals(diagnose(report(3, { leader: 0, ...notified })), { recover: true, network: false });
  assertEquals(diagnose(report(2, ASKING), report(3, ASKING)), { recover: false, network: true });
  const current = report(3, { ...ASKING, configuration: candidate.configuration });
  assertEquals(diagnose(current), { recover: false, network: true });
});
