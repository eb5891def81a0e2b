/**
 * What a node answers its clients, in packraft's terms.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  type ClientResponseOf,
  MAX_ERROR_TEXT_BYTES,
  MAX_NODE_ID,
  MAX_PUT_BYTES_AT_ONCE,
  MAX_RESULT_BYTES,
  pairBytesOf,
  type PutManyRequest,
  type WriteObstacle,
} from "../../../packraft/mod.ts";
import { messageOf, type Seen, type WriteResult } from "../../state_machine/mod.ts";
import type { Configuration, NodeId, RaftView, Refused } from "../../raft/mod.ts";
import { startOf } from "./truncate.ts";

/** How long a client should wait before it asks again, where waiting helps. */
const RETRY_AFTER_MS = 20;

type ErrorCode = ClientResponseOf<"ErrorResponse">["code"];
type Outcome = ClientResponseOf<"ErrorResponse">["outcome"];

/** The response to a write that is in the log, and was not done now. */
export function refusedWrite(result: Exclude<WriteResult, { readonly kind: "done" }>): ClientResponse {
  switch (result.kind) {
    case "stale":
      return error(
        "staleSequence",
        "unknown",
        0,
        "the result of this sequence is not kept any more; use a new client id",
      );
    case "taken":
      return error(
        "badRequest",
        "notDone",
        0,
        `this id belongs to another write, which entry ${result.index} did; give each write an id of its own`,
      );
    case "invalid":
      return error("badRequest", "notDone", 0, "the command is not one that this version understands");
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

/** Who answers, and which cluster this is. */
export function hello(
  clusterId: string,
  node: NodeId,
  { clusterUid, levels }: Configuration,
): ClientResponseOf<"HelloResponse"> {
  return { type: "HelloResponse", node, clusterId, clusterUid, ...(levels && { levels }) };
}

/** What the replica cannot know of the process and the machine that it runs in. */
export interface HostFacts {
  readonly version: string;
  readonly uptimeMs: number;
  /** The room on the disk with its data; 0 where that cannot be known. */
  readonly freeBytes: number;
  /** Problems that need attention, in words that follow "node 1: ". */
  readonly warnings: readonly string[];
}

export const NO_HOST: HostFacts = { version: "", uptimeMs: 0, freeBytes: 0, warnings: [] };

export function membersOf(clusterId: string, { leader, committedConfiguration }: RaftView): ClientResponse {
  return { type: "MembersResponse", leader, clusterId, ...committedConfiguration };
}

/** How old the result of a read may be. */
export interface Age {
  readonly isAgeKnown: boolean;
  readonly ageMs: number;
}

/** The age of a linearizable read. */
export const CURRENT: Age = { isAgeKnown: true, ageMs: 0 };

/** The age of a read that asks nobody. Rounded up: a write from half a millisecond before may be missing. */
export function ageOf({ ageMs }: RaftView): Age {
  return ageMs === undefined
    ? { isAgeKnown: false, ageMs: 0 }
    : { isAgeKnown: true, ageMs: Math.ceil(ageMs) };
}

/** What a read has seen if the state right after the entry at `appliedIndex` served it. */
export function seenAt(appliedIndex: number, { isAgeKnown, ageMs }: Age): Seen {
  return { appliedIndex, isAgeKnown, ageMs };
}

/** What became of a wish that the server refused; undefined if another node has to be asked. */
export function refusalOf(
  { reason, code, detail = "", mayYetHappen }: Refused,
): ClientResponse | undefined {
  switch (reason) {
    case "notLeader":
    case "leadershipLost":
      return undefined;
    case "handingOver":
      return error("noLeader", "notDone", RETRY_AFTER_MS, "the leadership is being handed over");
    case "badRequest":
      return error("badRequest", "notDone", 0, detail, code);
    case "busy":
      return error("busy", "notDone", RETRY_AFTER_MS * 5, detail, code);
    case "failedPrecondition":
      return error("failedPrecondition", mayYetHappen === true ? "unknown" : "notDone", 0, detail, code);
  }
}

/** Where to go instead, or that nobody is known to lead. */
export function notLeader(
  view: RaftView,
  address: { readonly host: string; readonly clientPort: number } | undefined,
): ClientResponse {
  return address === undefined
    ? bootstrapping(view) ??
      error("noLeader", "notDone", RETRY_AFTER_MS, "no leader is known here; an election may be under way")
    : { type: "RedirectResponse", leader: view.leader, host: address.host, clientPort: address.clientPort };
}

/** The response of an empty node that has seen no sign of an existing cluster; undefined for any other node. */
function bootstrapping({ part }: RaftView): ClientResponse | undefined {
  if (part.name !== "rejoining" || part.recall !== "new") return undefined;
  if (part.answers.values().some(({ term }) => term > 0)) return undefined;
  const message = "this node has no data yet; a new cluster waits for all its members to start";
  return error("noLeader", "notDone", RETRY_AFTER_MS, message, "bootstrapping");
}

/** The node does not know what it has forgotten: others do. */
export function rejoining(view: RaftView): ClientResponse {
  return bootstrapping(view) ??
    error("noLeader", "notDone", RETRY_AFTER_MS, "this node has lost a part of its past; ask another");
}

/** The node cannot say that nothing has happened. */
export function outOfTouch(): ClientResponse {
  return error(
    "noLeader",
    "notDone",
    RETRY_AFTER_MS,
    "this node is out of touch with its cluster; ask another",
  );
}

/** The write is in the log of a node that no longer leads. */
export function leadershipLost(): ClientResponse {
  return error(
    "leadershipLost",
    "unknown",
    0,
    "the leader changed while the write was under way; retry with the same id",
  );
}

/** The numbers of a write contradict each other: nobody holds the answer to a write that is yet to be answered. */
export function badSession(
  { sequence, answeredUpTo }: { readonly sequence: number; readonly answeredUpTo: number },
): ClientResponse {
  const message = sequence === 0
    ? "sequence is 0; count the writes of a client from 1"
    : `answeredUpTo is ${answeredUpTo} in the write with sequence ${sequence}; it must be below that`;
  return error("badRequest", "notDone", 0, message);
}

/** The refusal of a member to which no node would listen. */
export function refusalOfMember(request: ClientRequest): ClientResponse | undefined {
  if (request.type !== "ChangeMembersRequest") return undefined;
  const bad = (message: string, reason: string) => error("badRequest", "notDone", 0, message, reason);
  const { id, host } = request;
  if (id > MAX_NODE_ID) return bad(`${id} is not an id; give one up to ${MAX_NODE_ID}`, "badId");
  // Every node would write it into its log, and every list of members onto a terminal.
  if (!/[\p{C}\s]/u.test(host)) return undefined;
  return bad("the host holds a space or a control character; give a host name or an IP address", "badHost");
}

/** The refusal of puts that cannot go into one entry together; undefined if they can. */
export function refusalOfPuts(request: PutManyRequest): ClientResponse | undefined {
  const { sequence, pairs: { length } } = request;
  const bad = (message: string) => error("badRequest", "notDone", 0, message);
  if (length === 0) return bad("pairs is empty; give at least one");
  if (sequence > Number.MAX_SAFE_INTEGER - (length - 1)) {
    return bad(`sequence is ${sequence}, and ${length} puts would count past 2^53-1; take a new client id`);
  }
  const bytes = pairBytesOf(request);
  if (bytes <= MAX_PUT_BYTES_AT_ONCE) return undefined;
  return bad(`pairs have ${bytes} B; give at most ${MAX_PUT_BYTES_AT_ONCE}, and send longer ones singly`);
}

export function busy(limit: number): ClientResponse {
  return error(
    "busy",
    "notDone",
    RETRY_AFTER_MS,
    `${limit} requests are under way; retry after ${RETRY_AFTER_MS} ms`,
  );
}

/** Some member would not understand this command. */
export function needsHigherLevel(
  program: string,
  neededVersion: string,
  older: readonly NodeId[],
): ClientResponse {
  const whom = nodeList(older);
  const message =
    `not every member knows this command yet: start ${whom} with ${program} ${neededVersion} or later`;
  return error("failedPrecondition", "notDone", 0, message, "levelTooLow");
}

/** The leader cannot tell a command of a later version from a broken one, and cannot name that version. */
export function unknownCommand(machine: string, command: Uint8Array): ClientResponse {
  const start = command.length === 0 ? "" : ` that begins with 0x${command.subarray(0, 4).toHex()}`;
  const message =
    `the leader's version of "${machine}" does not understand a command of ${command.length} B` +
    `${start}: mend the command, or start all members with a version that has it`;
  return error("badRequest", "notDone", 0, message, "unknownCommand");
}

/** The machine knows the command, and the program has not told the node of the version that brought it. */
export function unnamedLevel(machine: string, level: number, knownCount: number): ClientResponse {
  const message =
    `levelOf() of "${machine}" gives ${level} for this command, and the leader was started with ` +
    `${knownCount} in levels: name that version in startNode({ levels }) on all members`;
  return error("badRequest", "notDone", 0, message, "unknownCommand");
}

/** The log has a higher level than the leader knows to be committed. */
export function levelIsRising(): ClientResponse {
  const message =
    `the feature level that this command needs is not committed yet; retry after ${RETRY_AFTER_MS} ms`;
  return error("busy", "notDone", RETRY_AFTER_MS, message);
}

const OBSTACLE_MESSAGES = {
  noSpace: "this node has no room to write to its disk: writes are refused until there is, reads go on",
  noDescriptor: "this node may open no more files (ulimit -n): writes are refused, reads go on",
  fileTooLarge: "the files of this node may not grow (ulimit -f): writes are refused, reads go on",
  displacedFiles: "files of this node were removed, moved or replaced: writes are refused, reads go on",
} as const;

/** The refusal of a write; undefined if nothing is in its way. */
export function cannotWrite(obstacle: WriteObstacle): ClientResponse | undefined {
  if (obstacle === "none") return undefined;
  const reason = obstacle === "noSpace" ? "" : obstacle;
  return error("noSpace", "notDone", RETRY_AFTER_MS * 10, OBSTACLE_MESSAGES[obstacle], reason);
}

/** A snapshot of no entries would stand for nothing. */
export function nothingYet(): ClientResponse {
  return error(
    "failedPrecondition",
    "notDone",
    0,
    "nothing has been written yet: there is nothing to take a snapshot of",
    "nothingWritten",
  );
}

export function snapshotFailed(reason: string): ClientResponse {
  return error("noSpace", "notDone", 0, `no snapshot was taken: ${reason}`);
}

/** Only the program that runs the node can open a console. */
export function noConsole(): ClientResponse {
  return error(
    "failedPrecondition",
    "notDone",
    0,
    "this node has no open console",
    "noConsole",
  );
}

export function notUnderstood(detail: string): ClientResponse {
  return error("badRequest", "notDone", 0, detail);
}

export function notFromHere(): ClientResponse {
  return error(
    "failedPrecondition",
    "notDone",
    0,
    "the console is for those who are on the node's own machine; log in there",
    "notFromHere",
  );
}

export function shuttingDown(outcome: Outcome): ClientResponse {
  return error("shuttingDown", outcome, 0, "this node is stopping; ask another");
}

/** The state machine has thrown: it says what is wrong with the bytes of the client. */
export function refusedByMachine(problem: unknown): ClientResponse {
  return error("badRequest", "notDone", 0, startOf(messageOf(problem), MAX_ERROR_TEXT_BYTES));
}

/** Not every machine tells what happens in it. */
export function unwatchable(machine: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `the state machine "${machine}" cannot be watched; ask it now and then`,
  );
}

/** Puts and gets are the key-value store's own. */
export function unknownToMachine(machine: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `this cluster runs the state machine "${machine}", which has no keys; use submit and query`,
    "noKeys",
  );
}

export function otherMachine(own: string, wanted: string): ClientResponse {
  return error(
    "badRequest",
    "notDone",
    0,
    `this cluster runs the state machine "${own}", and the request is for ${JSON.stringify(wanted)}; ` +
      "give the client the addresses of a cluster that runs that one",
    "otherMachine",
  );
}

/** A refusal. `reason` tells programs what exactly is wrong, where its code does not. */
function error(
  code: ErrorCode,
  outcome: Outcome,
  retryAfterMs: number,
  message: string,
  reason = "",
): ClientResponse {
  return { type: "ErrorResponse", code, outcome, retryAfterMs, message, reason };
}

/** "node 2", "nodes 2 and 3". */
export function nodeList(nodes: readonly number[]): string {
  const last = nodes.at(-1);
  if (last === undefined) return "nobody";
  const rest = nodes.slice(0, -1);
  return rest.length === 0 ? `node ${last}` : `nodes ${rest.join(", ")} and ${last}`;
}
