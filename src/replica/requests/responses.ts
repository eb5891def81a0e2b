/**
 * Builds client responses, most of them errors.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  type ClientResponseOf,
  countPutBytes,
  createErrorResponse,
  errorMessage,
  MAX_NODE_ID,
  MAX_PUT_BYTES_PER_MESSAGE,
  MAX_RESULT_BYTES,
  type PutManyRequest,
  type WriteBlock,
} from "../../../packraft/mod.ts";
import { type ReadFreshness, type SessionFields, type WriteResult } from "../../state_machine/mod.ts";
import type { Configuration, NodeId, RaftView, Rejected } from "../../raft/mod.ts";
import { nodeList } from "../../text/mod.ts";

/** The suggested backoff for retryable errors. */
const RETRY_AFTER_MS = 20;

type ErrorCode = ClientResponseOf<"ErrorResponse">["code"];
type Outcome = ClientResponseOf<"ErrorResponse">["outcome"];

/** The response to a write that was committed but not executed. */
export function rejectedWrite(result: Exclude<WriteResult, { readonly kind: "done" }>): ClientResponse {
  switch (result.kind) {
    case "stale":
      return error(
        "staleSequence",
        "unknown",
        0,
        "the result for this sequence number is no longer retained; use a new client id",
      );
    case "conflict":
      return error(
        "badRequest",
        "notDone",
        0,
        `this id was already used by a different write at entry ${result.index}; use a unique id for each write`,
        "idReused",
      );
    case "early":
      return error("outOfOrder", "notDone", 0, "the write that this one must follow has not been applied");
    case "putOff":
      return error("outOfOrder", "notDone", 0, "the queue's due jobs are yet to become ready", "putOff");
  }
}

/** The response to an applied command. An oversized result fails only this request. */
export function submitResponse(index: number, result: Uint8Array): ClientResponse {
  if (result.length <= MAX_RESULT_BYTES) return { type: "SubmitResponse", index, result };
  const message =
    `the command was applied at index ${index}, but its result exceeded ${MAX_RESULT_BYTES} B and ` +
    "was discarded; return less from apply() and read large values with a query";
  return error("badRequest", "unknown", 0, message, "resultTooLarge");
}

export function hello(
  clusterId: string,
  node: NodeId,
  { clusterUid, levels }: Configuration,
): ClientResponseOf<"HelloResponse"> {
  return { type: "HelloResponse", node, clusterId, clusterUid, ...(levels && { levels }) };
}

/** Process and host information for status reports. */
export interface HostInfo {
  readonly version: string;
  readonly uptimeMs: number;
  /** Free space on the data directory's file system; 0 if unknown. */
  readonly freeBytes: number;
  /** The longest recent delay of the event loop. Absent if it is not measured. */
  readonly pauseMs?: number;
  /** Each is displayed after a prefix such as "node 1: ". */
  readonly warnings: readonly string[];
}

export const NO_HOST: HostInfo = { version: "", uptimeMs: 0, freeBytes: 0, warnings: [] };

export function membersResponse(
  clusterId: string,
  { leader, committedConfiguration }: RaftView,
): ClientResponse {
  return { type: "MembersResponse", leader, clusterId, ...committedConfiguration };
}

/** An upper bound on a read's staleness. */
export interface Age {
  readonly isAgeKnown: boolean;
  readonly ageMs: number;
}

/** The age of a linearizable read. */
export const CURRENT: Age = { isAgeKnown: true, ageMs: 0 };

/**
 * The staleness bound to report for a stale read. Rounds up, because even a write from half a millisecond ago
 * may be missing.
 */
export function staleReadAge({ ageMs }: RaftView): Age {
  return ageMs === undefined
    ? { isAgeKnown: false, ageMs: 0 }
    : { isAgeKnown: true, ageMs: Math.ceil(ageMs) };
}

export function createReadMetadata(appliedIndex: number, { isAgeKnown, ageMs }: Age): ReadFreshness {
  return { appliedIndex, isAgeKnown, ageMs };
}

/** Maps a Raft rejection to an error response. Returns undefined if the client should be redirected. */
export function rejectionResponse(
  { reason, code, detail = "", mayStillSucceed }: Rejected,
): ClientResponse | undefined {
  switch (reason) {
    case "notLeader":
    case "leadershipLost":
      return undefined;
    case "transferring":
      return error("noLeader", "notDone", RETRY_AFTER_MS, "leadership transfer in progress");
    case "badRequest":
      return error("badRequest", "notDone", 0, detail, code);
    case "busy":
      return error("busy", "notDone", RETRY_AFTER_MS * 5, detail, code);
    case "failedPrecondition":
      return error("failedPrecondition", mayStillSucceed === true ? "unknown" : "notDone", 0, detail, code);
    default:
      reason satisfies never;
  }
}

/** A redirect, or a `noLeader` error if the leader is unknown. */
export function notLeader(
  view: RaftView,
  address: { readonly host: string; readonly clientPort: number } | undefined,
): ClientResponse {
  return address === undefined
    ? bootstrapping(view) ??
      error("noLeader", "notDone", RETRY_AFTER_MS, "no known leader; an election may be in progress")
    : { type: "RedirectResponse", leader: view.leader, host: address.host, clientPort: address.clientPort };
}

/**
 * The response of an empty node that has seen no sign of an existing cluster; undefined for any other node.
 */
function bootstrapping({ roleState }: RaftView): ClientResponse | undefined {
  if (roleState.name !== "rejoining" || roleState.diskState !== "empty") return undefined;
  if (roleState.responses.values().some(({ term }) => term > 0)) return undefined;
  const message = "this node has no data, and waits for its peers or for the cluster to be bootstrapped";
  return error("noLeader", "notDone", RETRY_AFTER_MS, message, "bootstrapping");
}

export function rejoining(view: RaftView): ClientResponse {
  return bootstrapping(view) ??
    error(
      "noLeader",
      "notDone",
      RETRY_AFTER_MS,
      "this node may have lost data and is rejoining; try another node",
    );
}

export function behindBecauseOfDisk(): ClientResponse {
  const message = "this node is behind because its disk is full or hung; try another node";
  return error("noLeader", "notDone", RETRY_AFTER_MS, message, "cannotServe");
}

/** Ends a watch on an isolated node, which may be missing events. */
export function outOfSync(): ClientResponse {
  return error(
    "noLeader",
    "notDone",
    RETRY_AFTER_MS,
    "this node has lost contact with the cluster; try another node",
  );
}

/** The error for a write that is in a former leader's log and may still commit. */
export function leadershipLost(): ClientResponse {
  return error(
    "leadershipLost",
    "unknown",
    0,
    "the leader changed while the write was in flight; retry with the same id",
  );
}

/**
 * The error for a write whose `sequence` is 0, or not above its `acknowledgedUpTo` or `after`. A write cannot
 * acknowledge or follow itself or a later one.
 */
export function badSession({ sequence, acknowledgedUpTo, after }: SessionFields): ClientResponse {
  const [field, value] = acknowledgedUpTo >= sequence
    ? ["acknowledgedUpTo", acknowledgedUpTo]
    : ["after", after];
  const message = sequence === 0
    ? "sequence must be at least 1, got 0"
    : `${field} must be less than sequence ${sequence}, got ${value}`;
  return error("badRequest", "notDone", 0, message);
}

/** Returns a rejection if the member's id or host is invalid. */
export function validateMember(request: ClientRequest): ClientResponse | undefined {
  if (request.type !== "ChangeMembersRequest") return undefined;
  const bad = (message: string, reason: string) => error("badRequest", "notDone", 0, message, reason);
  const { id, host } = request;
  if (id > MAX_NODE_ID) return bad(`node id must be at most ${MAX_NODE_ID}, got ${id}`, "badId");
  // Reject whitespace and control characters, because the host is printed in logs and on terminals.
  if (!/[\p{C}\s]/u.test(host)) return undefined;
  return bad(
    "host contains whitespace or a control character; specify a host name or an IP address",
    "badHost",
  );
}

/** Returns a rejection if the puts cannot form one log entry. */
export function validatePuts(request: PutManyRequest): ClientResponse | undefined {
  const { sequence, entries: { length } } = request;
  const bad = (message: string) => error("badRequest", "notDone", 0, message);
  if (length === 0) return bad("the batch is empty; specify at least one key");
  if (sequence > Number.MAX_SAFE_INTEGER - (length - 1)) {
    return bad(`${length} puts from sequence ${sequence} would exceed 2^53-1; use a new client id`);
  }
  const bytes = countPutBytes(request);
  if (bytes <= MAX_PUT_BYTES_PER_MESSAGE) return undefined;
  return bad(
    `batch of ${bytes} B exceeds the limit of ${MAX_PUT_BYTES_PER_MESSAGE} B; send large values individually`,
  );
}

export function busy(limit: number): ClientResponse {
  return error(
    "busy",
    "notDone",
    RETRY_AFTER_MS,
    `too many pending requests (limit ${limit}); retry after ${RETRY_AFTER_MS} ms`,
  );
}

export function needsHigherLevel(
  program: string,
  neededVersion: string,
  older: readonly NodeId[],
): ClientResponse {
  const nodes = nodeList(older);
  const message =
    `not all members support this command; upgrade ${nodes} to ${program} ${neededVersion} or later`;
  return error("failedPrecondition", "notDone", 0, message, "levelTooLow");
}

/**
 * The error for a command that the leader's state machine does not recognize. The leader cannot distinguish a
 * malformed command from one added in a later version.
 */
export function unknownCommand(machine: string, command: Uint8Array): ClientResponse {
  const start = command.length === 0 ? "" : ` starting with 0x${command.subarray(0, 4).toHex()}`;
  const message = `the leader's version of "${machine}" does not recognize a command of ${command.length} B` +
    `${start}; fix the command, or upgrade all members to a version that supports it`;
  return error("badRequest", "notDone", 0, message, "unknownCommand");
}

/**
 * The error for a command that the state machine supports, but whose feature level the application has not
 * declared.
 */
export function undeclaredLevel(machine: string, level: number, knownCount: number): ClientResponse {
  const message =
    `requiredLevel() of "${machine}" returned ${level} for this command, but the leader's levels option has length ` +
    `${knownCount}; add the version to startNode({ levels }) on all members`;
  return error("badRequest", "notDone", 0, message, "unknownCommand");
}

export function levelNotCommitted(): ClientResponse {
  const message =
    `the feature level that this command needs is not committed yet; retry after ${RETRY_AFTER_MS} ms`;
  return error("busy", "notDone", RETRY_AFTER_MS, message);
}

const WRITE_BLOCK_MESSAGES = {
  noSpace: "this node's disk is full; writes are rejected until space is freed, reads are still served",
  noDescriptor:
    "this node reached the open file limit (ulimit -n); writes are rejected, reads are still served",
  fileTooLarge:
    "this node reached the file size limit (ulimit -f); writes are rejected, reads are still served",
  noPermission: "this node's data directory is not writable; writes are rejected, reads are still served",
  displacedFiles:
    "this node's data files were removed, moved or replaced; writes are rejected, reads are still served",
} as const;

/** Returns a rejection if disk writes are blocked. */
export function checkWriteBlock(writeBlock: WriteBlock): ClientResponse | undefined {
  if (writeBlock === "none") return undefined;
  const reason = writeBlock === "noSpace" ? "" : writeBlock;
  return error("noSpace", "notDone", RETRY_AFTER_MS * 10, WRITE_BLOCK_MESSAGES[writeBlock], reason);
}

/**
 * The error for a snapshot request to a node that has applied no entry. It is retryable: every leader commits
 * an entry, but a follower may learn that later than the client does.
 */
export function nothingToSnapshot(): ClientResponse {
  const message = "this node has no state to snapshot until a leader tells it what is committed";
  return error("noLeader", "notDone", RETRY_AFTER_MS, message);
}

export function snapshotFailed(reason: string): ClientResponse {
  return error("noSpace", "notDone", 0, `snapshot failed: ${reason}`);
}

/**
 * The error for a console request to a node whose console is off. It can be enabled only when the node
 * starts, by an option or in the configuration.
 */
export function noConsole(): ClientResponse {
  return error(
    "failedPrecondition",
    "notDone",
    0,
    "the console is not enabled on this node",
    "noConsole",
  );
}

export function invalidCommand(detail: string): ClientResponse {
  return error("badRequest", "notDone", 0, detail);
}

export function notLocal(): ClientResponse {
  return error(
    "failedPrecondition",
    "notDone",
    0,
    "the console only accepts local connections; log in to the node's host",
    "notLocal",
  );
}

export function shuttingDown(outcome: Outcome): ClientResponse {
  return error("shuttingDown", outcome, 0, "this node is shutting down; try another node");
}

/** Reports an exception from the state machine as a bad request. */
export function stateMachineError(problem: unknown): ClientResponse {
  return error("badRequest", "notDone", 0, errorMessage(problem));
}

export function unwatchable(machine: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `state machine "${machine}" does not support subscriptions; poll it with queries instead`,
  );
}

/**
 * The error for a put, get or similar request to a custom state machine. Only the key-value store supports
 * them.
 */
export function keysUnsupported(machine: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `this cluster runs the state machine "${machine}", which has no keys; use submit and query`,
    "noKeys",
  );
}

export function machineMismatch(own: string, wanted: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `this cluster runs the state machine "${own}", but the request is for ${JSON.stringify(wanted)}; ` +
      "check the client's server addresses",
    "otherMachine",
  );
}

/** `reason` is a machine-readable refinement of `code`. */
function error(
  code: ErrorCode,
  outcome: Outcome,
  retryAfterMs: number,
  message: string,
  reason = "",
): ClientResponse {
  return createErrorResponse(code, message, { outcome, retryAfterMs, reason });
}
