/**
 * The state of a server (Figure 2, "State"), which the handlers share. It is plain data, with the few steps that more
 * than one handler takes.
 *
 * @module
 */
import { Clocks } from "./time/clocks.ts";
import { Configurations, isNewer, memberOf, votersOf } from "./membership/configurations.ts";
import { RaftLog } from "./log/log.ts";
import { assertMayTruncate } from "./integrity/assertions.ts";
import { LAST_NUMBER } from "./integrity/range_checks.ts";
import type { RaftOptions } from "./options.ts";
import { Outbox } from "./outbox.ts";
import { Rivals } from "./rejoin/duplicate_ids.ts";
import type { Role } from "./role.ts";
import { type LogEnd, RAFT_RULES, type Rules } from "./rules.ts";
import { StateHashes } from "./integrity/state_hashes.ts";
import type {
  Configuration,
  Doubt,
  Entry,
  LogPosition,
  Member,
  Membership,
  NodeId,
  Recovered,
} from "./types.ts";

/** How long a commit may be unknown to the disk while nothing else is written. */
const RECORD_COMMIT_AFTER_MS = 1_000;

export class ServerState {
  readonly options: RaftOptions;
  readonly rules: Rules;
  readonly log: RaftLog;
  readonly configurations: Configurations;
  readonly outbox: Outbox;

  // Persistent, with the log.
  currentTerm: number;
  votedFor: NodeId;
  /** The index of the entry with which the present life began; 0 for the cluster's own beginning (`incarnations.ts`). */
  life: number;
  /** A server whose log ends before this must not lead. This server's own log may end before it (`moved_cluster.ts`). */
  owedEnd: LogPosition | undefined;
  /** The newest snapshot, which stands for all entries up to its index; index 0 if there is none. */
  snapshot: LogPosition;

  // Volatile.
  /** The highest index known to be committed. */
  commitIndex: number;
  /** The highest index that the disk knows to be committed, and since when it has not grown. */
  #recorded = { commitIndex: -1, sinceMs: 0 };
  /** The highest index handed out to be applied. */
  handedToApply: number;
  /** The highest index that the application has reported as applied. */
  lastApplied: number;
  role: Role = newFollower();
  /** The hashes of the state machine after the entries applied last. */
  readonly stateHashes = new StateHashes();
  readonly clocks = new Clocks();
  /** The feature level that each node knows, as it said last. */
  readonly levels = new Map<NodeId, number>();
  /** The newest round that the leader of currentTerm has named, in this life. */
  heardRound = 0;
  /** Whether clients wait to hear of what is applied here. */
  isWatched = false;
  /** The tokens of requests that wait to hear that this node's successor leads. */
  transferTokens: number[] = [];
  /** Whether this server yielded to another candidate the last time that one stood. */
  hasYielded = false;
  /** Nothing is applied before this time, because a snapshot is arriving that will take the place of it. */
  appliesFromMs = -Infinity;
  /**
   * The entry that removed this node, since when it waits for an entry that takes it in again, and how often it has
   * waited.
   */
  removal: { readonly index: number; sinceMs: number; waits: number; isTold: boolean } | undefined;
  /** The servers that find this server's term absurd, as far as people were told. */
  readonly disbelievers = new Set<NodeId>();
  /** Which numbers have come to their end, as far as people were told. */
  readonly toldEnds = new Set<"term" | "entry">();
  /** How often it has waited in vain for a leader, since it knows that it must not lead itself. */
  waitsInDebt = 0;
  readonly rivals: Rivals;
  doubt: Doubt | undefined;
  /** Since the start of this life, by the clock that measures ages (`staleness.ts`). */
  steadyMs = 0;
  /** All writes that were answered before the clock showed this are applied here; undefined if that was never so. */
  currentMs: number | undefined;
  /** `currentMs` becomes `sinceMs` as soon as `upTo` is applied. */
  applying: { readonly upTo: number; readonly sinceMs: number } | undefined;
  #voters: { readonly of: Configuration | undefined; readonly ids: readonly NodeId[] } = {
    of: undefined,
    ids: [],
  };
  nowMs: number;
  /** When a server that is not a leader stands for election. */
  electionDeadlineMs = 0;

  constructor(options: RaftOptions, recovered: Recovered, nowMs: number) {
    this.options = options;
    this.rules = options.rules ?? RAFT_RULES;
    this.log = new RaftLog(recovered.base, recovered.entries);
    this.configurations = new Configurations(options.codec, options.configuration, recovered.entries);
    this.currentTerm = recovered.hardState.currentTerm;
    this.votedFor = recovered.hardState.votedFor;
    this.life = recovered.hardState.life ?? 0;
    this.owedEnd = recovered.hardState.owedEnd;
    this.doubt = recovered.hardState.doubt;
    this.snapshot = recovered.snapshot;
    // What a snapshot stands for is committed, and the state machine was restored from it.
    this.commitIndex = Math.max(this.snapshot.index, Math.min(recovered.commitIndex, this.log.lastIndex));
    this.outbox = new Outbox(this.commitIndex);
    this.handedToApply = this.snapshot.index;
    this.lastApplied = this.snapshot.index;
    this.nowMs = nowMs;
    this.rivals = new Rivals(options.electionTimeoutMs.max);
  }

  get id(): NodeId {
    return this.options.id;
  }

  /** The configuration that counts. */
  get configuration(): Configuration {
    return this.rules.configurationInForce(
      this.configurations.newest,
      this.configurations.committed(this.commitIndex),
    );
  }

  get committedConfiguration(): Configuration {
    return this.configurations.committed(this.commitIndex);
  }

  /** All who may vote, this server among them if it may. */
  get voters(): readonly NodeId[] {
    // This is read several times for each answer of a follower, and hardly ever changes.
    const { configuration } = this;
    if (this.#voters.of !== configuration) {
      this.#voters = { of: configuration, ids: votersOf(configuration) };
    }
    return this.#voters.ids;
  }

  get isVoter(): boolean {
    return this.isCounted(this.id);
  }

  /** Whether the votes and answers of `node` count. */
  isCounted(node: NodeId): boolean {
    return this.rules.counts(memberOf(this.configuration, node)?.role);
  }

  /**
   * Whether the log has the configuration by which this server would count votes, and with it the entry of its own
   * life. A server that has just begun a new life was told who the members are, and forgets that when it stops. Its log
   * may be so old that it would count earlier lives of others. If the log has a later life of this server, its own
   * vote would be that of an earlier life.
   */
  get knowsLives(): boolean {
    const { configurations: { newest }, log, life, id } = this;
    const isInLog = newest.index <= log.base.index || log.termAt(newest.index) === newest.term;
    return isInLog && life === (memberOf(newest, id)?.life ?? life);
  }

  get quorum(): number {
    return this.rules.quorum(this.voters.length);
  }

  /** The members without this server. */
  get others(): Member[] {
    return this.configuration.members.filter(({ id }) => id !== this.id);
  }

  get logEnd(): LogEnd {
    return { lastLogIndex: this.log.lastIndex, lastLogTerm: this.log.lastTerm };
  }

  /** The end that a candidate's log must reach to get this server's vote: its own end, or one that this server owes. */
  get neededEnd(): LogEnd {
    const { owedEnd, logEnd } = this;
    if (owedEnd === undefined || !this.isInDebt) return logEnd;
    return { lastLogIndex: owedEnd.index, lastLogTerm: owedEnd.term };
  }

  /** Whether its log ends before the end that it owes: then it must not lead. */
  get isInDebt(): boolean {
    return this.owedEnd !== undefined &&
      isNewer(this.owedEnd, { index: this.log.lastIndex, term: this.log.lastTerm });
  }

  /**
   * Whether there is no term after `currentTerm`, or no entry after the last: nobody can be elected here any more. That
   * is told once.
   */
  isAtEnd(currentTerm = this.currentTerm): boolean {
    const end = currentTerm >= LAST_NUMBER ? "term" : this.log.lastIndex >= LAST_NUMBER ? "entry" : undefined;
    if (end === undefined) return false;
    if (!this.toldEnds.has(end)) this.outbox.tell({ kind: "atEnd", what: end });
    this.toldEnds.add(end);
    return true;
  }

  /** Sets term and vote, in memory and on their way to the disk. */
  setHardState(currentTerm: number, votedFor: NodeId): void {
    if (currentTerm === this.currentTerm && votedFor === this.votedFor) return;
    if (currentTerm !== this.currentTerm) this.heardRound = 0; // another leader counts its own rounds
    this.currentTerm = currentTerm;
    this.votedFor = votedFor;
    if (votedFor !== 0 && this.doubt?.kind === "vouchedFor" && this.doubt.firstVoteTerm === 0) {
      this.doubt = { kind: "vouchedFor", firstVoteTerm: currentTerm };
    }
    this.#persistHardState();
  }

  /** Writes to the disk that it was put back. Else a restart would make this server whole. */
  notePutBack(): void {
    this.doubt = { kind: "putBack" };
    this.#persistHardState();
  }

  /** Enters `term` without a vote in it, and writes that to the disk even if nothing has changed. */
  enterTerm(term: number, owedEnd?: LogPosition): void {
    this.currentTerm = term;
    this.votedFor = 0;
    this.owedEnd = owedEnd;
    this.#persistHardState();
  }

  /** Begins a new life in the term of the leader that has noted it, as a server that voted for this leader. */
  beginLife(term: number, leader: NodeId, life: number): void {
    this.life = life;
    this.owedEnd = undefined;
    this.doubt = undefined;
    // Its disk may know of this term or a later one. No server goes back, and a vote that the disk knows stays as it
    // was. In a later term the server may have forgotten its vote: there it records one for itself, so that nobody else
    // gets one.
    const known = this.currentTerm < term ? 0 : this.votedFor;
    this.votedFor = known || (this.currentTerm > term ? this.id : leader);
    this.currentTerm = Math.max(this.currentTerm, term);
    this.#persistHardState();
  }

  #persistHardState(): void {
    const { currentTerm, votedFor, life, owedEnd, doubt } = this;
    this.outbox.persistHardState({
      currentTerm,
      votedFor,
      ...(life === 0 ? {} : { life }),
      ...(owedEnd === undefined ? {} : { owedEnd }),
      ...(doubt === undefined ? {} : { doubt }),
    });
  }

  /** Appends a configuration to the log of a leader: the present one with these changes. */
  appendMembership(changes: Partial<Membership>): void {
    const index = this.log.lastIndex + 1;
    const { index: _index, term: _term, ...membership } = this.configuration;
    const data = this.options.codec.encode({ ...membership, ...changes });
    this.appendEntry({ index, term: this.currentTerm, kind: "configuration", data });
  }

  /** Appends an entry, in memory and on its way to the disk. */
  appendEntry(entry: Entry): void {
    this.log.append(entry);
    this.outbox.persistEntry(entry);
    if (!this.configurations.append(entry)) return;
    this.#tellConfiguration(`entry ${entry.index}`);
  }

  /** Removes all entries after `after`, which a leader has contradicted. */
  truncateAfter(after: number): void {
    assertMayTruncate(this, after);
    this.log.truncateAfter(after);
    this.outbox.truncateAfter(after);
    const keeps = ({ index }: Configuration) => this.rules.keepsConfiguration(index, after);
    if (this.configurations.truncate(keeps)) {
      this.#tellConfiguration("the newer one is gone from the log");
    }
  }

  /** Takes in a committed configuration that another server has told of. */
  advanceConfiguration(configuration: Configuration): void {
    this.configurations.advance(configuration);
    this.#tellConfiguration("the others have it so");
  }

  #tellConfiguration(reason: string): void {
    this.outbox.tell({ kind: "configuration", configuration: this.configurations.newest, reason });
  }

  /** Whether the log contains the last entry that a snapshot stands for. */
  keepsLog({ index, term }: LogPosition): boolean {
    return this.rules.keepsLog(this.log.termAt(index), term);
  }

  /** Replaces the log up to `position` by a snapshot; the whole log, if it does not contain that position. */
  installSnapshot(position: LogPosition, configuration: Configuration): void {
    const { index } = this.configurations.newest;
    if (this.keepsLog(position)) {
      this.configurations.advance(configuration);
    } else {
      assertMayTruncate(this, position.index - 1);
      this.log.reset(position);
      this.outbox.resetLog();
      this.configurations.restart(configuration);
    }
    if (this.configurations.newest.index !== index) this.#tellConfiguration("the snapshot has it so");
    this.log.markDurable(position.index);
    this.clocks.stampedMs = this.clocks.ranMs;
    this.snapshot = position;
    this.commitIndex = Math.max(this.commitIndex, position.index);
    this.handedToApply = position.index;
    this.lastApplied = position.index;
  }

  /**
   * Whether to record what is committed though there is nothing else to write. That is due at once if it includes the
   * membership, which says which cluster this is. Otherwise it is due when nothing has been written for a while.
   */
  isCommitDue(): boolean {
    const { recordedCommit } = this.outbox;
    if (this.role.name === "rejoining" || this.commitIndex <= recordedCommit) return false;
    if (this.#recorded.commitIndex !== recordedCommit) {
      this.#recorded = { commitIndex: recordedCommit, sinceMs: this.nowMs };
    }
    return this.committedConfiguration.index > recordedCommit ||
      this.nowMs - this.#recorded.sinceMs >= RECORD_COMMIT_AFTER_MS;
  }

  /** Draws a new election timeout, so that split votes are rare and resolve themselves (section 5.2). */
  resetElectionTimer(): void {
    const { min, max } = this.options.electionTimeoutMs;
    this.electionDeadlineMs = this.nowMs + min + this.options.random() * (max - min);
  }
}

/** A follower that knows no leader yet. */
export function newFollower(): Role & { name: "follower" } {
  const reads = { waiting: [], round: 0, asked: [], askedMs: 0, confirmed: [] };
  return {
    name: "follower",
    leader: 0,
    heardMs: -Infinity,
    hasWaited: false,
    contradiction: undefined,
    reads,
  };
}
