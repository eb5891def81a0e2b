/**
 * Messages and events as sentences, for people who watch a node or read a simulated run.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../../../packraft/mod.ts";
import { lastIndexOf, type Recall } from "../../raft/mod.ts";
import { formatClockJump, nodeList, type ReplicaEvent } from "../../replica/mod.ts";

const MAX_SHOWN_BYTES = 40;

/** What a message between nodes says, to be put after "node 1 tells node 2: ". */
export function sentenceOfPeerMessage(message: PeerMessage): string {
  const { term } = message;
  switch (message.type) {
    case "PreVoteRequest":
      return `would you vote for me in term ${term}? my log ends at ${logEnd(message)}`;
    case "PreVoteResponse":
      return message.voteGranted
        ? `I would vote for you in term ${message.requestTerm}`
        : `I would not vote for you in term ${message.requestTerm}: ${
          REFUSALS[message.refusal]
        } (I am in term ${term})`;
    case "RequestVoteRequest":
      return `vote for me in term ${term}; my log ends at ${logEnd(message)}`;
    case "RequestVoteResponse":
      return message.voteGranted
        ? `you have my vote for term ${message.requestTerm}`
        : `no vote for you in term ${message.requestTerm}: ${
          REFUSALS[message.refusal]
        } (I am in term ${term})`;
    case "AppendEntriesRequest": {
      const { entries, prevLogIndex, prevLogTerm, leaderCommit } = message;
      const last = entries.at(-1);
      const what = last === undefined
        ? "I still lead"
        : lastIndexOf(last) === prevLogIndex + 1
        ? `append entry ${last.index}`
        : `append entries ${prevLogIndex + 1} to ${lastIndexOf(last)}`;
      return `${what} in term ${term}, after entry ${prevLogIndex} of term ${prevLogTerm}; ` +
        `committed up to ${leaderCommit}${message.readRound > 0 ? `; read round ${message.readRound}` : ""}`;
    }
    case "AppendEntriesResponse":
      if (message.success) {
        return `I have your log of term ${message.requestTerm} up to entry ${message.matchIndex}`;
      }
      if (message.term > message.requestTerm) {
        return `your term ${message.requestTerm} is over; I am in term ${term}`;
      }
      return message.conflictTerm > 0
        ? `entry ${message.prevLogIndex} of mine has term ${message.conflictTerm}, from entry ${message.conflictIndex} on`
        : `I have no entry ${message.prevLogIndex}; my log ends before ${message.conflictIndex}`;
    case "InstallSnapshotRequest": {
      const { lastIncludedIndex, lastIncludedTerm, offset, data, totalBytes } = message;
      return `take this part of the snapshot up to entry ${lastIncludedIndex} of term ${lastIncludedTerm}, in term ${term}: ` +
        `bytes ${offset} to ${offset + data.length} of ${totalBytes}`;
    }
    case "InstallSnapshotResponse":
      if (message.installed) return `I have all up to entry ${message.lastIncludedIndex} from a snapshot`;
      if (message.term > message.requestTerm) {
        return `your term ${message.requestTerm} is over; I am in term ${term}`;
      }
      return `of the snapshot up to entry ${message.lastIncludedIndex} I have ${message.nextOffset} B`;
    case "TimeoutNowRequest":
      return `stand for election now: I hand over the leadership of term ${term}`;
    case "LeadershipRequest":
      return `let me lead: I follow you in term ${term}`;
    case "ReadIndexRequest":
      return `from which entry on is a read current? (round ${message.round})`;
    case "ReadIndexResponse":
      return message.confirmed
        ? `a read is current from entry ${message.readIndex} on (round ${message.round})`
        : `I cannot tell how current a read is (round ${message.round})`;
    case "RejoinRequest":
      return `I do not remember all I promised: may I begin anew? (round ${message.round})`;
    case "RejoinResponse":
      if (message.isAdmitted) {
        return `you begin anew in term ${term}, with entry ${message.life} (round ${message.round})`;
      }
      if (message.isElsewhere) return `you run elsewhere: I hear from you there (round ${message.round})`;
      return message.recall === "whole"
        ? `I am in term ${term} (round ${message.round})`
        : `I cannot say: ${RECALLS[message.recall]} (round ${message.round})`;
    case "LifeNotice":
      return message.hasForgotten
        ? "you lack what you have acknowledged: begin anew"
        : `you have begun anew with entry ${message.life}, and speak as if you had not: you have forgotten something`;
  }
}

/** What a client asks, to be put after "client asks: ". */
export function sentenceOfRequest(request: ClientRequest): string {
  switch (request.type) {
    case "MembersRequest":
      return "who are the members?";
    case "ChangeMembersRequest": {
      const { change, id, host, peerPort, clientPort } = request;
      return change === "deregister"
        ? `deregister node ${id}`
        : `${change} node ${id} at ${host}:${peerPort}:${clientPort}`;
    }
    case "TransferRequest":
      return request.to === 0 ? "let another node lead" : `let node ${request.to} lead`;
    case "HelloRequest": {
      const name = request.clusterId === "" ? [] : [`"${request.clusterId}"`];
      const marks = request.clusterUid === "" ? name : [...name, `with uid ${request.clusterUid}`];
      return marks.length === 0 ? "who are you?" : `who are you? I look for the cluster ${marks.join(" ")}`;
    }
    case "ConsoleRequest":
      return request.line === "" ? "what is new?" : `at the console: ${request.line}`;
    case "SubmitRequest":
      return `do ${shown(request.command)} (write ${request.sequence})`;
    case "QueryRequest":
      return `answer ${shown(request.question)}${MODES[request.mode]}`;
    case "SubscribeRequest":
      return `tell me what happens to ${shown(request.question)}`;
    case "UnsubscribeRequest":
      return `that is enough of ${request.subscription}`;
    case "PingRequest":
      return "are you there?";
    case "SnapshotRequest":
      return "take a snapshot now";
    case "StatusRequest":
      return "how are you?";
    case "GetRequest":
      return `get ${shown(request.key)}${MODES[request.mode]}`;
    case "DataRequest":
      return `get all pairs${MODES[request.mode]}`;
    case "PutRequest":
      return `put ${shown(request.key)} = ${shown(request.value)} (write ${request.sequence} of this client)`;
    case "PutManyRequest": {
      const pairs = request.pairs.map(({ key, value }) => `${shown(key)} = ${shown(value)}`);
      return `put ${firstOf(pairs)} (from write ${request.sequence} of this client on)`;
    }
    case "DeleteRequest":
      return `delete ${shown(request.key)} (write ${request.sequence} of this client)`;
  }
}

/** The first few of what may be hundreds. */
function firstOf(items: readonly string[]): string {
  const first = items.slice(0, 3);
  return first.join(", ") + (items.length > first.length ? ` and ${items.length - first.length} more` : "");
}

/** What a node answers. */
export function sentenceOfResponse(response: ClientResponse): string {
  switch (response.type) {
    case "HelloResponse":
      return `I am node ${response.node} of cluster "${response.clusterId}"`;
    case "PingResponse":
      return `I am node ${response.node}, ${response.role}; ${leaderText(response.leader)}`;
    case "StatusResponse":
      return `node ${response.node}, ${response.role} in term ${response.term}; log to ${response.lastLogIndex}, ` +
        `committed ${response.commitIndex}, applied ${response.lastApplied}; ${leaderText(response.leader)}`;
    case "GetResponse":
      return response.found ? `the value is ${shown(response.value)}` : "no such key";
    case "DataResponse":
      return `${response.pairs.length} pairs${response.more ? ", more to come" : ""}`;
    case "PutResponse":
      return `written at entry ${response.index}`;
    case "PutManyResponse":
      return `written at entries ${
        firstOf(response.indexes.map((index) => index === 0 ? "(none)" : `${index}`))
      }`;
    case "DeleteResponse":
      return response.found ? `deleted at entry ${response.index}` : "no such key to delete";
    case "MembersResponse":
      return `the members are ${
        nodeList(response.members.map(({ id }) => id))
      }, since entry ${response.index}`;
    case "TransferResponse":
      return `node ${response.leader} leads now`;
    case "ConsoleResponse":
      return `${response.text.split("\n").length - 1} lines, and the news`;
    case "SubmitResponse":
      return `entry ${response.index} did it: ${shown(response.result)}`;
    case "QueryResponse":
      return `${response.answers.length} answers${response.more ? ", and more" : ""}`;
    case "SubscribeResponse":
      return `${response.news.length} news${response.isOver ? ", the last" : ""}`;
    case "UnsubscribeResponse":
      return "no more of that";
    case "SnapshotResponse":
      return `there is a snapshot up to entry ${response.index}, ${response.totalBytes} B`;
    case "RedirectResponse":
      return `ask the leader, node ${response.leader} at ${response.host}:${response.clientPort}`;
    case "ErrorResponse":
      return `${response.code}: ${response.message}`;
  }
}

/** What happened in a node, to be put after "node 1 ". */
// deno-lint-ignore drafty/max-function-lines -- one flat, exhaustive switch
export function sentenceOfEvent(event: ReplicaEvent): string {
  switch (event.kind) {
    case "role":
      return `goes from ${event.from} to ${event.to} in term ${event.term}: ${event.reason}`;
    case "leader":
      return `knows that node ${event.leader} leads term ${event.term}`;
    case "voteRefused":
      return `refuses node ${event.to} a ${event.preVote ? "pre-vote" : "vote"} for term ${event.term}: ` +
        REFUSALS[event.reason];
    case "entriesRejected":
      return `rejects entries of node ${event.from} after entry ${event.prevLogIndex}: ${
        REJECTIONS[event.reason]
      }`;
    case "truncated":
      return event.after + 1 === event.lastLogIndex
        ? `removes entry ${event.lastLogIndex}, which conflicts with the leader's`
        : `removes entries ${event.after + 1} to ${event.lastLogIndex}, which conflict with the leader's`;
    case "committed":
      return `has committed up to entry ${event.upTo}`;
    case "sendsSnapshot":
      return `sends node ${event.to} its snapshot up to entry ${event.index}: the log does not go back so far`;
    case "snapshotInstalled":
      return `has the state after entry ${event.index} from a snapshot of node ${event.from}`;
    case "snapshotTaken":
      return `has taken a snapshot of the state after entry ${event.index}, ${event.totalBytes} B`;
    case "snapshotFailed":
      return `has taken no snapshot: ${event.reason}`;
    case "snapshotRefused":
      return `refuses the snapshot that node ${event.from} sends, until it is tried again: ${event.reason}`;
    case "clockJump":
      return `detects that ${formatClockJump(event)}`;
    case "logUnreadable":
      return `cannot read old entries of its log, and sends a snapshot in their place; check its disk: ${event.reason}`;
    case "snapshotUnreadable":
      return `finds its snapshot damaged, and takes another to send; check its disk: ${event.reason}`;
    case "writeObstacle":
      if (event.obstacle === "none") return "can write again, and takes writes";
      return event.obstacle === "displacedFiles"
        ? `misses its files, and refuses writes: ${event.detail}`
        : `has no room to write, and refuses writes until there is: ${event.detail}`;
    case "rejoinAsks":
      return `${whyRejoining(event.recall)}; it asks all others, and waits for ${nodeList(event.silent)}`;
    case "rejoined":
      return event.term === 0
        ? "begins: it knows of no node of the cluster that has a past"
        : `takes part again, from term ${event.term} on`;
    case "rejoinImpossible":
      return event.without.length === 0
        ? `${whyRejoining(event.recall)}, and there is no other node to ask`
        : `${whyRejoining(event.recall)}, and ${
          nodeList(event.without)
        } cannot help: too few nodes remember everything`;
    case "superseded":
      return `hears from node ${event.saidBy} that it has forgotten something: its directory is an earlier one`;
    case "forgetful":
      return `finds that node ${event.node} has acknowledged entries up to ${event.matchIndex}, and now lacks ` +
        `entry ${event.lackedIndex}: its disk was rolled back`;
    case "runsElsewhere":
      return `runs elsewhere too: node ${event.saidBy} hears from it there`;
    case "outdated":
      return `has files that were copied or put back, and ${nodeList(event.by)} ${
        event.by.length === 1 ? "knows" : "know"
      } more than they hold: it waits for a leader (if none comes: "What to do" in docs/operations.md)`;
    case "notAlone":
      return `${whyRejoining(event.recall)}; it knows of no other voter, but hears from ${
        nodeList(event.by)
      }, which ` +
        'may remember more: it waits for a leader (if none comes: "What to do" in docs/operations.md)';
    case "notRegistered":
      return `is not a member: the cluster is ${nodeList(event.members)}; it waits until it is registered`;
    case "atEnd":
      return `has come to the last ${event.what} that there is, ${Number.MAX_SAFE_INTEGER}: nobody can be elected any more. ` +
        "What it has can still be read, as old as it is, and written into a new cluster";
    case "notBelieved":
      return `is in term ${event.ownTerm}, and node ${event.by} in term ${event.term}, which takes that for absurd and ` +
        "hears nothing of this node: if the others are as far back, it is this node's term that is wrong";
    case "outdatedProgram":
      return `is older than its cluster, which needs version ${event.neededVersion} or later`;
    case "configuration": {
      const { index, members, levels = [] } = event.configuration;
      const learners = members.filter(({ role }) => role === "learner").map(({ id }) => id);
      const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
      const learning = learners.length === 0 ? "" : `, with ${nodeList(learners)} learning`;
      // A change of members that comes with its entry has no other reason.
      const why = event.reason === `entry ${index}` ? "" : ` (${event.reason})`;
      return `counts ${nodeList(voters)} as ${
        voters.length === 1 ? "the only voter" : "voters"
      }${learning}, since entry ${index}${why}${neededVersionOf(levels)}`;
    }
    case "removed":
      return `is no member of the cluster any more, since entry ${event.index}`;
    case "asksToLead":
      return `asks node ${event.leader} to let it lead`;
    case "wishRefused":
      return `does not become ${event.role}: ${event.reason}`;
    case "transferBegun":
      return `hands the leadership over to node ${event.to}`;
    case "transferFailed":
      return `goes on leading: ${event.reason}`;
    case "contradicted":
      return `finds that node ${event.leader} has another entry ${event.index} than the one that is committed here`;
    case "diverged":
      return `finds that the state of node ${event.node} differs from that of the majority since entry ${event.index}`;
    case "disputed":
      return `finds that its state and that of ${nodeList(event.by)} differ since entry ${event.index}, ` +
        "and that no majority says which is wrong";
    case "ignored":
      return `ignores ${event.type} of node ${event.from}: ${event.reason}`;
  }
}

const RECALLS = {
  whole: "I remember everything",
  lost: "my disk has lost a part of my past",
  new: "my disk is empty",
  copied: "my files were copied or put back",
} as const;

/** How a read is to be served, to be put after what is read. */
const MODES = { leader: "", any: ", from any node", stale: ", as you have it" } as const;

function whyRejoining(recall: Recall): string {
  switch (recall) {
    case "new":
      return "is new, or has lost its disk";
    case "copied":
      return "has files that were copied or put back, and may be older than what it promised";
    default:
      return "does not remember everything that it promised";
  }
}

const REFUSALS = {
  none: "granted",
  staleTerm: "that term is over",
  alreadyVoted: "its vote of this term is given",
  logBehind: "the candidate's log lacks entries",
  leaderAlive: "a leader is alive",
  removed: "the candidate is no member any more",
} as const;

const REJECTIONS = {
  staleTerm: "its term is over",
  logTooShort: "the log does not reach so far",
  termConflict: "the entry there has another term",
} as const;

function logEnd(end: { readonly lastLogIndex: number; readonly lastLogTerm: number }): string {
  return end.lastLogIndex === 0 ? "its beginning" : `entry ${end.lastLogIndex} of term ${end.lastLogTerm}`;
}

function leaderText(leader: number): string {
  return leader === 0 ? "I know no leader" : `node ${leader} leads`;
}

/** Bytes as text where they are text, else in hex, cut to a length that fits a line. */
export function shown(bytes: Uint8Array): string {
  const cut = bytes.length > MAX_SHOWN_BYTES ? `… (${bytes.length} B)` : "";
  const head = bytes.subarray(0, MAX_SHOWN_BYTES);
  // The cut may go through a character: an unfinished one is left out. Bytes that are no text must not throw, because
  // an error for each of thousands would stop the node.
  const text = new TextDecoder().decode(head, { stream: cut !== "" });
  return (text.includes("\ufffd") ? `0x${head.toHex()}` : JSON.stringify(text)) + cut;
}

/** Ends a sentence about members with the version that their levels need, if any. */
export function neededVersionOf(levels: readonly string[]): string {
  return levels.length === 0 ? "" : `; the log needs version ${levels.at(-1)} or later`;
}
