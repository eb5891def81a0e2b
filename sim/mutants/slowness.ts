/**
 * Bugs that show only when a disk or link is slow.
 *
 * @module
 */
import type { Platform } from "../../src/runtime/mod.ts";
import { invoke } from "../../src/storage/mod.ts";
import type { Mutant, MutantHooks } from "../mutant.ts";
import { withOverrides } from "./platforms.ts";

function syncsOnEventLoop(platform: Platform): Platform {
  return withOverrides(platform, {
    callDisk(call, onResult, onError) {
      if (call.method !== "sync") return platform.callDisk(call, onResult, onError);
      try {
        invoke(call);
        platform.soon(() => onResult(undefined));
      } catch (error) {
        platform.soon(() => onError(error));
      }
    },
  });
}

/**
 * Returns hooks that replace the nonces of a node's ReadIndex requests with 1, 2, 3 and so on, and restore
 * them in the responses. `rounds` collects the original nonces. A response is dropped unless `accepts`
 * returns true for its number.
 */
function numbersReadRequests(rounds: number[], accepts: (number: number) => boolean): MutantHooks {
  return {
    send: (message) =>
      message.type === "ReadIndexRequest" ? { ...message, round: rounds.push(message.round) } : message,
    receive(message) {
      if (message.type !== "ReadIndexResponse") return message;
      return accepts(message.round) ? { ...message, round: rounds[message.round - 1] ?? 0 } : undefined;
    },
  };
}

export const SLOWNESS_MUTANTS: readonly Mutant[] = [
  {
    name: "fixed-election-timeout",
    summary: "the election timeout never lengthens, so a slow cluster keeps no leader",
    origin: "drafty, when it was tuned on loopback",
    rules: { adaptsElectionTimeout: () => false },
    scenario: "stays-slow",
  },
  {
    name: "late-votes-dropped",
    summary: "a candidate discards the votes that arrive after its election timeout",
    origin: "drafty: 88 terms in 30 s with 150 ms fsyncs",
    hooks: () => ({
      receive: (message, _from, { role }) =>
        message.type === "RequestVoteResponse" && role === "preCandidate" ? undefined : message,
    }),
    scenario: "late-vote",
  },
  {
    name: "late-vote-counts-again",
    summary: "a late vote counts in the candidate's next election",
    origin: "a pitfall of accepting late votes",
    hooks: () => ({
      receive: (message, _from, { currentTerm }) =>
        message.type === "RequestVoteResponse" ? { ...message, requestTerm: currentTerm } : message,
    }),
    scenario: "vote-of-earlier-term",
  },
  {
    name: "late-read-index-dropped",
    summary: "a follower accepts a ReadIndex response only for its latest retry",
    origin: "drafty: follower reads hung at a round-trip time of 150 ms",
    hooks: () => {
      const rounds: number[] = [];
      return numbersReadRequests(rounds, (number) => number === rounds.length);
    },
    scenario: "stays-slow",
  },
  {
    name: "late-read-index-covers-all",
    summary: "a late ReadIndex response also confirms reads that arrived after its request",
    origin: "a pitfall of keeping the nonce across retries",
    rules: { readRequestsCovered: (_position, inFlightCount) => inFlightCount },
    scenario: "late-read-index",
  },
  {
    name: "read-index-survives-restart",
    summary: "a restarted follower accepts a ReadIndex response to its previous process",
    origin: "a counter used as a nonce",
    hooks: () => {
      const rounds: number[] = [];
      return { ...numbersReadRequests(rounds, () => true), afterStart: () => rounds.length = 0 };
    },
    scenario: "read-index-before-restart",
  },
  {
    name: "blocking-fsync",
    summary: "a node fsyncs on its event loop",
    origin: "drafty: one slow fsync deposed the leader",
    hooks: () => ({ platform: syncsOnEventLoop }),
  },
  {
    name: "heartbeat-waits-for-fsync",
    summary: "a follower answers no heartbeat until the entries before it are durable",
    origin: "drafty: reads waited for the followers' disks",
    hooks: () => ({
      send: (message, _to, { log }) =>
        message.type === "AppendEntriesResponse" && message.success && message.prevLogIndex > log.durableIndex
          ? undefined
          : message,
    }),
    scenario: "stays-slow",
  },
  {
    name: "heartbeat-acks-unsynced",
    summary: "a heartbeat response acknowledges entries whose fsync is still in flight",
    origin: "a pitfall of answering heartbeats during an fsync",
    hooks: () => ({
      send: (message) =>
        message.type === "AppendEntriesResponse" && message.success
          ? { ...message, matchIndex: Math.max(message.matchIndex, message.prevLogIndex) }
          : message,
    }),
    scenario: "stays-slow",
  },
];
