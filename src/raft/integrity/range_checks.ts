/**
 * Which numbers a server believes when a peer sends them.
 *
 * Terms only grow, and every server takes over a larger one that it hears of (section 5.1). So one message with a term
 * near the largest number would end a cluster for good: all servers take it over, and none can count on from there. A
 * flipped bit in the memory of one node makes such a message. So a server refuses numbers that no cluster can have
 * reached.
 *
 * Every jump that a healthy cluster makes must pass. A node with an empty directory is at 0, and a node that was away
 * for years is far behind. So a server believes any number below {@linkcode BELIEVED}, whatever its own is. An election
 * each millisecond gets there after 8,900 years, and a log of 100,000 writes a second after 89. A log that skips 2^32
 * entries each time somebody recovers it from a lone survivor gets there after 65,536 times. Beyond that, a server
 * believes a number that is less than {@linkcode STEP} after its own, so that this is not an end either.
 *
 * So one message can use up a 32nd of all numbers, and the next can use up no more: what one server believes below the
 * bound, all others believe too. Only in the last 2^32 numbers before the bound could one server move on to numbers
 * that the others refuse, before they have heard of the step in between. No flipped bit leads there from a number that
 * a cluster reaches. docs/internals/design/storage.md says what this does not cover.
 *
 * @module
 */
import type { PeerMessage } from "../../../packraft/mod.ts";

/** Below this any number is believed. */
const BELIEVED = 2 ** 48;
/** Beyond that, a number may grow by no more than this at once. */
const STEP = 2 ** 32;

/** The last term, and the index of the last entry: the wire and the disk hold no larger number. */
export const LAST_NUMBER = Number.MAX_SAFE_INTEGER;

/** Whether a peer may be at `value` while this server is at `own`. */
export function isBelievable(value: number, own: number): boolean {
  return value < Math.max(BELIEVED, own + STEP);
}

/** What a server compares with. */
export interface OwnNumbers {
  readonly rules: { isBelievable(value: number, own: number): boolean };
  readonly currentTerm: number;
  readonly lastLogIndex: number;
}

/** Which number in `message` no peer can have reached, or undefined if all are possible. */
export function absurdityOf(own: OwnNumbers, message: PeerMessage): string | undefined {
  const ofTerm = termProblem(own, "term", message.term);
  if (ofTerm !== undefined) return ofTerm;
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      return indexProblem(own, "lastLogIndex", message.lastLogIndex);
    case "PreVoteResponse":
    case "RequestVoteResponse":
      return indexProblem(own, "configurationIndex", message.configurationIndex);
    case "AppendEntriesRequest":
      return indexProblem(own, "prevLogIndex", message.prevLogIndex) ??
        indexProblem(own, "leaderCommit", message.leaderCommit) ??
        indexProblem(own, "hashIndex", message.hashIndex) ??
        indexProblem(own, "divergesAt", message.divergesAt) ??
        countProblem(own, "readRound", message.readRound);
    case "AppendEntriesResponse":
      return indexProblem(own, "matchIndex", message.matchIndex) ??
        indexProblem(own, "prevLogIndex", message.prevLogIndex) ??
        indexProblem(own, "conflictIndex", message.conflictIndex) ??
        indexProblem(own, "hashIndex", message.hashIndex) ??
        countProblem(own, "readRound", message.readRound);
    case "InstallSnapshotRequest":
      return indexProblem(own, "lastIncludedIndex", message.lastIncludedIndex) ??
        countProblem(own, "totalBytes", message.totalBytes);
    case "InstallSnapshotResponse":
      return indexProblem(own, "lastIncludedIndex", message.lastIncludedIndex) ??
        countProblem(own, "nextOffset", message.nextOffset) ??
        countProblem(own, "readRound", message.readRound);
    case "ReadIndexResponse":
      return indexProblem(own, "readIndex", message.readIndex) ?? countProblem(own, "round", message.round);
    case "RejoinResponse":
      for (const { term, index } of message.configurations) {
        const problem = termProblem(own, "configuration's term", term) ??
          indexProblem(own, "configuration's index", index);
        if (problem !== undefined) return problem;
      }
      return countProblem(own, "round", message.round) ?? indexProblem(own, "life", message.life) ??
        countProblem(own, "readRound", message.readRound) ??
        indexProblem(own, "commitIndex", message.commitIndex) ??
        indexProblem(own, "lastLogIndex", message.lastLogIndex) ??
        termProblem(own, "lastLogTerm", message.lastLogTerm);
    case "LifeNotice":
      return indexProblem(own, "life", message.life);
    case "ReadIndexRequest":
    case "RejoinRequest":
      return countProblem(own, "round", message.round);
    case "TimeoutNowRequest":
    case "LeadershipRequest":
      return undefined;
  }
}

function termProblem({ rules, currentTerm }: OwnNumbers, name: string, value: number): string | undefined {
  return rules.isBelievable(value, currentTerm)
    ? undefined
    : `its ${name} ${value} is absurd: this node is in term ${currentTerm}`;
}

function indexProblem({ rules, lastLogIndex }: OwnNumbers, name: string, value: number): string | undefined {
  return rules.isBelievable(value, lastLogIndex)
    ? undefined
    : `its ${name} ${value} is absurd: the log of this node ends with entry ${lastLogIndex}`;
}

/** Rounds are counted from 0 by each leader, or drawn below 2^48; bytes have to fit into a memory. */
function countProblem({ rules }: OwnNumbers, name: string, value: number): string | undefined {
  return rules.isBelievable(value, 0) ? undefined : `its ${name} ${value} is absurd: nobody counts so far`;
}
