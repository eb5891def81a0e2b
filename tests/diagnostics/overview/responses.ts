/**
 * All that a node says of itself, made of its report, as a test wants it.
 *
 * @module
 */
import type { SightResponse } from "../../../src/client/mod.ts";
import type { NodeReport } from "../../../src/diagnostics/explain/cluster_reports.ts";
import type { NodeAnswer } from "../../../src/diagnostics/overview/polled_node.ts";
import { type Asked, type Moment, pictureOf } from "../../../src/diagnostics/overview/overview_builder.ts";
import type { Picture } from "../../../src/diagnostics/overview/overview.ts";
import { answerOf, target } from "../explain/node_reports.ts";

export function answer(report: NodeReport, sight: Partial<SightResponse> = {}): NodeAnswer {
  const host = answerOf({ type: "StatusRequest" }, report);
  if (host.type !== "StatusResponse") throw new Error("unreachable");
  return {
    report,
    host,
    sight: {
      type: "SightResponse",
      node: report.node,
      snapshotIndex: 40,
      firstLogIndex: 31,
      appliedIndex: report.lastApplied,
      isAgeKnown: true,
      ageMs: 30,
      traffic: [],
      paces: [],
      events: [],
      ...sight,
    },
  };
}

/** What is to be seen when nodes 1 to 3 were asked, and these answered. */
export function picture(answers: readonly NodeAnswer[], moment: Partial<Moment> = {}): Picture {
  const asked = [1, 2, 3].map((node): Asked => ({
    target: target(node),
    answer: answers.find(({ report }) => report.node === node),
    silence: "refused",
  }));
  return pictureOf(asked, { atMs: 0, wallMs: 0, configured: [1, 2, 3], earlier: [], ...moment });
}
