/**
 * Message builders and output assertions for the Raft core tests.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type {
  AppendEntriesRequest,
  AppendEntriesResponse,
  PreVoteRequest,
  PreVoteResponse,
  RejoinRequest,
  RejoinResponse,
  RequestVoteRequest,
  RequestVoteResponse,
} from "../../../packraft/mod.ts";
import type { Entry, Outgoing, PeerMessage, RaftEvent, Ready, VoteRejection } from "../../../src/raft/mod.ts";

const encoder = new TextEncoder();

export function command(index: number, term: number, text = `${index}@${term}`): Entry {
  return { index, term, kind: "command", data: encoder.encode(text) };
}

export function noop(index: number, term: number): Entry {
  return { index, term, kind: "noop", data: new Uint8Array() };
}

/** Builds a log from its entries' terms, as in the paper's figures: `logOf(1, 1, 2)`. */
export function logOf(...terms: number[]): Entry[] {
  return terms.map((term, at) => command(at + 1, term));
}

export function termsOf(entries: readonly Entry[]): number[] {
  return entries.map((entry) => entry.term);
}

export function appendRequest(
  fields: Partial<Omit<AppendEntriesRequest, "type">> & { term: number },
): AppendEntriesRequest {
  return {
    type: "AppendEntriesRequest",
    prevLogIndex: 0,
    prevLogTerm: 0,
    leaderCommit: 0,
    // A heartbeat with round 0 would get no response.
    readRound: fields.entries === undefined ? 1 : 0,
    digestIndex: 0,
    divergesAt: 0,
    wrongDigest: 0,
    chainAfter: 0,
    currentAtMs: 0,
    entries: [],
    ...fields,
  };
}

/** An acknowledgement by default. Set `success: false` and the conflict fields for a rejection. */
export function appendResponse(
  fields: Partial<Omit<AppendEntriesResponse, "type">> & { term: number },
): AppendEntriesResponse {
  return {
    type: "AppendEntriesResponse",
    requestTerm: fields.term,
    success: true,
    matchIndex: 0,
    prevLogIndex: 0,
    conflictTerm: 0,
    conflictIndex: 0,
    readRound: 0,
    digestIndex: 0,
    digest: 0,
    chainAfter: fields.digestIndex ?? 0,
    chainHash: 0,
    clockMs: 0,
    isWatched: false,
    ...fields,
  };
}

export function voteRequest(
  term: number,
  lastLogIndex = 0,
  lastLogTerm = 0,
  isTransfer = false,
): RequestVoteRequest {
  return { type: "RequestVoteRequest", term, lastLogIndex, lastLogTerm, isTransfer };
}

export function voteResponse(
  term: number,
  rejection: VoteRejection = "none",
  requestTerm = term,
): RequestVoteResponse {
  return {
    type: "RequestVoteResponse",
    candidateIncarnation: 0,
    ...voteResponseFields(term, requestTerm, rejection),
  };
}

export function preVoteRequest(term: number, lastLogIndex = 0, lastLogTerm = 0): PreVoteRequest {
  return { type: "PreVoteRequest", term, lastLogIndex, lastLogTerm };
}

/** `term` is the voter's current term; `requestTerm` is the one the candidate proposed. */
export function preVoteResponse(
  term: number,
  requestTerm: number,
  rejection: VoteRejection = "none",
): PreVoteResponse {
  return { type: "PreVoteResponse", ...voteResponseFields(term, requestTerm, rejection) };
}

function voteResponseFields(term: number, requestTerm: number, rejection: VoteRejection) {
  return { term, requestTerm, voteGranted: rejection === "none", rejection, configurationIndex: 0 };
}

/** Defaults to a first request, which echoes no response. */
export function rejoinRequest(
  fields: Partial<Omit<RejoinRequest, "type">> & { term: number; round: number },
): RejoinRequest {
  return { type: "RejoinRequest", responseTerm: 0, readRound: 0, ...fields };
}

/** Defaults to an intact node's response, with no configurations. */
export function rejoinResponse(
  fields: Partial<Omit<RejoinResponse, "type">> & { term: number; round: number },
): RejoinResponse {
  return {
    type: "RejoinResponse",
    diskState: "intact",
    isAdmitted: false,
    incarnation: 0,
    isDuplicate: false,
    readRound: 0,
    commitIndex: 0,
    commitTerm: 0,
    lastLogIndex: 0,
    lastLogTerm: 0,
    configurations: [],
    ...fields,
  };
}

export function toEach(nodes: readonly number[], message: PeerMessage): Outgoing[] {
  return nodes.map((to) => ({ to, message }));
}

/** Asserts the whole output: fields omitted from `expected` must be empty. */
export function assertReady(actual: Ready, expected: Partial<Ready>): void {
  assertEquals<Ready>(actual, { ...emptyReady(), ...expected });
}

/** Asserts that the server did nothing but ignore one message, and returns the reason. */
export function assertOnlyIgnored(ready: Ready, from: number, type: PeerMessage["type"]): string {
  const { code = "malformed", reason = "" } = ready.events.find((event) => event.kind === "ignored") ?? {};
  assertReady(ready, { events: [{ kind: "ignored", from, type, code, reason }] });
  return reason;
}

export function emptyReady(): Ready {
  return {
    messages: [],
    persist: undefined,
    committed: [],
    accepted: [],
    reads: [],
    rejected: [],
    transferred: [],
    chunksToSend: [],
    chunksToStore: [],
    events: [],
  };
}

export function isEmptyReady(ready: Ready): boolean {
  return ready.persist === undefined &&
    Object.values(ready).every((field) => !Array.isArray(field) || field.length === 0);
}

export function findSent<Type extends PeerMessage["type"]>(
  ready: Ready,
  type: Type,
): { to: number; message: Extract<PeerMessage, { type: Type }> }[] {
  const isOfType = (message: PeerMessage): message is Extract<PeerMessage, { type: Type }> =>
    message.type === type;
  return ready.messages.flatMap(({ to, message }) => isOfType(message) ? [{ to, message }] : []);
}

export function findEvents<Kind extends RaftEvent["kind"]>(
  ready: Ready,
  kind: Kind,
): Extract<RaftEvent, { kind: Kind }>[] {
  return ready.events.filter((event): event is Extract<RaftEvent, { kind: Kind }> => event.kind === kind);
}
