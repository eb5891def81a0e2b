/**
 * What the nodes ask an operator before they start a cluster from empty or copied data directories
 * (`src/raft/rejoin/consent.ts`).
 *
 * @module
 */
import { findStatusNumber, QUESTIONS, STATUS_NUMBER_IDS } from "../../../packraft/mod.ts";
import { hasRoleReason } from "../../raft/role_reasons.ts";
import type { NodeReport } from "./cluster_reports.ts";
import type { ClusterView } from "./cluster_view.ts";

/** A step for which a node waits for consent. */
export interface Question {
  readonly node: number;
  readonly action: "bootstrap" | "resume";
  readonly id: number;
  /** The index at which the cluster's log would end. */
  readonly index: number;
}

/** Returns one of the report's numbers, or 0 if the node is too old to send it. */
export function readNumber(report: NodeReport, name: keyof typeof STATUS_NUMBER_IDS): number {
  return findStatusNumber(report, STATUS_NUMBER_IDS[name]) ?? 0;
}

export function findQuestion(report: NodeReport): Question | undefined {
  const action = QUESTIONS[readNumber(report, "question")];
  const { node } = report;
  return action &&
    { node, action, id: readNumber(report, "questionId"), index: readNumber(report, "questionIndex") };
}

/**
 * Returns the nodes' questions, once they are worth answering: every voter has reported, and none is still
 * checking with its peers. For a bootstrap, a quorum that was started as a new cluster is enough.
 */
export function findOpenQuestions(view: ClusterView): Question[] {
  const questions = view.reports.flatMap((report) => findQuestion(report) ?? []);
  const [first] = questions;
  if (first === undefined || view.leader !== undefined) return [];
  const isResume = first.action === "resume";
  const settled = view.reports.filter((report) =>
    view.isVoter(report.node) &&
    (findQuestion(report) !== undefined || (isResume ? !hasCopy(report) : report.role !== "rejoining"))
  );
  const forced = settled.filter((report) => !isResume && readNumber(report, "newCluster") === 1);
  if (settled.length < view.voters.length && forced.length < view.quorum) return [];
  if (!isResume && hasData(view)) return [];
  return questions.every(({ index }) => index === first.index) ? questions : [];
}

/** Whether any node has a log entry. One that has merely bootstrapped has none. */
export function hasData({ reports }: ClusterView): boolean {
  return reports.some(({ lastLogIndex }) => lastLogIndex > 0);
}

export function hasEmptyDisk(report: NodeReport): boolean {
  return report.role === "rejoining" && hasRoleReason(report, "diskEmpty");
}

/** Whether the node runs on a copied directory that is not trusted yet. */
export function hasCopy(report: NodeReport): boolean {
  return report.role === "rejoining" && hasRoleReason(report, "diskRestored", "restoreOutdated");
}
