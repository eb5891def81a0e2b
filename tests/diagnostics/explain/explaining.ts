/**
 * Tests of what is said when nodes report this and that.
 */
import { clusterAdviceOf } from "../../../src/cli/hints.ts";
import type { NodeReport } from "../../../src/diagnostics/explain/cluster_reports.ts";
import { explainCluster, explainNode } from "../../../src/diagnostics/explain/explanation.ts";
import type { AssertGolden } from "../../../tools/golden.ts";
import { cluster } from "./node_reports.ts";

export function explains(golden: AssertGolden, name: string, reports: readonly NodeReport[]): void {
  Deno.test(`explainCluster(): ${name}`, () =>
    golden(name, explainCluster(cluster(reports), clusterAdviceOf)));
}

export function explainsNode(
  golden: AssertGolden,
  name: string,
  node: number,
  reports: readonly NodeReport[],
): void {
  Deno.test(`explainNode(): ${name}`, () =>
    golden(name, explainNode(cluster(reports), node, clusterAdviceOf)));
}
