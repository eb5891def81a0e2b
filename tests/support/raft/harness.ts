/**
 * Drives Raft servers without real clocks, sockets or disks.
 *
 * A {@linkcode TestServer} has a manual clock and a fake disk. Writes stay pending until the test completes
 * them, and only completed writes survive {@linkcode TestServer.restart}. `RaftCluster` (`cluster.ts`)
 * connects several servers.
 *
 * @module
 */
import { ADDRESS_BOOK, isReachableAt } from "../../../src/config/addresses/mod.ts";
import { assert, assertEquals } from "@std/assert";
import { decodeMembership, encodeMembership } from "../../../packraft/mod.ts";
import {
  type Configuration,
  type DiskState,
  type Entry,
  type HardState,
  type Input,
  lastIndexAfter,
  type Member,
  type MemberAddress,
  type MemberChange,
  type NodeId,
  NOTHING_RECOVERED,
  type PeerMessage,
  type Persist,
  type RaftOptions,
  RaftServer,
  type RaftView,
  type Ready,
  type Recovered,
} from "../../../src/raft/mod.ts";
import { appendResponse, emptyReady, isEmptyReady, preVoteResponse, voteResponse } from "./messages.ts";

export const HEARTBEAT_MS = 30;
export const ELECTION_MIN_MS = 180;
export const ELECTION_MAX_MS = 360;

export interface TestOptions extends Partial<Omit<RaftOptions, "id">> {
  readonly hardState?: HardState;
  readonly entries?: readonly Entry[];
  readonly nowMs?: number;
  /** The initial disk state. Persisting a hard state resets it to "intact". */
  readonly diskState?: DiskState;
  /** The digest after applying the entry at `index`. If omitted, no digests are reported. */
  readonly hashAfter?: (index: number) => number;
}

export function initialConfiguration(
  voters: readonly NodeId[],
  learners: readonly NodeId[] = [],
): Configuration {
  const member = (role: Member["role"]) => (id: NodeId): Member => (
    {
      id,
      host: "127.0.0.1",
      peerPort: 8_000 + id,
      clientPort: 9_000 + id,
      role,
      incarnation: 0,
      admission: 0,
    }
  );
  const members = [...voters.map(member("voter")), ...learners.map(member("learner"))];
  return {
    index: 0,
    term: 0,
    clusterUid: "",
    hasAddresses: false,
    members: members.sort((a, b) => a.id - b.id),
  };
}

/** One server, its disk and its state machine. */
export class TestServer {
  readonly options: RaftOptions;
  /** What would survive a crash. */
  disk: { hardState: HardState; entries: Entry[]; commitIndex: number; diskState: DiskState };
  /** Writes that were issued but are not durable yet. */
  pendingWrites: Persist[] = [];
  /** Entries passed to the state machine since the last restart. */
  applied: Entry[] = [];
  /** Tokens of the reads that are ready to be served, in order. */
  reads: number[] = [];
  nowMs: number;
  #hashAfter: ((index: number) => number) | undefined;
  #server: RaftServer;

  constructor(id: NodeId, voters: readonly NodeId[], options: TestOptions = {}) {
    const { hardState = { currentTerm: 0, votedFor: 0 }, entries = [], nowMs = 0, ...more } = options;
    const { diskState = "intact", hashAfter, ...rest } = more;
    this.options = {
      id,
      configuration: initialConfiguration(voters),
      codec: { encode: encodeMembership, decode: decodeMembership },
      addresses: ADDRESS_BOOK,
      heartbeatMs: HEARTBEAT_MS,
      electionTimeoutMs: { min: ELECTION_MIN_MS, max: ELECTION_MAX_MS },
      maxAppendBytes: 1 << 20,
      keptLogBytes: 0,
      maxInflightAppends: 16,
      maxInflightBytes: 1 << 24,
      clockOrigin: 0,
      random: () => 0.5,
      ...rest,
    };
    this.disk = { hardState, entries: [...entries], commitIndex: 0, diskState };
    this.#hashAfter = hashAfter;
    this.nowMs = nowMs;
    this.#server = new RaftServer(this.options, this.#recovered(), nowMs);
  }

  get id(): NodeId {
    return this.options.id;
  }

  get view(): RaftView {
    return this.#server.view();
  }

  advertisedAddress(listenAddress: MemberAddress) {
    return this.#server.advertisedAddress((address) => isReachableAt(address, listenAddress));
  }

  get log(): Entry[] {
    return this.view.log.slice(0, this.view.lastLogIndex);
  }

  step(input: Input): void {
    this.#server.step(input);
  }

  /** Delivers a message and returns the immediate output, without completing writes or applies. */
  receive(from: NodeId, message: PeerMessage): Ready {
    this.step({ kind: "message", from, message });
    return this.take();
  }

  /** Delivers a message, settles and returns the combined output. */
  receiveDurably(from: NodeId, message: PeerMessage): Ready {
    this.step({ kind: "message", from, message });
    return this.settle();
  }

  /** Takes the next `Ready`. Its write and committed entries are recorded but not reported as complete. */
  take(): Ready {
    const ready = this.#server.ready();
    if (ready.persist !== undefined) this.pendingWrites.push(ready.persist);
    this.applied.push(...ready.committed);
    this.reads.push(...ready.reads);
    return ready;
  }

  /** Completes the oldest pending write. */
  finishWrite(): void {
    const persist = this.pendingWrites.shift();
    assert(persist !== undefined, `node ${this.id} has no pending write`);
    this.#write(persist, persist.entries.length);
    this.step({ kind: "persisted", sequence: persist.sequence });
  }

  /** Reports all committed entries taken so far as applied. */
  finishApply(): void {
    const upTo = endOf(this.applied);
    const hashAfter = this.#hashAfter;
    const digests = hashAfter === undefined
      ? []
      : this.applied.slice(this.view.lastApplied).map(({ index }) => hashAfter(index));
    this.step({ kind: "applied", upTo, digests });
  }

  /** Completes writes and applies until the server is idle. Returns the combined output. */
  settle(): Ready {
    let all = emptyReady();
    for (;;) {
      const ready = this.take();
      const hasWork = this.pendingWrites.length > 0 || this.view.lastApplied < endOf(this.applied);
      while (this.pendingWrites.length > 0) this.finishWrite();
      this.finishApply();
      if (isEmptyReady(ready) && !hasWork) return all;
      all = mergeReady(all, ready);
    }
  }

  /** Advances the clock. */
  wait(ms: number): void {
    this.nowMs += ms;
    this.step({ kind: "time", nowMs: this.nowMs });
  }

  /** Advances the clock to the server's next deadline. */
  waitForWake(): void {
    this.wait(this.#server.nextWakeMs() - this.nowMs);
  }

  nextWakeMs(): number {
    return this.#server.nextWakeMs();
  }

  propose(token: number, text = `command ${token}`): void {
    this.step({ kind: "propose", proposals: [{ token, data: new TextEncoder().encode(text) }] });
  }

  read(token: number): void {
    this.step({ kind: "read", token });
  }

  /** A read that a follower may serve. */
  readAny(token: number): void {
    this.step({ kind: "read", token, allowFollower: true });
  }

  changeMembers(token: number, change: MemberChange): void {
    this.step({ kind: "changeMembers", token, change });
  }

  transfer(token: number, to: NodeId): void {
    this.step({ kind: "transfer", token, to });
  }

  /**
   * Crashes and restarts the server. Pending writes are lost, except for the first `kept` and a torn prefix
   * of the next one: `keptEntries` entries, and the hard state that precedes them.
   */
  restart(kept = 0, keptEntries = 0): void {
    for (const [at, persist] of this.pendingWrites.entries()) {
      if (at < kept) this.#write(persist, persist.entries.length);
      else if (at === kept && keptEntries > 0) this.#write(persist, keptEntries);
    }
    this.pendingWrites = [];
    this.applied = [];
    this.reads = [];
    this.#server = new RaftServer(this.options, this.#recovered(), this.nowMs);
  }

  /** Restarts with an empty disk. */
  wipe(): void {
    this.disk = {
      hardState: { currentTerm: 0, votedFor: 0 },
      entries: [],
      commitIndex: 0,
      diskState: "empty",
    };
    this.pendingWrites = [];
    this.restart();
  }

  #write(persist: Persist, entryCount: number): void {
    if (persist.hardState !== undefined) {
      this.disk.hardState = persist.hardState;
      this.disk.diskState = "intact";
    }
    this.disk.commitIndex = Math.max(this.disk.commitIndex, persist.commitIndex ?? 0);
    for (const entry of persist.entries.slice(0, entryCount)) {
      const { entries } = this.disk;
      while ((entries.at(-1)?.index ?? 0) >= entry.index) entries.pop();
      assert(entry.index === endOf(entries) + 1, `node ${this.id} writes a gap before ${entry.index}`);
      entries.push(entry);
    }
  }

  #recovered(): Recovered {
    const { hardState, entries, commitIndex, diskState } = this.disk;
    return { ...NOTHING_RECOVERED, hardState, entries: [...entries], commitIndex, diskState };
  }
}

/** A Lehmer generator of uniform numbers in [0, 1). */
export function seededRandom(seed: number): () => number {
  let state = 1 + (seed * 7919) % 2147483646;
  return () => {
    state = (state * 48271) % 2147483647;
    return (state - 1) / 2147483646;
  };
}

function endOf(entries: readonly Entry[]): number {
  return lastIndexAfter({ index: 0 }, entries);
}

function mergeReady(a: Ready, b: Ready): Ready {
  return {
    messages: [...a.messages, ...b.messages],
    persist: b.persist ?? a.persist,
    committed: [...a.committed, ...b.committed],
    accepted: [...a.accepted, ...b.accepted],
    reads: [...a.reads, ...b.reads],
    rejected: [...a.rejected, ...b.rejected],
    transferred: [...a.transferred, ...b.transferred],
    chunksToSend: [...a.chunksToSend, ...b.chunksToSend],
    chunksToStore: [...a.chunksToStore, ...b.chunksToStore],
    events: [...a.events, ...b.events],
  };
}

/** Creates a leader of `term` on which `entries` and its no-op are durable. */
export function createLeader(
  voters: readonly NodeId[],
  term: number,
  entries: readonly Entry[] = [],
  options: TestOptions = {},
): TestServer {
  const [id, ...others] = voters;
  assert(id !== undefined);
  const server = new TestServer(id, voters, {
    ...options,
    entries,
    hardState: { currentTerm: term - 1, votedFor: 0 },
  });
  server.waitForWake();
  server.settle();
  for (const from of others) server.receiveDurably(from, preVoteResponse(term - 1, term));
  for (const from of others) server.receiveDurably(from, voteResponse(term));
  assertEquals(server.view.role, "leader");
  return server;
}

/**
 * Creates a leader whose no-op is applied, so it can change membership, transfer leadership and serve reads.
 */
export function createSettledLeader(
  voters: readonly NodeId[],
  term: number,
  entries: readonly Entry[] = [],
  options: TestOptions = {},
): TestServer {
  const leader = createLeader(voters, term, entries, options);
  for (const from of voters.slice(1)) acknowledge(leader, from);
  assertEquals(leader.view.lastApplied, leader.view.lastLogIndex);
  return leader;
}

/** Acknowledges the log up to `matchIndex` and the latest read round on behalf of `from`. */
export function acknowledge(
  leader: TestServer,
  from: NodeId,
  matchIndex = leader.view.lastLogIndex,
): Ready {
  const { roleState, currentTerm } = leader.view;
  const readRound = roleState.name === "leader" ? roleState.reads.round : 0;
  return leader.receiveDurably(
    from,
    appendResponse({ term: currentTerm, matchIndex, prevLogIndex: matchIndex, readRound }),
  );
}
