import { assertEquals } from "@std/assert";
import { clusterAdvice } from "../../../src/cli/hints.ts";
import type { NodeReport } from "../../../src/diagnostics/explain/cluster_reports.ts";
import { explainCluster } from "../../../src/diagnostics/explain/explanation.ts";
import { testExplainCluster } from "./golden_explanations.ts";
import {
  cluster,
  missingNode,
  NO_VOTE,
  PRE_CANDIDATE,
  reasonFields,
  report,
  target,
  voters,
} from "../../support/observability/node_reports.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/leaderless_explanation.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testExplainCluster(golden, "leader-just-killed", [
  report(2, { sinceLeaderContactMs: 310 }),
  report(3, { sinceLeaderContactMs: 290 }),
]);

testExplainCluster(golden, "election-in-progress", [
  report(2, {
    role: "candidate",
    ...reasonFields("preVoteWon", 2, 3),
    roleMs: 12,
    term: 4,
    leader: 0,
    votes: [{ id: 1, ...NO_VOTE }, { id: 3, result: "granted", rejection: "none" }],
  }),
  report(3, { term: 4, leader: 0, roleMs: 11, ...reasonFields("higherTerm", 2, 4) }),
]);

testExplainCluster(golden, "rejoining-voter", [
  report(1, { leader: 0, role: "rejoining", ...reasonFields("diskDamaged") }),
  report(2, { ...PRE_CANDIDATE, roleMs: 4_000, votes: [{ id: 1, ...NO_VOTE }, { id: 3, ...NO_VOTE }] }),
]);

testExplainCluster(golden, "rejected-candidates", [
  report(1, {
    ...PRE_CANDIDATE,
    roleMs: 90,
    votes: [
      { id: 2, result: "rejected", rejection: "logBehind" },
      { id: 3, result: "rejected", rejection: "leaderAlive" },
    ],
  }),
  report(2, { ...PRE_CANDIDATE, roleMs: 4_000, votes: [{ id: 1, ...NO_VOTE }, { id: 3, ...NO_VOTE }] }),
  report(3, { leader: 0, ...reasonFields("started") }),
]);

testExplainCluster(golden, "majority-killed", [
  report(3, { ...PRE_CANDIDATE, roleMs: 3_900, votes: [{ id: 1, ...NO_VOTE }, { id: 2, ...NO_VOTE }] }),
]);

testExplainCluster(golden, "leader-stepped-down", [
  report(1, { leader: 0, ...reasonFields("quorumLost", 1, 3), roleMs: 80 }),
  report(2, { sinceLeaderContactMs: 500 }),
  report(3, { sinceLeaderContactMs: 500 }),
]);

testExplainCluster(golden, "bootstrap-one-of-three", [
  report(1, {
    role: "rejoining",
    ...reasonFields("diskEmpty"),
    term: 0,
    leader: 0,
    lastLogIndex: 0,
    roleMs: 3_000,
  }),
]);

const EMPTY = {
  role: "rejoining",
  ...reasonFields("diskEmpty"),
  term: 0,
  leader: 0,
  lastLogIndex: 0,
} as const;

testExplainCluster(golden, "bootstrap-two-of-three", [report(1, EMPTY), report(2, EMPTY)]);

const RESTORED = {
  role: "rejoining",
  ...reasonFields("diskRestored"),
  leader: 0,
} as const;

testExplainCluster(golden, "restored-without-one-node", [report(1, RESTORED), report(2, RESTORED)]);

Deno.test("a restored cluster with all voters reachable waits for a started learner or a removed node", () => {
  const explain = (fields: Partial<NodeReport>) =>
    explainCluster(cluster([1, 2, 3].map((node) => report(node, { ...RESTORED, ...fields }))));
  const withLearner = (admission: number) => {
    const members = voters(4).members.map((one) =>
      one.id < 4 ? one : { ...one, role: "learner" as const, admission }
    );
    return { configuration: { ...voters(4), members } };
  };
  golden("restored-with-unstarted-learner", explain(withLearner(0)));
  golden("restored-with-started-learner", explain(withLearner(77)));
  golden(
    "restored-with-uncommitted-change",
    explain({ configuration: { ...voters(3), index: 58 }, isConfigurationCommitted: false }),
  );
});

testExplainCluster(golden, "empty-disk-breaks-quorum", [
  report(1, { leader: 0, ...reasonFields("quorumLost", 1, 3), roleMs: 80 }),
  report(2, EMPTY),
]);

Deno.test("explainCluster() reports the stale address of a node that has moved", () => {
  const votes = [{ id: 2, ...NO_VOTE }];
  const configuration = voters(2);
  const reports = [
    report(1, { ...PRE_CANDIDATE, roleMs: 4_000, votes, configuration }),
    report(2, { leader: 0, configuration }),
  ];
  const respondedAt = new Map([[1, target(1).address], [2, { host: "127.0.0.1", port: 9902 }]]);
  const lines = explainCluster({ ...cluster(reports, [1, 2]), respondedAt }, clusterAdvice);
  golden("moved-node", String(lines[2]));
});

Deno.test("explainCluster() gives a distinct diagnosis for each cause of unreachability", () => {
  for (const cause of ["refused", "unresolvable", "timeout", "slow"] as const) {
    const unreachable = [missingNode(3, cause)];
    const [, second] = explainCluster({
      ...cluster([report(1, { leader: 0 }), report(2, { leader: 0 })]),
      unreachable,
    });
    golden(`unreachable-${cause}`, String(second));
  }
});

testExplainCluster(golden, "too-few-voters", [
  report(1, { role: "rejoining", ...reasonFields("diskEmpty"), leader: 0 }),
  report(2, { role: "rejoining", ...reasonFields("diskDamaged"), leader: 0 }),
  report(3, { leader: 0, ...reasonFields("higherTerm", 1, 3) }),
]);

testExplainCluster(golden, "founder-without-uid", [
  report(2, { ...PRE_CANDIDATE, roleMs: 3_900, votes: [{ id: 1, ...NO_VOTE }, { id: 3, ...NO_VOTE }] }),
  report(3, { role: "rejoining", ...reasonFields("uidNotInLog"), leader: 0, lastLogIndex: 0 }),
]);

Deno.test("explainCluster() does not mention other voters in a single-voter cluster", () => {
  const alone = report(1, {
    role: "rejoining",
    ...reasonFields("diskEmpty"),
    leader: 0,
    configuration: voters(1),
  });
  golden("single-empty-voter", explainCluster(cluster([alone])).slice(0, 2));
});

testExplainCluster(golden, "all-unreachable", []);

Deno.test("explainCluster() suggests commands only through the advice callback", () => {
  const copies = cluster([report(1, RESTORED), report(2, RESTORED)]);
  golden("default-advice", explainCluster(copies).slice(-2));
  golden(
    "custom-advice",
    explainCluster(copies, ({ code }) => code === "restoredNodesWaiting" ? "call us" : undefined).slice(-2),
  );
});

Deno.test("a superseded data directory is diagnosed with its remedy, without blaming the network", () => {
  const members = voters(3).members.map((one) => one.id === 3 ? { ...one, incarnation: 58 } : one);
  const candidate = report(1, {
    ...PRE_CANDIDATE,
    roleMs: 4_000,
    configuration: { ...voters(3), index: 58, members },
    votes: [{ id: 2, ...NO_VOTE }, { id: 3, ...NO_VOTE }],
  });
  const diagnose = (...others: NodeReport[]) => {
    const text = explainCluster(cluster([candidate, ...others]), clusterAdvice).join(" ");
    return { recover: /drafty recover.* node 1\b/.test(text), network: text.includes("network") };
  };
  const notified = { role: "rejoining", ...reasonFields("supersededByPeer", 1) } as const;
  assertEquals(diagnose(report(3, PRE_CANDIDATE)), { recover: true, network: false });
  assertEquals(diagnose(report(3, { leader: 0, ...notified })), { recover: true, network: false });
  assertEquals(diagnose(report(2, PRE_CANDIDATE), report(3, PRE_CANDIDATE)), {
    recover: false,
    network: true,
  });
  const current = report(3, { ...PRE_CANDIDATE, configuration: candidate.configuration });
  assertEquals(diagnose(current), { recover: false, network: true });
});
