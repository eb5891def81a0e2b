/**
 * Checks Raft's safety properties (Figure 3 of the paper) and the durability rules after every step, against
 * the history of the whole run.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { Entry, NodeId, Outgoing, Ready } from "../../src/raft/mod.ts";
import type { RaftCluster } from "./cluster.ts";
import type { TestServer } from "../support/raft/harness.ts";

interface Committed {
  readonly entry: Entry;
  /** The term of the leader that committed it. */
  readonly inTerm: number;
}

/** A server's last observed state. Cleared on restart. */
interface Seen {
  readonly currentTerm: number;
  readonly commitIndex: number;
  /** Its log, if it was a leader. */
  readonly leaderLog: readonly Entry[] | undefined;
}

export class Invariants {
  readonly #cluster: RaftCluster;
  readonly #committed: Committed[] = [];
  /** The leader of each term. */
  readonly #leaders = new Map<number, NodeId>();
  /** The votes sent so far, by voter and term. */
  readonly #votes = new Map<string, NodeId>();
  /**
   * The entry and previous term for each index and term. If all logs agree on these, Log Matching follows by
   * induction.
   */
  readonly #known = new Map<string, { readonly entry: Entry; readonly prevTerm: number }>();
  readonly #seen = new Map<NodeId, Seen>();
  /** How many entries were committed when each read arrived. */
  readonly #readFloors = new Map<number, number>();

  constructor(cluster: RaftCluster) {
    this.#cluster = cluster;
    for (const server of cluster.servers.values()) this.check(server);
  }

  get committedCount(): number {
    return this.#committed.length;
  }

  get terms(): number {
    return this.#leaders.size;
  }

  /** Records a restart, after which volatile state may regress but durable state may not. */
  restarted(server: TestServer): void {
    this.#seen.delete(server.id);
    assertEquals(server.view.currentTerm, server.disk.hardState.currentTerm);
    this.check(server);
  }

  /** Records a read, which must see everything committed on any server so far. */
  readArrived(token: number): void {
    this.#readFloors.set(token, this.#committed.length);
  }

  /** Checks a `Ready` that was just taken from `server`. */
  checkReady(server: TestServer, ready: Ready): void {
    for (const outgoing of ready.messages) this.#checkMessage(server, outgoing);
    for (const token of ready.reads) {
      const floor = this.#readFloors.get(token) ?? 0;
      assert(
        server.applied.length >= floor,
        `stale read: node ${server.id} read at index ${server.applied.length}, but ${floor} was committed`,
      );
    }
    for (const entry of ready.committed) {
      assertEquals(this.#committed[entry.index - 1]?.entry, entry, `state machine safety at ${entry.index}`);
    }
  }

  /** Checks `server` after a step. */
  check(server: TestServer): void {
    const { id, view } = server;
    const { currentTerm, commitIndex, lastLogIndex } = view;
    const log = server.log;
    const seen = this.#seen.get(id);
    assert(server.applied.length <= commitIndex && commitIndex <= lastLogIndex, `node ${id}: index order`);
    assert(currentTerm >= (seen?.currentTerm ?? 0), `node ${id}: currentTerm decreased`);
    assert(commitIndex >= (seen?.commitIndex ?? 0), `node ${id}: commitIndex decreased`);
    this.#checkLogMatching(log);
    this.#checkDurable(server, log);
    this.#checkCommitted(server, log);
    if (view.role === "leader") this.#checkLeader(server, log, seen);
    this.#seen.set(id, { currentTerm, commitIndex, leaderLog: view.role === "leader" ? log : undefined });
  }

  #checkLogMatching(log: readonly Entry[]): void {
    let prevTerm = 0;
    for (const [at, entry] of log.entries()) {
      assertEquals(entry.index, at + 1, "a gap in a log");
      assert(entry.term >= prevTerm, "terms decrease within a log");
      const key = `${entry.index}@${entry.term}`;
      const known = this.#known.get(key);
      if (known === undefined) this.#known.set(key, { entry, prevTerm });
      else assert(known.prevTerm === prevTerm && known.entry === entry, `log matching at ${key}`);
      prevTerm = entry.term;
    }
  }

  /** Every entry up to `durableIndex` must be on disk. */
  #checkDurable({ id, view, disk }: TestServer, log: readonly Entry[]): void {
    for (let at = 0; at < view.log.durableIndex; at++) {
      assert(disk.entries[at] === log[at], `node ${id}: entry ${at + 1} is not durable`);
    }
  }

  #checkCommitted({ id, view }: TestServer, log: readonly Entry[]): void {
    for (const entry of log.slice(0, view.commitIndex)) {
      const committed = this.#committed[entry.index - 1];
      if (committed !== undefined) {
        assert(committed.entry === entry, `node ${id}: committed entry ${entry.index} differs`);
        continue;
      }
      this.#committed.push({ entry, inTerm: view.currentTerm });
      const voters = view.configuration.members.filter(({ role }) => role === "voter").map(({ id }) => id);
      const holders = voters.filter((voter) =>
        this.#cluster.server(voter).disk.entries[entry.index - 1] === entry
      );
      assert(
        holders.length > voters.length / 2,
        `node ${id} commits ${entry.index}, which is durable on ${holders.length} of ${voters.length}`,
      );
    }
  }

  #checkLeader({ id, view }: TestServer, log: readonly Entry[], seen: Seen | undefined): void {
    const term = view.currentTerm;
    const leader = this.#leaders.get(term);
    assert(leader === undefined || leader === id, `term ${term} has two leaders, ${leader} and ${id}`);
    if (leader === undefined) {
      this.#leaders.set(term, id);
      for (const { entry, inTerm } of this.#committed) {
        if (inTerm < term) {
          assert(
            log[entry.index - 1] === entry,
            `leader completeness: node ${id} in term ${term} lacks ${entry.index}`,
          );
        }
      }
    }
    if (seen?.leaderLog !== undefined && seen.currentTerm === term) {
      assert(seen.leaderLog.every((entry, at) => log[at] === entry), `node ${id}: leader append-only`);
    }
  }

  /** A message may be sent only once the state it reports is durable, and a node votes once per term. */
  #checkMessage({ id, disk }: TestServer, { to, message }: Outgoing): void {
    const { currentTerm, votedFor } = disk.hardState;
    assert(to !== id, `node ${id} sends to itself`);
    switch (message.type) {
      case "RequestVoteRequest":
        this.#recordVote(id, message.term, id);
        assert(
          currentTerm > message.term || votedFor === id,
          `node ${id} campaigns before its vote is durable`,
        );
        break;
      case "RequestVoteResponse":
        if (!message.voteGranted) break;
        this.#recordVote(id, message.term, to);
        assert(currentTerm > message.term || votedFor === to, `node ${id}'s vote is not durable`);
        break;
      case "AppendEntriesResponse":
        assert(currentTerm >= message.term, `node ${id} sends a term that is not durable`);
        if (!message.success || currentTerm > message.term) break;
        assert(
          disk.entries.length >= message.matchIndex,
          `node ${id} acknowledges ${message.matchIndex}, ${disk.entries.length} are durable`,
        );
        break;
      case "AppendEntriesRequest":
        assert(currentTerm >= message.term, `node ${id} leads a term that is not durable`);
        assertEquals(this.#leaders.get(message.term), id, "only the leader of a term sends entries in it");
        break;
    }
  }

  #recordVote(voter: NodeId, term: number, candidate: NodeId): void {
    const key = `${voter} in ${term}`;
    const votedFor = this.#votes.get(key);
    assert(votedFor === undefined || votedFor === candidate, `double vote by node ${key}`);
    this.#votes.set(key, candidate);
  }
}
