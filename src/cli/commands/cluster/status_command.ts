/**
 * `drafty status` asks every node separately, because each knows only its own state.
 *
 * @module
 */
import { nameOf } from "../../../client/mod.ts";
import {
  clusterStatuses,
  MAX_WAIT_MS,
  type NodeStatus,
  OBSTACLE_WORDS,
  REJECTION_LABELS,
  remedyOf,
  silenceAt,
  SILENCES,
  statusOf,
} from "../../../diagnostics/mod.ts";
import { duration } from "../../../diagnostics/explain/phrases.ts";
import type { ActionContext } from "../client/client_context.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { jsonFrom, jsonLine } from "../../formats/json.ts";
import { isStranger, type MeantCluster, requireMeantCluster } from "./expected_cluster.ts";
import { sizeOf } from "../../formats/render.ts";
import { type Cell, table } from "../../terminal/table.ts";

const WAITS = ["healthy", "leader"];
/** The first pause between two checks while the command waits. Later pauses are a tenth of the time waited so far. */
const POLL_MS = 100;
const MAX_POLL_MS = 1_000;

export async function status(context: ActionContext): Promise<number> {
  const { io, isJson, given, timeoutMs } = context;
  if (given.flags.has("watch")) return await (await import("./status_watch.ts")).watchStatus(context);
  const wanted = given.values.get("wait");
  if (wanted !== undefined && !WAITS.includes(wanted)) {
    throw new UsageError(`--wait ${wanted} is nothing to wait for; give ${WAITS.join(" or ")}`);
  }
  const beganMs = performance.now();
  const deadlineMs = beganMs + timeoutMs;
  let statuses = await ask(context, timeoutMs);
  // During writes, the newest entries are never everywhere. So the check uses what was committed a moment ago.
  let committed = committedBy(statuses);
  const troubleNow = () =>
    (wanted === "healthy" ? troubleOf(statuses, committed) : undefined) ??
      leaderless(withoutStrangers(statuses, context.cluster));
  while (wanted !== undefined && troubleNow() !== undefined && performance.now() + POLL_MS < deadlineMs) {
    const nowMs = performance.now();
    const pauseMs = Math.min(
      Math.max(POLL_MS, (nowMs - beganMs) / 10),
      MAX_POLL_MS,
      (deadlineMs - nowMs) / 2,
    );
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    committed = committedBy(statuses);
    const leftMs = Math.max(1, deadlineMs - performance.now());
    const latest = await ask(context, leftMs);
    // The last looks are short. A node that is too far away or too busy for them is not down.
    if (leftMs >= MAX_WAIT_MS || answersIn(latest) >= answersIn(statuses)) statuses = latest;
  }
  io.out(
    isJson
      ? jsonLine(jsonFrom(statuses))
      : statusTable(statuses, io) + clusterLines(statuses, io) + levelLine(statuses),
  );
  if (statuses.every(({ role }) => role === null)) {
    const addresses = context.targets.map(({ address }) => nameOf(address)).join(", ");
    const rejections = statuses.flatMap(({ rejection }) => rejection ?? []);
    if (rejections.length > 0) {
      throw new CommandError("unreachable", `no status from ${addresses}: ${remedyOf(rejections)}`);
    }
    const silences = await Promise.all(
      context.targets.map(({ address }) => silenceAt(address, context.credentials.platform)),
    );
    throw new CommandError("unreachable", `cannot reach ${addresses}: ${remedyOf(silences)}`);
  }
  requireMeantCluster(statuses, context.cluster);
  const trouble = troubleNow();
  if (trouble === undefined) return EXIT_CODES.done;
  const after = wanted === undefined ? "" : ` after ${duration(timeoutMs)}`;
  throw new CommandError("notReady", `${trouble}${after}: drafty explain says why`);
}

async function ask({ targets, isForOne, credentials }: ActionContext, leftMs: number): Promise<NodeStatus[]> {
  const asking = { ...credentials, timeoutMs: Math.min(leftMs, MAX_WAIT_MS) };
  return isForOne
    ? await Promise.all(targets.map((target) => statusOf(target, asking)))
    : await clusterStatuses(targets, asking);
}

/** A report counts for more than a rejection. */
function answersIn(statuses: readonly NodeStatus[]): number {
  return statuses.filter(({ reachable }) => reachable).length +
    statuses.filter(({ version }) => version !== null).length;
}

// ------------------------------------------------------------------------------------------ verdicts

/** The leader of another cluster serves nobody who means this one. If only strangers answer, there is no need to wait. */
function withoutStrangers(statuses: readonly NodeStatus[], meant: MeantCluster): readonly NodeStatus[] {
  const own = statuses.filter((one) => !isStranger(one, meant));
  return own.some(({ role }) => role !== null) ? own : statuses;
}

function committedBy(statuses: readonly NodeStatus[]): number {
  return Math.max(0, ...statuses.map(({ commitIndex }) => commitIndex ?? 0));
}

function leaderless(statuses: readonly NodeStatus[]): string | undefined {
  if (statuses.some(({ leader }) => leader !== null)) return undefined;
  const running = statuses.filter(({ reachable }) => reachable);
  const isBootstrapping = running.length > 0 &&
    running.every(({ role, term }) => role === "rejoining" && term === 0);
  return isBootstrapping
    ? "no leader is known (a new cluster waits for all its members to start)"
    : "no leader is known";
}

/** Why these nodes are not well; undefined if one leads, and all others follow it and have the committed entries. */
function troubleOf(statuses: readonly NodeStatus[], committed: number): string | undefined {
  const [one, ...others] = statuses.filter(({ clusterUid }) => clusterUid !== null);
  const stranger = others.find(({ clusterUid }) => clusterUid !== one?.clusterUid);
  if (stranger !== undefined) return `nodes ${one?.node} and ${stranger.node} belong to different clusters`;
  const members = statuses.filter(({ member }) => member !== null);
  if (members.length === 0) return "no member answers";
  for (const { node, reachable, rejection, role, leader, lastApplied, writeObstacle } of members) {
    if (!reachable) return `node ${node} is down`;
    if (rejection !== null) return `no status from node ${node} (${SILENCES[rejection]})`;
    if (role !== "leader" && role !== "follower") return `node ${node} is ${role}`;
    if (leader === null) return `node ${node} knows no leader`;
    // Such a node applies what it could not store, so it does not seem to lag.
    if (writeObstacle !== null && writeObstacle !== "none") {
      return OBSTACLE_WORDS[writeObstacle].trouble(`node ${node}`);
    }
    const missing = committed - (lastApplied ?? 0);
    if (missing > 0) return `node ${node} lags by ${missing} entries`;
  }
  // In an idle cluster such a follower lacks nothing. But it would not make a majority when the next node is stopped.
  for (const { node, silentFollowers } of members) {
    const silent = members.find((other) => silentFollowers?.includes(other.node ?? 0));
    if (silent !== undefined) return `node ${node} leads, and does not hear node ${silent.node}`;
  }
  return undefined;
}

// ---------------------------------------------------------------------------------------- for people

/** The table for people. */
export function statusTable(
  statuses: readonly NodeStatus[],
  screen: Pick<CliIo, "columns" | "isColourful">,
): string {
  // People who upgrade a machine of their own need to see its version, and not only that of drafty.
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
      "room",
      "up",
      "version",
      ...hasMachine ? ["machine"] : [],
    ],
    statuses.map((status) => {
      const { node, term, commitIndex, lastApplied, keys, bytes, freeBytes, uptimeMs, version } = status;
      return [
        node ?? "?",
        roleCell(status),
        term,
        commitIndex,
        lastApplied,
        keys,
        bytes === null ? null : sizeOf(bytes),
        freeBytes === null ? null : sizeOf(freeBytes),
        uptimeMs === null ? null : duration(uptimeMs),
        version,
        ...hasMachine ? [machineCell(status)] : [],
      ];
    }),
    screen,
  );
}

/** Names the cluster, or several if the nodes belong to different ones. */
function clusterLines(
  statuses: readonly NodeStatus[],
  { columns = Infinity }: Pick<CliIo, "columns">,
): string {
  const names = statuses.flatMap(({ cluster, clusterUid }) => {
    if (cluster === null) return [];
    // In a cluster that has just begun, followers learn its uid a moment after the leader.
    const isKnownBetter = statuses.some((other) => other.cluster === cluster && other.clusterUid !== null);
    if (clusterUid === null && isKnownBetter) return [];
    const parts = [`cluster "${cluster}"`, ...(clusterUid === null ? [] : [`uid ${clusterUid}`])];
    const line = parts.join("  ");
    return [line.length > columns ? parts.join("\n") : line];
  });
  return [...new Set(names)].map((name) => name + "\n").join("");
}

/** Tells whoever upgrades that there is no way back any more. The leader's log has that first. */
function levelLine(statuses: readonly NodeStatus[]): string {
  const raised = statuses.filter(({ needsVersion }) => needsVersion !== null);
  const newest = raised.find(({ role }) => role === "leader") ?? raised[0];
  if (newest === undefined) return "";
  return `its log needs ${newest.machine ?? "drafty"} ${newest.needsVersion} or later\n`;
}

function machineCell({ machine, machineVersion }: NodeStatus): Cell {
  return machineVersion === null ? machine : `${machine} ${machineVersion}`;
}

/** The role of a node. The colour shows whether that is good. */
function roleCell({ reachable, rejection, role, member }: NodeStatus): Cell {
  if (rejection !== null) return { text: REJECTION_LABELS[rejection], meaning: "unsettled" };
  if (!reachable || role === null) return { text: "down", meaning: "bad" };
  if (role === "leader") return { text: role, meaning: "good" };
  if (member === null) return { text: `${role}, no member`, meaning: "unsettled" };
  if (role !== "follower") return { text: role, meaning: "unsettled" };
  return member === "learner" ? { text: member, meaning: "unsettled" } : role;
}
