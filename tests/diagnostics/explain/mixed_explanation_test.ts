/** What is said when the nodes that answer belong to different clusters. */
import { assertStringIncludes } from "@std/assert";
import { explainCluster } from "../../../src/diagnostics/explain/explanation.ts";
import { explains, explainsNode } from "./explaining.ts";
import { cluster, leader, member, report, voters } from "./node_reports.ts";

/** Another cluster has the address of node 3. Its higher term says nothing about the first. */
const STRANGER = report(3, {
  role: "leader",
  leader: 3,
  term: 9,
  configuration: { ...voters(1), index: 2, term: 1, clusterUid: "f".repeat(32), members: [member(3)] },
});
const SENTENCES = [
  "The nodes that answer belong to 2 different clusters, which refuse each other.",
  "Nodes 1 and 2 belong to the cluster with the uid 0123456789abcdef0123456789abcdef, where node 1 leads term 3.",
  `Node 3 belongs to the cluster with the uid ${"f".repeat(32)}, where node 3 leads term 9.`,
  "An address or a data directory is in the wrong place: correct the addresses, or stop the nodes of the cluster " +
  "that you do not mean; keep all directories, since each cluster may have writes of its own.",
];

explains("nodes of two clusters", [leader(), report(2), STRANGER], SENTENCES);
explainsNode("a node beside one of another cluster", 1, [leader(), report(2), STRANGER], SENTENCES);

Deno.test("a node that does not know the uid yet is not of another cluster", () => {
  const beginner = report(3, { configuration: { ...voters(3), clusterUid: "" } });
  assertStringIncludes(
    explainCluster(cluster([leader(), report(2), beginner]))[0] ?? "",
    "Node 1 leads term 3",
  );
});

Deno.test("a uid that a first leader has drawn and never committed is not another cluster", () => {
  const deposed = { ...STRANGER, term: 1, commitIndex: 0, isConfigurationCommitted: false };
  assertStringIncludes(
    explainCluster(cluster([leader(), report(2), deposed]))[0] ?? "",
    "Node 1 leads term 3",
  );
});
