/** What is said when the nodes that answer belong to different clusters. */
import { explainCluster } from "../../../src/diagnostics/explain/explanation.ts";
import { explains, explainsNode } from "./explaining.ts";
import { cluster, leader, member, report, voters } from "./node_reports.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/mixed_explanation.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** Another cluster has the address of node 3. Its higher term says nothing about the first. */
const STRANGER = report(3, {
  role: "leader",
  leader: 3,
  term: 9,
  configuration: { ...voters(1), index: 2, term: 1, clusterUid: "f".repeat(32), members: [member(3)] },
});

explains(golden, "two-clusters", [leader(), report(2), STRANGER]);
explainsNode(golden, "two-clusters", 1, [leader(), report(2), STRANGER]);

Deno.test("a node that does not know the uid yet is not of another cluster", () => {
  const beginner = report(3, { configuration: { ...voters(3), clusterUid: "" } });
  golden("one-cluster", explainCluster(cluster([leader(), report(2), beginner]))[0] ?? "");
});

Deno.test("a uid that a first leader has drawn and never committed is not another cluster", () => {
  const deposed = { ...STRANGER, term: 1, commitIndex: 0, isConfigurationCommitted: false };
  golden("one-cluster", explainCluster(cluster([leader(), report(2), deposed]))[0] ?? "");
});
