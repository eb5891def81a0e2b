/**
 * Explains nodes that belong to different clusters. Their terms and members cannot be compared, so all other sentences
 * about them would be wrong, and so would their advice.
 *
 * @module
 */
import type { NodeReport } from "./cluster_reports.ts";
import { forCount, nodeList } from "./phrases.ts";

/** Nothing if all nodes that know the uid of their cluster have the same. */
export function explainMixed(reports: readonly NodeReport[]): string[] {
  // When a cluster begins, each leader draws a uid until one is committed.
  const certain = reports.filter(({ isConfigurationCommitted }) => isConfigurationCommitted);
  const clusters = Map.groupBy(certain, ({ configuration }) => configuration.clusterUid);
  clusters.delete("");
  if (clusters.size < 2) return [];
  return [
    `the nodes that answer belong to ${clusters.size} different clusters, which refuse each other`,
    ...[...clusters].map(([uid, own]) => explainOne(uid, own)),
    "an address or a data directory is in the wrong place: correct the addresses, or stop the nodes of the cluster " +
    "that you do not mean; keep all directories, since each cluster may have writes of its own",
  ];
}

function explainOne(uid: string, reports: readonly NodeReport[]): string {
  const [leader] = reports.filter(({ role }) => role === "leader").toSorted((a, b) => b.term - a.term);
  const leading = leader === undefined ? "" : `, where node ${leader.node} leads term ${leader.term}`;
  const verb = forCount(reports.length, "belongs", "belong");
  return `${nodeList(reports.map(({ node }) => node))} ${verb} to the cluster with the uid ${uid}${leading}`;
}
