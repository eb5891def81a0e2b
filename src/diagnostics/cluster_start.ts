/**
 * The operator's side of `drafty bootstrap` and `drafty resume`: reads the nodes' questions, consents to
 * them, and waits for the cluster to serve. Either can be repeated, since it asks whichever nodes still wait.
 *
 * @module
 */
import { LEVEL } from "../../packraft/mod.ts";
import { FailedPreconditionError, pause, runtimePlatform, TimeoutError } from "../client/mod.ts";
import { formatDuration } from "../text/mod.ts";
import {
  ClusterPoller,
  type ClusterReports,
  MAX_WAIT_MS,
  type NodeReport,
  type Target,
} from "./explain/cluster_reports.ts";
import { ClusterView, formatMissingNode } from "./explain/cluster_view.ts";
import type { StatusOptions } from "./explain/polled_node.ts";
import {
  findOpenQuestions,
  hasCopy,
  hasData,
  hasEmptyDisk,
  type Question,
  readNumber,
} from "./explain/questions.ts";
import { explainNotReady } from "./explain/readiness.ts";
import { assessCluster } from "./overview/mod.ts";

const POLL_MS = 100;
export const START_TIMEOUT_MS = 30_000;

/** `timeoutMs` limits each wait for the nodes, but not the time that the operator takes to decide. */
export interface StartOptions extends StatusOptions {
  /** If set, the cluster exists, and must not be bootstrapped. */
  readonly expectedUid?: string | undefined;
  /** Sees each poll before anything is done about it, and may throw. */
  readonly onPoll?: (cluster: ClusterReports) => void;
}

/** What a cluster would resume from. */
export interface ResumePlan {
  /** The last entry of the most complete log. Any later write is lost. */
  readonly lastIndex: number;
  /** The Unix time of that entry in ms, or 0 if unknown. */
  readonly writtenMs: number;
  /**
   * Whether versions, revisions and fencing tokens will skip those that may have been lost. They cannot if
   * the copies are from a cluster with members before 0.3.0, or have a custom state machine.
   */
  readonly skipsVersions: boolean;
  /** Each node's data directory, with the index and time of its last entry. */
  readonly nodes: readonly {
    readonly node: number;
    readonly directory: "original" | "copy" | "resumed copy" | "empty" | "damaged";
    readonly lastIndex: number;
    readonly writtenMs: number;
  }[];
}

/** Starts a new cluster. Resolves to false, having changed nothing, if a node already has data. */
export async function bootstrapCluster(targets: readonly Target[], options: StartOptions): Promise<boolean> {
  using poller = createPoller(targets, options);
  let hasConsented = false;
  await pollUntil(poller, options, "not bootstrapped", async (view) => {
    if (hasData(view)) return true;
    if (options.expectedUid !== undefined && view.reports.length > 0) {
      throw new FailedPreconditionError(
        `not bootstrapped: no node has data, but expected_uid says that cluster ${options.expectedUid} ` +
          "exists; check the data path and the mounts on every node",
      );
    }
    const questions = findOpenQuestions(view);
    hasConsented ||= questions.length > 0;
    await consent(poller, questions);
    return false;
  });
  if (hasConsented) await pollUntil(poller, options, "bootstrapped, but not healthy", isServing);
  return hasConsented;
}

/**
 * Resumes a cluster from copied directories, unless `confirm` throws. Resolves to false, having changed
 * nothing, if the cluster has a leader.
 */
export async function resumeCluster(
  targets: readonly Target[],
  options: StartOptions,
  confirm: (plan: ResumePlan) => unknown,
): Promise<boolean> {
  using poller = createPoller(targets, options);
  const readNodes = () =>
    pollUntil(poller, options, "not resumed", (view) => !!view.leader || findOpenQuestions(view).length > 0);
  const shown = await readNodes();
  if (shown.leader !== undefined) return false;
  const questions = findOpenQuestions(shown);
  if (questions.some(({ action }) => action !== "resume")) {
    throw new FailedPreconditionError(
      "not resumed: no node has data; check the data path and the mounts on every node",
    );
  }
  await confirm(createPlan(shown, questions[0]!.index));
  // Each node checks its own question, but those that are unaffected by a change must not go ahead either.
  const current = await readNodes();
  if (current.leader !== undefined) return false;
  const isShown = ({ id }: Question) => questions.some((question) => question.id === id);
  if (!findOpenQuestions(current).every(isShown)) {
    throw new FailedPreconditionError(
      "not resumed: a node has restarted or changed its directory meanwhile; try again",
    );
  }
  await consent(poller, questions);
  await pollUntil(
    poller,
    options,
    "consent was sent, but the cluster is not healthy",
    async (view, cluster) => {
      await consent(poller, findOpenQuestions(view).filter(isShown)); // in case a request was lost
      return isServing(view, cluster);
    },
  );
  return true;
}

function createPoller(
  targets: readonly Target[],
  { expectedUid: _uid, onPoll: _onPoll, ...options }: StartOptions,
): ClusterPoller {
  return new ClusterPoller(targets, { ...options, timeoutMs: MAX_WAIT_MS });
}

async function consent(poller: ClusterPoller, questions: readonly Question[]): Promise<void> {
  await Promise.all(questions.map(({ node, id }) => poller.consent(node, id)));
}

/** Whether the cluster is healthy, apart from members that are not running. */
function isServing(view: ClusterView, cluster: ClusterReports): boolean {
  if (view.missing.length === 0) return assessCluster(cluster).status === "healthy";
  const members = view.reports.filter(({ node }) => view.isMember(node));
  return view.leader !== undefined && members.every((report) => explainNotReady(report) === undefined);
}

/** @throws {TimeoutError} that starts with `failure`, and names the nodes that are missing */
async function pollUntil(
  poller: ClusterPoller,
  { timeoutMs, platform = runtimePlatform(), onPoll }: StartOptions,
  failure: string,
  isDone: (view: ClusterView, cluster: ClusterReports) => boolean | Promise<boolean>,
): Promise<ClusterView> {
  const deadlineMs = platform.now() + timeoutMs;
  for (;; await pause(platform, POLL_MS)) {
    const cluster = await poller.pollSettled();
    onPoll?.(cluster);
    const view = new ClusterView(cluster);
    if (await isDone(view, cluster)) return view;
    if (platform.now() < deadlineMs) continue;
    throw new TimeoutError(`${failure} after ${formatDuration(timeoutMs)}: ${describeDelay(cluster)}`);
  }
}

/** Says what keeps a cluster from starting: the nodes that are missing, or else its health. */
export function describeDelay(cluster: ClusterReports): string {
  const missing = cluster.unreachable.map((one) =>
    `no status from ${one.node === undefined ? "" : `node ${one.node} at `}${formatMissingNode(one)}`
  );
  const { status, text } = assessCluster(cluster);
  if (missing.length === 0 && status === "healthy") return "confirming its health";
  return missing.join("; ") || text.replace(/^./, (letter) => letter.toLowerCase());
}

function createPlan({ reports }: ClusterView, lastIndex: number): ResumePlan {
  const nodes = reports.map((report) => ({
    node: report.node,
    directory: classifyDirectory(report),
    lastIndex: report.lastLogIndex,
    writtenMs: readNumber(report, "lastEntryMs"),
  }));
  const complete = nodes.filter((node) => node.lastIndex === lastIndex && node.directory !== "damaged");
  const skipsVersions = reports.some(({ node, machine, configuration: { levels = [] } }) =>
    complete.some((one) => one.node === node) && !machine && levels.length >= LEVEL.timestampDetails
  );
  return {
    lastIndex,
    writtenMs: Math.max(0, ...complete.map(({ writtenMs }) => writtenMs)),
    skipsVersions,
    nodes,
  };
}

function classifyDirectory(report: NodeReport): ResumePlan["nodes"][number]["directory"] {
  if (report.role !== "rejoining") return readNumber(report, "resumed") === 1 ? "resumed copy" : "original";
  return hasCopy(report) ? "copy" : hasEmptyDisk(report) ? "empty" : "damaged";
}
