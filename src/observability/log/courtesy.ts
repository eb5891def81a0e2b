/**
 * Formats messages for classrooms (`--polite`), in the courteous tone of the two teaching systems that drafty
 * descends from. The default wording is in `src/observability/log/message_format.ts`.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage, VoteRejection } from "../../../packraft/mod.ts";
import { lastIndexOf } from "../../raft/mod.ts";
import { AYE, notTheLeader, POLITE_NOT_FOUND } from "./courteous_replies.ts";
import {
  formatClientRequest,
  formatClientResponse,
  previewBytes,
  previewCommand,
  previewQuery,
} from "./message_format.ts";

export function politePeerMessage(message: PeerMessage): string {
  const { term } = message;
  switch (message.type) {
    case "PreVoteRequest":
      return `If I stood for election in term ${term}, would you vote for me?`;
    case "PreVoteResponse":
      return message.voteGranted
        ? `Yes, I would vote for you in term ${message.requestTerm}.`
        : `I'm sorry, I would not: ${VOTE_REJECTIONS[message.rejection]}.`;
    case "RequestVoteRequest":
      return `Can I count on your vote in term ${term}?`;
    case "RequestVoteResponse":
      return message.voteGranted
        ? `Yes, you can count on my vote in term ${message.requestTerm}!`
        : `I'm sorry, ${VOTE_REJECTIONS[message.rejection]}.`;
    case "AppendEntriesRequest": {
      const { entries, prevLogIndex, leaderCommit } = message;
      const last = entries.at(-1);
      if (last === undefined) {
        return `Hello, I still lead term ${term}. We all agree up to entry ${leaderCommit}.`;
      }
      return lastIndexOf(last) === prevLogIndex + 1
        ? `Please write this down: entry ${last.index}, after entry ${prevLogIndex}.`
        : `Oh, you're missing things! Here they are: entries ${prevLogIndex + 1} to ${lastIndexOf(last)}.`;
    }
    case "AppendEntriesResponse":
      if (message.success) return `Thanks! I have everything up to entry ${message.matchIndex}.`;
      if (message.term > message.requestTerm) return staleTerm(message.requestTerm, term);
      return message.conflictTerm > 0
        ? `I'm afraid my entry ${message.prevLogIndex} is another one than yours. Could you go further back?`
        : `I'm afraid I have no entry ${message.prevLogIndex}. Could you begin before ${message.conflictIndex}?`;
    case "InstallSnapshotRequest":
      return `You were away for long. Here is a picture of everything up to entry ${message.lastIncludedIndex}, ` +
        `from byte ${message.offset} on.`;
    case "InstallSnapshotResponse":
      if (message.installed) return "Caught up. Thanks!";
      if (message.term > message.requestTerm) return staleTerm(message.requestTerm, term);
      return `Thanks, I have ${message.nextOffset} bytes of the picture. More, please!`;
    case "TimeoutNowRequest":
      return `You're the leader now, if the others agree. I step back from term ${term}.`;
    case "LeadershipRequest":
      return `Would you let me lead after term ${term}, please?`;
    case "ReadIndexRequest":
      return "Somebody asks me for a value. How far must I have read to give a current one?";
    case "ReadIndexResponse":
      return message.confirmed
        ? `With entry ${message.readIndex} you are up to date.`
        : "I'm sorry, I cannot say: I do not lead.";
    case "RejoinRequest":
      return "Hello! I do not know any more what I may have promised. Do you?";
    case "RejoinResponse":
      if (message.isAdmitted) return `Welcome back! You begin anew in term ${term}.`;
      if (message.isDuplicate) return "That is strange: I talk to you in another place, too.";
      if (message.diskState === "empty") return "No, I'm new here, too.";
      return message.diskState === "intact"
        ? `I remember everything, and I am in term ${term}.`
        : "I'm sorry, I cannot help: I may have forgotten something myself.";
    case "IncarnationNotice":
      return "I think you have forgotten something. Please begin anew.";
  }
}

/** The courteous wording of each reason for rejecting a vote. Each follows "I'm sorry, ". */
const VOTE_REJECTIONS: Readonly<Record<VoteRejection, string>> = {
  none: "I have no reason",
  staleTerm: "that term is over",
  alreadyVoted: "I have already voted for another node in this term",
  logBehind: "you are missing entries that I have",
  leaderAlive: "I have a leader, and heard from it just now",
  removed: "you are no member any more",
};

function staleTerm(requestTerm: number, term: number): string {
  return `I'm sorry, term ${requestTerm} is over. We are in term ${term} now.`;
}

export function politeRequest(request: ClientRequest): string {
  switch (request.type) {
    case "HelloRequest":
      return "Hello! May I ask you something?";
    case "PingRequest":
      return "Hello, are you there?";
    case "GetRequest":
      return `What is ${previewBytes(request.key)}, please?`;
    case "BackupRequest":
      return "May I have a backup, please?";
    case "PutRequest":
      return `Please set ${previewBytes(request.key)} to ${previewBytes(request.value)}.`;
    case "SubmitRequest":
      return `Please apply the command ${previewCommand(request)}.`;
    case "QueryRequest":
      return `Would you answer the query ${previewQuery(request)}, please?`;
    case "DeleteRequest":
      return `Please delete ${previewBytes(request.key)}.`;
    case "TransferRequest":
      return request.to === 0
        ? "Would you let somebody else lead, please?"
        : `Would you let node ${request.to} lead, please?`;
    case "PutManyRequest":
    case "StatusRequest":
    case "SubscribeRequest":
    case "UnsubscribeRequest":
    case "ForwardRequest":
    case "SnapshotRequest":
    case "MembersRequest":
    case "ChangeMembersRequest":
    case "ConsentRequest":
    case "ConsoleRequest":
      return `Please: ${formatClientRequest(request)}`;
  }
}

export function politeResponse(response: ClientResponse): string {
  switch (response.type) {
    case "PingResponse":
      return `Hello! I am node ${response.node}. ${
        response.role === "leader" ? "I lead." : notTheLeader(response.leader)
      }`;
    case "GetResponse":
      return response.found ? `It is ${previewBytes(response.value)}.` : POLITE_NOT_FOUND;
    case "PutResponse":
    case "DeleteResponse":
    case "SubmitResponse":
    case "ClaimResponse":
      return AYE;
    case "RedirectResponse":
      return notTheLeader(response.leader);
    case "ErrorResponse":
      return response.code === "noLeader" ? notTheLeader(0) : `I'm sorry: ${response.message}.`;
    case "TransferResponse":
      return `${AYE} Node ${response.leader} leads now.`;
    case "HelloResponse":
      return `Hello! I am node ${response.node}, at your service.`;
    case "PutManyResponse":
    case "StatusResponse":
    case "SubscribeResponse":
    case "UnsubscribeResponse":
    case "KeepAliveResponse":
    case "QueryResponse":
    case "MembersResponse":
    case "SnapshotResponse":
    case "ConsentResponse":
    case "ConsoleResponse":
      return `Here you are: ${formatClientResponse(response)}.`;
  }
}
