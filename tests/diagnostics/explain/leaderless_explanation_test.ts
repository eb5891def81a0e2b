import { assertEquals } from "@std/assert";
import { formatRoleReason } from "../../../src/raft/role_reasons.ts";
import { clusterAdviceOf } from "../../../src/cli/hints.ts";
import type { NodeReport } from "../../../src/diagnostics/explain/cluster_reports.ts";
import { explainCluster } from "../../../src/diagnostics/explain/explanation.ts";
import { explains } from "./explaining.ts";
import { ASKING, cluster, missingNode, report, target, UNANSWERED, voters } from "./node_reports.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/leaderless_explanation.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

explains(golden, "leader-just-killed", [
  report(2, { leaderSilentMs: 310 }),
  report(3, { leaderSilentMs: 290 }),
]);

explains(golden, "election-in-progress", [
  report(2, {
    role: "candidate",
    roleReason: formatRoleReason("preVoteWon", 2, 3),
    roleMs: 12,
    term: 4,
    leader: 0,
    votes: [{ id: 1, ...UNANSWERED }, { id: 3, answer: "granted", refusal: "none" }],
  }),
  report(3, { term: 4, leader: 0, roleMs: 11, roleReason: formatRoleReason("higherTerm", 2, 4) }),
]);

explains(golden, "rejoining-voter", [
  report(1, { leader: 0, role: "rejoining", roleReason: "its disk was damaged" }),
  report(2, { ...ASKING, roleMs: 4_000, votes: [{ id: 1, ...UNANSWERED }, { id: 3, ...UNANSWERED }] }),
]);

explains(golden, "rejected-candidates", [
  report(1, {
    ...ASKING,
    roleMs: 90,
    votes: [
      { id: 2, answer: "refused", refusal: "logBehind" },
      { id: 3, answer: "refused", refusal: "leaderAlive" },
    ],
  }),
  report(2, { ...ASKING, roleMs: 4_000, votes: [{ id: 1, ...UNANSWERED }, { id: 3, ...UNANSWERED }] }),
  report(3, { leader: 0, roleReason: formatRoleReason("started") }),
]);

explains(golden, "majority-killed", [
  report(3, { ...ASKING, roleMs: 3_900, votes: [{ id: 1, ...UNANSWERED }, { id: 2, ...UNANSWERED }] }),
]);

explains(golden, "leader-stepped-down", [
  report(1, { leader: 0, roleReason: formatRoleReason("quorumLost", 1, 3), roleMs: 80 }),
  report(2, { leaderSilentMs: 500 }),
  report(3, { leaderSilentMs: 500 }),
]);

explains(golden, "bootstrap-one-of-three", [
  report(1, {
    role: "rejoining",
    roleReason: formatRoleReason("diskEmpty"),
    term: 0,
    leader: 0,
    lastLogIndex: 0,
    roleMs: 3_000,
  }),
]);

const EMPTY = {
  role: "rejoining",
  roleReason: formatRoleReason("diskEmpty"),
  term: 0,
  leader: 0,
  lastLogIndex: 0,
} as const;

explains(golden, "bootstrap-two-of-three", [report(1, EMPTY), report(2, EMPTY)]);

const COPIED = {
  role: "rejoining",
  roleReason: formatRoleReason("diskRestored"),
  leader: 0,
} as const;

explains(golden, "restored-without-one-node", [report(1, COPIED), report(2, COPIED)]);

Deno.test("a moved cluster whose voters all answer waits for a learner that has begun, or for a removed node", () => {
  const adviceOf = (fields: Partial<NodeReport>) =>
    explainCluster(cluster([1, 2, 3].map((node) => report(node, { ...COPIED, ...fields }))));
  const withLearner = (admission: number) => {
    const members = voters(4).members.map((one) =>
      one.id < 4 ? one : { ...one, role: "learner" as const, admission }
    );
    return { configuration: { ...voters(4), members } };
  };
  golden("restored-with-unstarted-learner", adviceOf(withLearner(0)));
  golden("restored-with-started-learner", adviceOf(withLearner(77)));
  golden(
    "restored-with-uncommitted-change",
    adviceOf({ configuration: { ...voters(3), index: 58 }, isConfigurationCommitted: false }),
  );
});

explains(golden, "empty-disk-breaks-quorum", [
  report(1, { leader: 0, roleReason: formatRoleReason("quorumLost", 1, 3), roleMs: 80 }),
  report(2, EMPTY),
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
  golden("moved-node", String(sentences[2]));
});

Deno.test("explainCluster() tells nodes apart that do not answer: each reason sends to another place", () => {
  for (const silence of ["refused", "unresolvable", "silent", "slow"] as const) {
    const unreachable = [missingNode(3, silence)];
    const [, second] = explainCluster({
      ...cluster([report(1, { leader: 0 }), report(2, { leader: 0 })]),
      unreachable,
    });
    golden(`unreachable-${silence}`, String(second));
  }
});

explains(golden, "too-few-voters", [
  report(1, { role: "rejoining", roleReason: formatRoleReason("diskEmpty"), leader: 0 }),
  report(2, { role: "rejoining", roleReason: formatRoleReason("diskDamaged"), leader: 0 }),
  report(3, { leader: 0, roleReason: formatRoleReason("higherTerm", 1, 3) }),
]);

Deno.test("explainCluster() does not say that the only voter asks other voters", () => {
  const alone = report(1, {
    role: "rejoining",
    roleReason: formatRoleReason("diskEmpty"),
    leader: 0,
    configuration: voters(1),
  });
  golden("single-empty-voter", explainCluster(cluster([alone])).slice(0, 2));
});

explains(golden, "all-unreachable", []);

Deno.test("explainCluster() names no command, unless the program gives its own words", () => {
  const copies = cluster([report(1, COPIED), report(2, COPIED)]);
  golden("default-advice", explainCluster(copies).slice(-2));
  golden(
    "custom-advice",
    explainCluster(copies, ({ code }) => code === "copiesWait" ? "call us" : undefined).slice(-2),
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
    return { recover: /drafty recover.* node 1\b/.test(text), network: text.includes("network") };
  };
  const notified = { role: "rejoining", roleReason: formatRoleReason("supersededByPeer", 1) } as const;
  assertEquals(diagnose(report(3, ASKING)), { recover: true, network: false });
  assertEquals(diagnose(report(3, { leader: 0, ...notified })), { recover: true, network: false });
  assertEquals(diagnose(report(2, ASKING), report(3, ASKING)), { recover: false, network: true });
  const current = report(3, { ...ASKING, configuration: candidate.configuration });
  assertEquals(diagnose(current), { recover: false, network: true });
});
