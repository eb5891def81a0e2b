/**
 * `drafty status` queries every node for its local state.
 *
 * @module
 */
import { formatServerAddress } from "../../../client/mod.ts";
import {
  adviseUnreachable,
  describeDisk,
  diagnoseUnreachable,
  explainWarnings,
  fetchClusterStatuses,
  fetchNodeStatus,
  MAX_WAIT_MS,
  type NodeStatus,
  REJECTION_LABELS,
  UNREACHABLE_MESSAGES,
  WRITE_BLOCK_MESSAGES,
} from "../../../observability/diagnostics/mod.ts";
import { formatDuration } from "../../../observability/diagnostics/explain/phrases.ts";
import type { ActionContext } from "../client/client_context.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonLine, toJsonValue } from "../../formats/json.ts";
import { type ExpectedCluster, isForeignNode, requireExpectedCluster } from "./expected_cluster.ts";
import { formatSize } from "../../formats/render.ts";
import { type Cell, table } from "../../terminal/table.ts";
import { EXPLAIN_HINT } from "../../hints.ts";
import { createWaitNotice, whileWaiting } from "../../wait_notice.ts";

const WAIT_CONDITIONS = ["healthy", "leader"];
/** The initial polling interval for `--wait`. It backs off to a tenth of the elapsed time. */
const POLL_MS = 100;
const MAX_POLL_MS = 1_000;

export async function status(context: ActionContext): Promise<number> {
  const { io, isJson, args, timeoutMs } = context;
  if (args.flags.has("watch")) return await (await import("./status_watch.ts")).watchStatus(context);
  const condition = args.values.get("wait");
  if (condition !== undefined && !WAIT_CONDITIONS.includes(condition)) {
    throw new UsageError(`invalid --wait ${condition}: expected ${WAIT_CONDITIONS.join(" or ")}`);
  }
  const startedMs = performance.now();
  const deadlineMs = startedMs + timeoutMs;
  let statuses: NodeStatus[] = [];
  using waiting = whileWaiting(() => {
    const hasReport = statuses.some(({ role }) => role !== null);
    createWaitNotice(io, args)(
      (hasReport ? currentProblem() : undefined) ?? "not all nodes have reported their status",
    );
  });
  statuses = await fetchStatuses(context, timeoutMs);
  // Under load, followers always trail the latest commit index, so compare with the previous poll's.
  let committed = maxCommitIndex(statuses);
  const currentProblem = () =>
    (condition === "healthy" ? findHealthProblem(statuses, committed) : undefined) ??
      findLeaderProblem(excludeForeignNodes(statuses, context.cluster));
  while (
    condition !== undefined && currentProblem() !== undefined && performance.now() + POLL_MS < deadlineMs
  ) {
    const nowMs = performance.now();
    const pauseMs = Math.min(
      Math.max(POLL_MS, (nowMs - startedMs) / 10),
      MAX_POLL_MS,
      (deadlineMs - nowMs) / 2,
    );
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    committed = maxCommitIndex(statuses);
    const remainingMs = Math.max(1, deadlineMs - performance.now());
    const latest = await fetchStatuses(context, remainingMs);
    // The last polls have short timeouts. Don't report a slow or distant node as down because of them.
    if (remainingMs >= MAX_WAIT_MS || responseScore(latest) >= responseScore(statuses)) statuses = latest;
  }
  waiting[Symbol.dispose]();
  io.out(
    isJson
      ? jsonLine(toJsonValue(statuses))
      : statusTable(statuses, io) + clusterLines(statuses, io) + quotaLine(statuses) + levelLine(statuses) +
        warningLines(statuses),
  );
  if (statuses.every(({ role }) => role === null)) {
    const addresses = context.targets.map(({ address }) => formatServerAddress(address)).join(", ");
    const rejections = statuses.flatMap(({ rejection }) => rejection ?? []);
    if (rejections.length > 0) {
      throw new CommandError("unreachable", `no status from ${addresses}: ${adviseUnreachable(rejections)}`);
    }
    const failures = await Promise.all(
      context.targets.map(({ address }) => diagnoseUnreachable(address, context.credentials.platform)),
    );
    throw new CommandError("unreachable", `cannot reach ${addresses}: ${adviseUnreachable(failures)}`);
  }
  requireExpectedCluster(statuses, context.cluster);
  const problem = currentProblem();
  if (problem === undefined) return EXIT_CODES.success;
  const after = condition === undefined ? "" : ` after ${formatDuration(timeoutMs)}`;
  throw new CommandError("notReady", `${problem}${after}; ${EXPLAIN_HINT}`);
}

async function fetchStatuses(
  { targets, isSingleNode, credentials }: ActionContext,
  remainingMs: number,
): Promise<NodeStatus[]> {
  const options = { ...credentials, timeoutMs: Math.min(remainingMs, MAX_WAIT_MS) };
  return isSingleNode
    ? await Promise.all(targets.map((target) => fetchNodeStatus(target, options)))
    : await fetchClusterStatuses(targets, options);
}

/** A status report scores higher than a rejection. */
function responseScore(statuses: readonly NodeStatus[]): number {
  return statuses.filter(({ reachable }) => reachable).length +
    statuses.filter(({ version }) => version !== null).length;
}

/**
 * Another cluster's leader must not satisfy `--wait`. If only foreign nodes respond, they are kept to fail
 * fast.
 */
function excludeForeignNodes(
  statuses: readonly NodeStatus[],
  expected: ExpectedCluster,
): readonly NodeStatus[] {
  const own = statuses.filter((item) => !isForeignNode(item, expected));
  return own.some(({ role }) => role !== null) ? own : statuses;
}

function maxCommitIndex(statuses: readonly NodeStatus[]): number {
  return Math.max(0, ...statuses.map(({ commitIndex }) => commitIndex ?? 0));
}

const BOOTSTRAPPING = "no leader is known (a new cluster waits for all its members to start)";

/** New nodes have the `rejoining` role until they know that their peers are new too. */
function isBootstrapping(statuses: readonly NodeStatus[]): boolean {
  const running = statuses.filter(({ reachable }) => reachable);
  return running.length > 0 &&
    running.every(({ role, term, clusterUid }) => role === "rejoining" && term === 0 && clusterUid === null);
}

function findLeaderProblem(statuses: readonly NodeStatus[]): string | undefined {
  if (statuses.some(({ leader }) => leader !== null)) return undefined;
  return isBootstrapping(statuses) ? BOOTSTRAPPING : "no leader is known";
}

/** Returns undefined if there is a leader and all other members follow it and have applied `committed`. */
function findHealthProblem(statuses: readonly NodeStatus[], committed: number): string | undefined {
  if (isBootstrapping(statuses)) return BOOTSTRAPPING;
  const [item, ...others] = statuses.filter(({ clusterUid }) => clusterUid !== null);
  const foreign = others.find(({ clusterUid }) => clusterUid !== item?.clusterUid);
  if (foreign !== undefined) return `nodes ${item?.node} and ${foreign.node} belong to different clusters`;
  const members = statuses.filter(({ member }) => member !== null);
  if (members.length === 0) return "no member is responding";
  for (const { node, reachable, rejection, role, leader, lastApplied, writeBlock, slowDisk } of members) {
    if (!reachable) return `node ${node} is down`;
    if (rejection !== null) return `no status from node ${node} (${UNREACHABLE_MESSAGES[rejection]})`;
    if (role !== "leader" && role !== "follower") return `node ${node} is ${role}`;
    if (leader === null) return `node ${node} has no known leader`;
    // A node that cannot write still applies entries, so the lag check would miss it.
    if (writeBlock !== null && writeBlock !== "none") {
      return WRITE_BLOCK_MESSAGES[writeBlock].describe(`node ${node}`);
    }
    if (slowDisk?.isHung) return `the disk of node ${node} is not responding`;
    const missing = committed - (lastApplied ?? 0);
    if (missing > 0) return `node ${node} lags by ${missing} entries`;
  }
  // In an idle cluster a disconnected follower has no lag, but stopping another node could lose the quorum.
  for (const { node, unresponsiveFollowers } of members) {
    const disconnected = members.find((other) => unresponsiveFollowers?.includes(other.node ?? 0));
    if (disconnected !== undefined) {
      return `the leader, node ${node}, has lost contact with node ${disconnected.node}`;
    }
  }
  return undefined;
}

export function statusTable(
  statuses: readonly NodeStatus[],
  screen: Pick<CliIo, "columns" | "useColour">,
): string {
  // Upgrading a custom state machine requires seeing its version as well as drafty's.
  const hasMachine = statuses.some(({ machine }) => machine !== null);
  return table(
    [
      "node",
      "role",
      "term",
      "commit",
      "applied",
      "keys",
      "data",
      "free",
      "uptime",
      "version",
      ...hasMachine ? ["machine"] : [],
    ],
    statuses.map((status) => {
      const { node, term, commitIndex, lastApplied, keys, bytes, freeBytes, uptimeMs, version } = status;
      return [
        node ?? "?",
        roleCell(status, isBootstrapping(statuses)),
        term,
        commitIndex,
        lastApplied,
        keys,
        bytes === null ? null : formatSize(bytes),
        freeBytes === null ? null : formatSize(freeBytes),
        uptimeMs === null ? null : formatDuration(uptimeMs),
        version,
        ...hasMachine ? [machineCell(status)] : [],
      ];
    }),
    screen,
  );
}

/** One line per distinct cluster. */
function clusterLines(
  statuses: readonly NodeStatus[],
  { columns = Infinity }: Pick<CliIo, "columns">,
): string {
  const names = statuses.flatMap(({ cluster, clusterUid }) => {
    if (cluster === null) return [];
    // After bootstrap, followers learn the cluster's uid slightly later than the leader.
    const isUidKnown = statuses.some((other) => other.cluster === cluster && other.clusterUid !== null);
    if (clusterUid === null && isUidKnown) return [];
    const parts = [`cluster "${cluster}"`, ...(clusterUid === null ? [] : [`uid ${clusterUid}`])];
    const line = parts.join("  ");
    return [line.length > columns ? parts.join("\n") : line];
  });
  return [...new Set(names)].map((name) => name + "\n").join("");
}

/**
 * Shows that a downgrade is no longer possible. Prefers the leader, whose log has the new feature level
 * first.
 */
function levelLine(statuses: readonly NodeStatus[]): string {
  const raised = statuses.filter(({ needsVersion }) => needsVersion !== null);
  const newest = raised.find(({ role }) => role === "leader") ?? raised[0];
  if (newest === undefined) return "";
  return `the log requires ${newest.machine ?? "drafty"} ${newest.needsVersion} or later\n`;
}

function quotaLine(statuses: readonly NodeStatus[]): string {
  const [newest] = statuses.toSorted((a, b) => (b.lastApplied ?? 0) - (a.lastApplied ?? 0));
  if (newest?.quotaBytes === undefined) return "";
  const { usedBytes = 0, quotaBytes } = newest;
  const percent = Math.floor(100 * usedBytes / quotaBytes);
  return `storage quota: ${formatSize(usedBytes)} of ${formatSize(quotaBytes)} used (${percent}%)\n`;
}

function warningLines(statuses: readonly NodeStatus[]): string {
  const reports = statuses.map(({ node, warnings = [] }) => ({ node: node ?? 0, warnings }));
  const disks = statuses.flatMap(({ node, slowDisk }) => slowDisk ? describeDisk(node ?? 0, slowDisk) : []);
  return [...disks, ...explainWarnings(reports)].map((warning) => `warning: ${warning}\n`).join("");
}

function machineCell({ machine, machineVersion }: NodeStatus): Cell {
  return machineVersion === null ? machine : `${machine} ${machineVersion}`;
}

function roleCell({ reachable, rejection, role, member }: NodeStatus, isNewCluster: boolean): Cell {
  if (rejection !== null) return { text: REJECTION_LABELS[rejection], style: "warning" };
  if (!reachable || role === null) return { text: "down", style: "bad" };
  if (isNewCluster) return { text: "waiting for peers", style: "warning" };
  if (role === "leader") return { text: role, style: "good" };
  if (member === null) return { text: `${role}, not a member`, style: "warning" };
  if (role !== "follower") return { text: role, style: "warning" };
  return member === "learner" ? { text: member, style: "warning" } : role;
}
