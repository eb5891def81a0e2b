/**
 * Formats messages and events for logs, consoles and simulator reports. `sim/report` matches on this
 * text.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  KEY_VALUE_NAME,
  type MachineField,
  type PeerMessage,
} from "../../../packraft/mod.ts";
import { formatHost, formatMemberAddress } from "../../config/addresses/mod.ts";
import { findCommandType, findQueryType } from "../../kv/mod.ts";
import { type DiskState, lastIndexOf } from "../../raft/mod.ts";
import { formatClockJump, type ReplicaEvent } from "../../replica/mod.ts";
import { formatSize, nodeList } from "../../text/mod.ts";

const MAX_SHOWN_BYTES = 40;

/** Describes a Raft message in one line. Omits the sender and receiver, which the caller prefixes. */
export function formatPeerMessage(message: PeerMessage): string {
  const { term } = message;
  switch (message.type) {
    case "PreVoteRequest":
      return `pre-vote request for term ${term} (${formatLogEnd(message)})`;
    case "PreVoteResponse":
      return message.voteGranted
        ? `pre-vote granted for term ${message.requestTerm}`
        : `pre-vote rejected for term ${message.requestTerm}: ${
          VOTE_REJECTIONS[message.rejection]
        } (current term ${term})`;
    case "RequestVoteRequest":
      return `vote request for term ${term} (${formatLogEnd(message)})`;
    case "RequestVoteResponse":
      return message.voteGranted
        ? `vote granted for term ${message.requestTerm}`
        : `vote rejected for term ${message.requestTerm}: ${
          VOTE_REJECTIONS[message.rejection]
        } (current term ${term})`;
    case "AppendEntriesRequest": {
      const { entries, prevLogIndex, prevLogTerm, leaderCommit } = message;
      const last = entries.at(-1);
      const what = last === undefined
        ? "heartbeat"
        : lastIndexOf(last) === prevLogIndex + 1
        ? `append entry ${last.index}`
        : `append entries ${prevLogIndex + 1} to ${lastIndexOf(last)}`;
      return `${what} in term ${term}, after entry ${prevLogIndex} of term ${prevLogTerm}; ` +
        `commit index ${leaderCommit}${message.readRound > 0 ? `; read round ${message.readRound}` : ""}`;
    }
    case "AppendEntriesResponse":
      if (message.success) {
        return `append accepted in term ${message.requestTerm}: log matches up to entry ${message.matchIndex}`;
      }
      if (message.term > message.requestTerm) {
        return `append rejected: stale term ${message.requestTerm} (current term ${term})`;
      }
      return message.conflictTerm > 0
        ? `append rejected: entry ${message.prevLogIndex} has term ${message.conflictTerm}, ` +
          `which starts at entry ${message.conflictIndex}`
        : `append rejected: missing entry ${message.prevLogIndex} (next index ${message.conflictIndex})`;
    case "InstallSnapshotRequest": {
      const { lastIncludedIndex, lastIncludedTerm, offset, data, totalBytes } = message;
      return `install snapshot up to entry ${lastIncludedIndex} of term ${lastIncludedTerm}, in term ${term}: ` +
        `bytes ${offset} to ${offset + data.length} of ${totalBytes}`;
    }
    case "InstallSnapshotResponse":
      if (message.installed) return `snapshot up to entry ${message.lastIncludedIndex} installed`;
      if (message.term > message.requestTerm) {
        return `snapshot rejected: stale term ${message.requestTerm} (current term ${term})`;
      }
      return `snapshot up to entry ${message.lastIncludedIndex}: ${message.nextOffset} B received`;
    case "TimeoutNowRequest":
      return `start an election now (leadership transfer in term ${term})`;
    case "LeadershipRequest":
      return `leadership transfer request in term ${term}`;
    case "ReadIndexRequest":
      return `read index request (round ${message.round})`;
    case "ReadIndexResponse":
      return message.confirmed
        ? `read index is ${message.readIndex} (round ${message.round})`
        : `read index not confirmed (round ${message.round})`;
    case "RejoinRequest":
      return `rejoin request (round ${message.round})`;
    case "RejoinResponse":
      if (message.isAdmitted) {
        return `rejoin accepted in term ${term} as incarnation ${message.incarnation} (round ${message.round})`;
      }
      if (message.isDuplicate) return `rejoin rejected: duplicate node id (round ${message.round})`;
      return message.diskState === "intact"
        ? `rejoin response: current term ${term} (round ${message.round})`
        : `rejoin response: ${DISK_STATES[message.diskState]} (round ${message.round})`;
    case "IncarnationNotice":
      return message.hasLostEntries
        ? "rejoin required: acknowledged entries are missing"
        : `rejoin required: superseded by incarnation ${message.incarnation}`;
  }
}

export function formatClientRequest(request: ClientRequest): string {
  switch (request.type) {
    case "MembersRequest":
      return "list members";
    case "ChangeMembersRequest": {
      const { change, id } = request;
      return change === "deregister"
        ? `deregister node ${id}`
        : `${change} node ${id} at ${formatMemberAddress(request)}`;
    }
    case "TransferRequest":
      return request.to === 0 ? "transfer leadership" : `transfer leadership to node ${request.to}`;
    case "ConsentRequest":
      return `consent to question ${request.questionId}`;
    case "ForwardRequest":
      return `forward the connection to node ${request.node}`;
    case "HelloRequest": {
      const name = request.clusterId === "" ? [] : [`"${request.clusterId}"`];
      const identity = request.clusterUid === "" ? name : [...name, `with uid ${request.clusterUid}`];
      return identity.length === 0 ? "hello" : `hello, expecting cluster ${identity.join(" ")}`;
    }
    case "ConsoleRequest":
      return request.line === "" ? "poll console" : `console command: ${request.line}`;
    case "SubmitRequest":
      return `submit ${previewCommand(request)} (sequence ${request.sequence})`;
    case "QueryRequest":
      return `query ${previewQuery(request)}${READ_MODE_SUFFIXES[request.mode]}`;
    case "SubscribeRequest":
      return `subscribe to ${previewQuery(request)}`;
    case "UnsubscribeRequest":
      return `cancel subscription ${request.subscription}`;
    case "PingRequest":
      return "ping";
    case "SnapshotRequest":
      return "take a snapshot";
    case "StatusRequest":
      return "status";
    case "GetRequest":
      return `get ${previewBytes(request.key)}${READ_MODE_SUFFIXES[request.mode]}`;
    case "BackupRequest":
      return `backup${READ_MODE_SUFFIXES[request.mode]}`;
    case "PutRequest":
      return `put ${previewBytes(request.key)} = ${
        previewBytes(request.value)
      } (sequence ${request.sequence})`;
    case "PutManyRequest": {
      const entries = request.entries.map(({ key, value }) =>
        `${previewBytes(key)} = ${previewBytes(value)}`
      );
      return `put ${abbreviateList(entries)} (from sequence ${request.sequence})`;
    }
    case "DeleteRequest":
      return `delete ${previewBytes(request.key)} (sequence ${request.sequence})`;
  }
}

/**
 * Returns a short label for a query: its name if it is a query of the key-value store, and otherwise a
 * preview of its bytes. The store's queries are binary, so their names say more than their bytes.
 */
export function previewQuery({ machine, query }: MachineField & { readonly query: Uint8Array }): string {
  const type = machine === KEY_VALUE_NAME ? findQueryType(query) : undefined;
  return type === undefined ? previewBytes(query) : `"${type.name}"`;
}

export function previewCommand(
  { machine, command }: MachineField & { readonly command: Uint8Array },
): string {
  const type = machine === KEY_VALUE_NAME ? findCommandType(command) : undefined;
  return type === undefined ? previewBytes(command) : `"${type.name}"`;
}

function abbreviateList(items: readonly string[]): string {
  const first = items.slice(0, 3);
  return first.join(", ") + (items.length > first.length ? ` and ${items.length - first.length} more` : "");
}

export function formatClientResponse(response: ClientResponse): string {
  switch (response.type) {
    case "HelloResponse":
      return `hello from node ${response.node} of cluster "${response.clusterId}"`;
    case "PingResponse":
      return `pong from node ${response.node}, ${response.role}; ${formatLeader(response.leader)}`;
    case "StatusResponse":
      return `node ${response.node}, ${response.role} in term ${response.term}; last index ${response.lastLogIndex}, ` +
        `committed ${response.commitIndex}, applied ${response.lastApplied}; ${
          formatLeader(response.leader)
        }`;
    case "GetResponse":
      return response.found ? `the value is ${previewBytes(response.value)}` : "no such key";
    case "PutResponse":
      return `written at entry ${response.index}`;
    case "PutManyResponse":
      return `written at entries ${
        abbreviateList(response.indexes.map((index) => index === 0 ? "(none)" : `${index}`))
      }`;
    case "DeleteResponse":
      return response.found ? `deleted at entry ${response.index}` : "no such key to delete";
    case "MembersResponse":
      return `members as of entry ${response.index}: ${nodeList(response.members.map(({ id }) => id))}`;
    case "TransferResponse":
      return `leadership transferred to node ${response.leader}`;
    case "ConsentResponse":
      return response.isAccepted ? "consent accepted" : "no such question";
    case "ConsoleResponse":
      return `${response.text.split("\n").length - 1} lines of console output`;
    case "SubmitResponse":
    case "ClaimResponse":
      return `applied at entry ${response.index}: ${previewBytes(response.result)}`;
    case "QueryResponse": {
      // Show the size of the results, not their count. A count would be read as a number of keys, but one
      // result can hold many.
      const sizeBytes = response.results.reduce((sum, { length }) => sum + length, 0);
      return `${formatSize(sizeBytes)} of results${response.more ? ", more to come" : ""}`;
    }
    case "SubscribeResponse":
      return `${response.events.length} events${response.done ? ", end of stream" : ""}`;
    case "KeepAliveResponse":
      return "keepalive";
    case "UnsubscribeResponse":
      return "unsubscribed";
    case "SnapshotResponse":
      return `snapshot saved up to entry ${response.index}, ${formatSize(response.totalBytes)}`;
    case "RedirectResponse": {
      const { leader, host, clientPort } = response;
      return `redirect to the leader, node ${leader} at ${formatHost(host)}:${clientPort}`;
    }
    case "ErrorResponse":
      return `${response.code}: ${response.message}`;
  }
}

const CONFIGURATION_REASONS = {
  appended: "",
  truncated: " (a newer configuration was truncated)",
  reported: " (reported by peers)",
  snapshot: " (restored from a snapshot)",
};

/** Describes an event as a sentence without its subject, which the caller prefixes, as in "node 1 ". */
// deno-lint-ignore drafty/max-function-lines -- one flat, exhaustive switch
export function formatReplicaEvent(event: ReplicaEvent): string {
  switch (event.kind) {
    case "role":
      return `changed from ${event.from} to ${event.to} in term ${event.term}: ${event.reason.text}`;
    case "leader":
      return `recognized node ${event.leader} as the leader of term ${event.term}`;
    case "voteRejected":
      return `rejected a ${
        event.preVote ? "pre-vote" : "vote"
      } request from node ${event.to} for term ${event.term}: ` +
        VOTE_REJECTIONS[event.reason];
    case "entriesRejected":
      return `rejected entries from node ${event.from} after entry ${event.prevLogIndex}: ${
        APPEND_REJECTIONS[event.reason]
      }`;
    case "truncated":
      return event.after + 1 === event.lastLogIndex
        ? `truncated entry ${event.lastLogIndex}, which conflicts with the leader's log`
        : `truncated entries ${
          event.after + 1
        } to ${event.lastLogIndex}, which conflict with the leader's log`;
    case "committed":
      return `committed up to entry ${event.upTo}`;
    case "sendingSnapshot":
      return `is sending node ${event.to} a snapshot up to entry ${event.index}: the entries it needs were compacted`;
    case "snapshotInstalled":
      return `installed a snapshot up to entry ${event.index} from node ${event.from}`;
    case "snapshotTaken":
      return `saved a snapshot up to entry ${event.index}, ${formatSize(event.totalBytes)}`;
    case "snapshotFailed":
      return `failed to save a snapshot: ${event.reason}`;
    case "snapshotRejected":
      return `rejected a snapshot from node ${event.from}, which will retry: ${event.reason}`;
    case "electionTimeoutChanged":
      return event.timeoutMs > event.configuredMs
        ? `lengthened its election timeout to ${event.timeoutMs} ms after late messages or a failed election`
        : `is back at its configured election timeout of ${event.configuredMs} ms`;
    case "diskSlow":
      return `has a slow disk: a write takes at least ${event.delayMs} ms`;
    case "diskHung":
      return `has waited ${event.delayMs} ms for its disk, and cannot persist entries or vote until it responds`;
    case "checkpointDelayed":
      return `cannot update its checkpoint (${event.reason ?? "the disk is slow"}); ` +
        "until a retry succeeds, a restart may not notice restored or truncated files";
    case "checkpointResumed":
      return "has updated its checkpoint again";
    case "diskRecovered":
      return "has a responsive disk again";
    case "stepDown":
      return `is handing over leadership: ${event.reason}`;
    case "servingSuspended":
      return "is behind because its disk is full or hung, and sends reads and watches to the other nodes";
    case "servingResumed":
      return "accepts reads and watches again";
    case "clockJump":
      return `detected that ${formatClockJump(event)}`;
    case "logUnreadable":
      return `failed to read old log entries and will send a snapshot instead; check the disk: ${event.reason}`;
    case "snapshotUnreadable":
      return `has a damaged snapshot and will take a new one to send; check the disk: ${event.reason}`;
    case "writeBlock":
      if (event.writeBlock === "none") return "is accepting writes again";
      return event.writeBlock === "displacedFiles"
        ? `is rejecting writes because its data files are missing: ${event.detail}`
        : `is rejecting writes until it can write to disk again: ${event.detail}`;
    case "rejoinWaiting":
      return `${formatRejoinCause(event.diskState)}; contacting all peers, waiting for ${
        nodeList(event.unreachable)
      }`;
    case "awaitingConsent":
      return event.action === "bootstrap"
        ? "has no data, nor has any peer that responded, and waits for consent to start a new cluster; if this " +
          "cluster has run before, check the data path and the mounts on every node; if it is new"
        : "has a copied data directory, and waits for consent to resume without any write after entry " +
          `${event.index}; check the data path and the mounts on every node; if the copies are the newest data`;
    case "rejoined":
      return event.term === 0
        ? "is bootstrapping a new cluster"
        : `rejoined the cluster in term ${event.term}`;
    case "bootstrapRefused":
      return `refuses to bootstrap: no known voter has data, but it belongs to cluster uid ${event.clusterUid}`;
    case "rejoinImpossible":
      return event.without.length === 0
        ? `${formatRejoinCause(event.diskState)}; cannot rejoin: there are no peers`
        : `${formatRejoinCause(event.diskState)}; cannot rejoin: too few nodes have intact data ` +
          `(not intact: ${nodeList(event.without)})`;
    case "superseded":
      return `has an outdated data directory: node ${event.reportedBy} reports that acknowledged state is missing`;
    case "followerLostEntries":
      return `detected a disk rollback on node ${event.node}: it acknowledged entries up to ${event.matchIndex} ` +
        `but is now missing entry ${event.missingIndex}`;
    case "duplicateNodeId":
      return `has a duplicate node id: node ${event.reportedBy} is in contact with another process that uses it`;
    case "restoreOutdated":
      return `has a copied or restored data directory that is behind ${nodeList(event.by)}; ` +
        "waiting for a leader (if none is elected, see docs/operating/recovery.md#choose-a-procedure)";
    case "unknownPeers":
      return `${
        formatRejoinCause(event.diskState)
      }; its configuration has no other voter, but it was contacted by ` +
        `${nodeList(event.by)}, which may have newer data; ` +
        "waiting for a leader (if none is elected, see " +
        "docs/operating/recovery.md#running-nodes-elect-no-leader)";
    case "notRegistered":
      return `is not a member of the cluster (${nodeList(event.members)}); waiting to be added`;
    case "counterExhausted":
      return `reached the maximum ${event.what}, ${Number.MAX_SAFE_INTEGER}, so no leader can be elected; ` +
        "use stale reads to copy the data to a new cluster";
    case "termOutOfRange":
      return `is in term ${event.ownTerm}, which node ${event.by} (term ${event.term}) ignores as out of range; ` +
        "if the other nodes are equally far behind, this node's term is wrong";
    case "upgradeRequired":
      return `is running an outdated version: the cluster requires version ${event.neededVersion} or later`;
    case "configuration": {
      const { index, members, levels = [] } = event.configuration;
      const learners = members.filter(({ role }) => role === "learner").map(({ id }) => id);
      const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
      const learnerList = learners.length === 0 ? "" : `; learners: ${nodeList(learners)}`;
      const why = CONFIGURATION_REASONS[event.reason];
      return `switched to the configuration at entry ${index}${why}; ` +
        `voters: ${nodeList(voters)}${learnerList}${formatRequiredVersion(levels)}`;
    }
    case "removed":
      return `was removed from the cluster at entry ${event.index}`;
    case "leadershipRequested":
      return `requested a leadership transfer from node ${event.leader}`;
    case "roleChangeRejected":
      return `cannot become ${event.role}: ${event.reason}`;
    case "transferStarted":
      return `is transferring leadership to node ${event.to}`;
    case "transferFailed":
      return `failed to transfer leadership: ${event.reason}`;
    case "contradicted":
      return `detected that its committed entry ${event.index} conflicts with the log of node ${event.leader}`;
    case "diverged":
      return `detected that the state of node ${event.node} diverged from the majority at entry ${event.index}`;
    case "pastMismatch":
      return `detected that its state differed from that of node ${event.node} between entries ${event.after} and ` +
        `${event.upTo}; they are equal again, and either may have been wrong`;
    case "disputed":
      return `detected that its state diverged from ${nodeList(event.by)} at entry ${event.index}, ` +
        "with no majority on either side";
    case "ignored":
      return `ignored ${event.type} from node ${event.from}: ${event.reason}`;
  }
}

const DISK_STATES = {
  intact: "own disk is intact",
  damaged: "own disk is damaged",
  empty: "own disk is empty",
  restored: "own data directory was copied or restored",
} as const;

const READ_MODE_SUFFIXES = { leader: "", any: " (any node)", stale: " (stale)" } as const;

function formatRejoinCause(diskState: DiskState): string {
  switch (diskState) {
    case "empty":
      return "has an empty data directory (new node or lost disk)";
    case "restored":
      return "has a copied or restored data directory, which may lack acknowledged state";
    case "intact":
    case "damaged":
      return "may have lost acknowledged state";
  }
}

const VOTE_REJECTIONS = {
  none: "granted",
  staleTerm: "stale term",
  alreadyVoted: "already voted in this term",
  logBehind: "the candidate's log is behind",
  leaderAlive: "the current leader is still active",
  removed: "the candidate is no longer a member",
} as const;

const APPEND_REJECTIONS = {
  staleTerm: "stale term",
  logTooShort: "log too short",
  termConflict: "term mismatch",
} as const;

function formatLogEnd(end: { readonly lastLogIndex: number; readonly lastLogTerm: number }): string {
  return end.lastLogIndex === 0 ? "empty log" : `last entry ${end.lastLogIndex} of term ${end.lastLogTerm}`;
}

function formatLeader(leader: number): string {
  return leader === 0 ? "leader unknown" : `leader is node ${leader}`;
}

/** Formats bytes as a quoted string if they are valid UTF-8, otherwise as hex. Truncates long input. */
export function previewBytes(bytes: Uint8Array): string {
  const suffix = bytes.length > MAX_SHOWN_BYTES ? `… (${bytes.length} B)` : "";
  const head = bytes.subarray(0, MAX_SHOWN_BYTES);
  // Streaming mode drops a character split by the truncation. `fatal` is off because throwing for thousands
  // of binary values would stall the node.
  const text = new TextDecoder().decode(head, { stream: suffix !== "" });
  return (text.includes("\ufffd") ? `0x${head.toHex()}` : JSON.stringify(text)) + suffix;
}

/** A suffix that names the version required by the cluster's feature level, if any. */
export function formatRequiredVersion(levels: readonly string[]): string {
  return levels.length === 0 ? "" : `; requires version ${levels.at(-1)} or later`;
}
