/**
 * Checks the invariants in `invariants.ts` after every step, using a global view of all logs, disks and
 * messages.
 *
 * Each hook runs at the earliest point where its invariants could fail and examines only what changed, which
 * keeps continuous checking cheap.
 *
 * @module
 */
import { decodeMembership, type Entry, type PeerMessage, splitBatches } from "../../packraft/mod.ts";
import { checkQuotaResult, decodeCommand, isSingleWrite } from "../../src/kv/mod.ts";
import type {
  Configuration,
  HardState,
  LogPosition,
  NodeId,
  Persist,
  RaftView,
  Recovered,
} from "../../src/raft/mod.ts";
import { LoggedCommand, type WriteResult } from "../../src/state_machine/mod.ts";
import { EtcdChecker } from "../etcd/checker.ts";
import { CorruptedStates } from "../faults/corrupted_states.ts";
import { CommittedMembers, votersIn } from "./committed_members.ts";
import { checkSyncBeforeSend, type DiskRecord } from "./durability_checker.ts";
import { isSameBytes, isSameEntry, SeenEntries } from "./seen_entries.ts";
import { OrderChecker } from "./order_checker.ts";
import { QueueChecker } from "./queue_checker.ts";
import { ReadChecker } from "./read_checker.ts";
import { StoreChecker } from "./store_checker.ts";
import { TimeChecker } from "./time_checker.ts";
import { Violation } from "./violation.ts";

/** The checker's model of one node. */
interface NodeRecord extends DiskRecord {
  hardState: HardState;
  isBlank: boolean;
  readonly durable: Entry[];
  /** Entries that were durable before the disk was damaged or replaced. */
  lost: readonly Entry[];
  /** Whether the disk's contents were replaced since the last start. */
  isDiskReplaced: boolean;
  /**
   * Whether `durable` includes entries that the node never synced. It found them at a start after which it
   * writes nothing until it has rejoined, so a power cut can still lose them.
   */
  hasUnsyncedTail?: boolean;
  /** The first index of the batches that were written but are not durable yet. They replace all from there on. */
  unsyncedIndex?: number | undefined;
  /**
   * Updates this record with the state that the node recovered at startup. Set while that state is not yet
   * durable (`Recovered.needsPersist`), and called once it is.
   */
  onFirstWrite?: (() => void) | undefined;
  snapshotIndex: number;
  /**
   * The node's role after its latest step. Like `roleTerm`, `configuration`, `commitIndex` and `lastApplied`,
   * it describes only the node's current process.
   */
  role: RaftView["role"];
  roleTerm: number;
  configuration: Configuration;
  commitIndex: number;
  lastApplied: number;
  /** The node's term after its latest step. A restart sets it to the recovered term, which may be lower. */
  currentTerm: number;
}

/** The first observed commit of an entry. */
interface Committed {
  readonly term: number;
  /** The currentTerm of the node that was first seen to commit the entry. */
  readonly inTerm: number;
}

interface Applied {
  readonly entry: Entry;
  readonly digest: number;
}

export class Checker {
  readonly #members: CommittedMembers;
  readonly #nodes = new Map<NodeId, NodeRecord>();
  readonly #leaders = new Map<number, NodeId>();
  readonly #votes = new SeenVotes();
  readonly #entries = new SeenEntries();
  readonly #committed: Committed[] = [];
  readonly #applied: Applied[] = [];
  readonly #executedAt = new Map<string, number>();
  readonly store = new StoreChecker();
  readonly queue = new QueueChecker();
  readonly order = new OrderChecker();
  readonly etcd = new EtcdChecker();
  readonly reads = new ReadChecker();
  readonly times = new TimeChecker();
  readonly corruptedStates = new CorruptedStates();
  /** The feature level as of the last entry that any node has applied. */
  featureLevel = 0;
  /**
   * Handles an invariant violation. The default handler throws it, which ends the run. The playground
   * continues instead, to show the consequences. Some violations, such as a crash or a message that is sent
   * before its fsync, bypass this handler and are always thrown.
   */
  onViolation = (violation: Violation): void => {
    throw violation;
  };

  /** @param nodes all hosts, including non-members */
  constructor(nodes: readonly NodeId[], initial: Configuration) {
    this.#members = new CommittedMembers(initial);
    for (const node of nodes) {
      this.#nodes.set(node, {
        hardState: { currentTerm: 0, votedFor: 0 },
        isBlank: false,
        durable: [],
        lost: [],
        isDiskReplaced: false,
        snapshotIndex: 0,
        role: "follower",
        roleTerm: 0,
        configuration: initial,
        commitIndex: 0,
        lastApplied: 0,
        currentTerm: 0,
      });
    }
  }

  /** The highest index known to be committed by any node. */
  get committedUpTo(): number {
    return this.#committed.length;
  }

  /** The committed cluster uid; "" before there is one. */
  get clusterUid(): string {
    return this.#members.newest.clusterUid;
  }

  /** The latest committed configuration, followed by any later ones in any log. */
  activeConfigurations(): Configuration[] {
    return this.#members.active([...this.#nodes.values()].flatMap(({ durable, lost }) => [durable, lost]));
  }

  /** A node's durable state. */
  diskOf(node: NodeId): DiskRecord {
    return this.#recordOf(node);
  }

  /** The disk's contents were replaced, so the next recovery need not match the model. */
  onDiskReplaced(node: NodeId): void {
    this.#recordOf(node).isDiskReplaced = true;
  }

  /**
   * Records that a node's snapshot was deleted. The node's disk is then intact only if its log still covers
   * the snapshot's entries.
   */
  onSnapshotLost(node: NodeId): void {
    this.#recordOf(node).snapshotIndex = 0;
  }

  /** The entry applied at `index`, by whichever node was first. */
  appliedAt(index: number): Entry | undefined {
    return this.#applied[index - 1]?.entry;
  }

  /** The digest of the latest state that any node has reached, or 0 before the first entry. */
  get latestDigest(): number {
    return this.#applied.at(-1)?.digest ?? 0;
  }

  /** Called when a node starts. `digest` is the state machine's digest after restoring any snapshot. */
  onStart(node: NodeId, { entries, ...others }: Recovered, digest: number): void {
    const recovered = { ...others, entries: splitBatches(entries) };
    const record = this.#recordOf(node);
    const isContinued = recovered.diskState === "intact" && !record.isDiskReplaced && !record.hasUnsyncedTail;
    const isLonger = recovered.base.index + recovered.entries.length > record.durable.length;
    record.hasUnsyncedTail = recovered.diskState === "damaged" && (record.hasUnsyncedTail || isLonger);
    if (isContinued) {
      for (const entry of checkRecovery(node, record, recovered)) this.#checkReplaced(node, entry);
    } else record.lost = [...record.durable, ...record.lost.slice(record.durable.length)];
    record.isDiskReplaced = false;
    this.corruptedStates.repair(node);
    this.#checkRestored(node, recovered.snapshot, digest);
    // Reconstruct the compacted prefix from the entries applied so far.
    const log = this.#appliedUpTo(recovered.snapshot.index).slice(0, recovered.base.index);
    log.push(...recovered.entries);
    for (let i = recovered.base.index; i < log.length; i++) {
      this.guard(() => this.#entries.check(node, log, i));
    }
    record.onFirstWrite = () => {
      record.onFirstWrite = record.unsyncedIndex = undefined;
      this.guard(() => this.#votes.check(node, recovered.hardState));
      record.isBlank = recovered.diskState === "empty";
      record.hardState = recovered.hardState;
      record.durable.length = 0;
      for (const entry of log) record.durable.push(entry);
    };
    if (!recovered.needsPersist || !isContinued) record.onFirstWrite();
    record.snapshotIndex = recovered.snapshot.index;
    record.role = "follower";
    record.roleTerm = 0;
    record.commitIndex = recovered.snapshot.index;
    record.lastApplied = recovered.snapshot.index;
    // A term that never became durable may be lost, since no message depending on it was sent.
    record.currentTerm = recovered.hardState.currentTerm;
  }

  /** A snapshot of a node's own state has become durable. */
  onSnapshot(node: NodeId, index: number): void {
    const record = this.#recordOf(node);
    record.onFirstWrite?.();
    record.snapshotIndex = index;
    // Entries covered by the snapshot are durable even if the log lacks them.
    if (record.durable.length < index) {
      record.durable.push(...this.#appliedUpTo(index).slice(record.durable.length));
    }
  }

  /** A node installed a snapshot from the leader. `view` is its state afterwards. */
  onInstalled(node: NodeId, position: LogPosition, digest: number, view: RaftView): void {
    const record = this.#recordOf(node);
    record.onFirstWrite?.();
    this.#checkRestored(node, position, digest);
    this.corruptedStates.repair(node);
    const kept = view.log.lastIndex > position.index ? record.durable.slice(position.index) : [];
    const replaced = record.durable.slice(position.index + kept.length);
    record.durable.length = 0;
    record.durable.push(...this.#appliedUpTo(position.index), ...kept);
    for (const entry of replaced) this.#checkReplaced(node, entry);
    record.snapshotIndex = position.index;
    record.commitIndex = Math.max(record.commitIndex, position.index);
    record.lastApplied = position.index;
  }

  /** Restoring a snapshot must give the same state as applying its entries. */
  #checkRestored(node: NodeId, { index, term }: LogPosition, digest: number): void {
    if (index === 0) return;
    const applied = this.#applied[index - 1];
    if (applied === undefined || applied.entry.term !== term) {
      throw new Violation(
        "state-machine-safety",
        `node ${node} was restored from a snapshot up to entry ${index} of term ${term}, which was never applied`,
      );
    }
    if (applied.digest !== digest) {
      throw new Violation(
        "equal-digest",
        `node ${node} restored a snapshot at entry ${index} whose digest differs from the applied state`,
      );
    }
  }

  #appliedUpTo(index: number): Entry[] {
    return this.#applied.slice(0, index).map(({ entry }) => entry);
  }

  /** A node starts to write a batch, which may or may not survive a crash. */
  onWrite(node: NodeId, { entries: [first] }: Persist): void {
    const record = this.#recordOf(node);
    if (first !== undefined) record.unsyncedIndex = Math.min(first.index, record.unsyncedIndex ?? Infinity);
  }

  /** A batch has become durable on a node's disk. */
  onDurable(node: NodeId, persist: Persist): void {
    const record = this.#recordOf(node);
    record.onFirstWrite?.();
    record.hasUnsyncedTail = false;
    record.unsyncedIndex = undefined;
    if (persist.hardState !== undefined) {
      record.isBlank = false;
      record.hardState = persist.hardState;
      this.guard(() => this.#votes.check(node, record.hardState));
    }
    // A batch delayed by a full disk may be written after a snapshot has covered it. That overwrites nothing.
    const entries = splitBatches(persist.entries).filter(({ index }) => index > record.snapshotIndex);
    const first = entries[0];
    if (first === undefined) return;
    const replaced = record.durable.splice(first.index - 1);
    for (const entry of entries) {
      record.durable.length = entry.index - 1;
      record.durable.push(entry);
      this.guard(() => this.#entries.check(node, record.durable, entry.index - 1));
    }
    for (const entry of replaced) {
      if (record.durable[entry.index - 1]?.term !== entry.term) this.#checkReplaced(node, entry);
    }
  }

  onSend(node: NodeId, to: NodeId, message: PeerMessage): void {
    const record = this.#recordOf(node);
    if (message.type === "RequestVoteRequest") this.#checkVote(node, record, message.term, node);
    if (message.type === "RequestVoteResponse" && message.voteGranted) {
      this.#checkVote(node, record, message.requestTerm, to);
    }
    checkSyncBeforeSend(node, to, message, record);
  }

  #checkVote(node: NodeId, { hardState }: NodeRecord, currentTerm: number, votedFor: NodeId): void {
    this.guard(() => this.#votes.check(node, { ...hardState, currentTerm, votedFor }));
  }

  /**
   * Called when a node has applied an entry, to check that every node applies the same entry with the same
   * effect. `digest` is the state machine's digest after applying the entry, and `version` the entry's.
   */
  onApplied(
    node: NodeId,
    entry: Entry,
    result: WriteResult | undefined,
    digest: number,
    version = entry.index,
  ): void {
    const known = this.#applied[entry.index - 1];
    if (known !== undefined) {
      if (!isSameEntry(known.entry, entry)) {
        const other = known.entry.term === entry.term ? "with different data" : `of term ${known.entry.term}`;
        this.#report(
          "state-machine-safety",
          `node ${node} applied entry ${entry.index} of term ${entry.term}; another node applied one ${other} there`,
        );
      }
      if (known.digest !== digest) {
        this.#report(
          "equal-digest",
          `the digest of node ${node} after entry ${entry.index} differs from that of the first node to apply it`,
        );
      }
      return;
    }
    this.#applied[entry.index - 1] = { entry, digest };
    if (entry.kind === "configuration") this.featureLevel = decodeMembership(entry.data).levels?.length ?? 0;
    this.times.applied(entry);
    this.guard(() => this.store.applied(entry, result, version));
    if (result === undefined || !("index" in result)) return;
    if (result.index !== version) return; // deduplicated, not executed again
    const command = new LoggedCommand(entry);
    const write = `${command.clientId.toHex()}/${command.sequence}`;
    const before = this.#executedAt.get(write);
    if (before !== undefined) {
      this.#report(
        "sessions-apply-once",
        `write ${command.sequence} of a client took effect at entry ${before} and again at entry ${entry.index}`,
      );
    }
    this.#executedAt.set(write, entry.index);
    this.guard(() => this.order.executed(entry.index, command.command));
    if (result.kind === "done" && checkQuotaResult(result.result) !== undefined) return;
    // Other commands never touch the keys used by stale reads.
    if (isSingleWrite(command.command)) this.reads.recordWrite(version, decodeCommand(entry.data));
  }

  /** A node acknowledges a client's write with the version `index`. */
  onAcknowledged(
    node: NodeId,
    index: number,
    write: { readonly clientId: Uint8Array; readonly sequence: number },
    offset = 0,
  ): void {
    const sequence = write.sequence + offset;
    const entry = this.appliedAt(this.store.indexOf(index));
    const command = entry === undefined || entry.kind !== "command" ? undefined : new LoggedCommand(entry);
    if (command?.sequence === sequence && isSameBytes(command.clientId, write.clientId)) return;
    this.#report(
      "acknowledged-is-committed",
      `node ${node} acknowledged client write ${sequence} at entry ${index}, which does not contain that write`,
    );
  }

  /** Called after a node has fully processed its inputs. */
  afterStep(node: NodeId, view: RaftView): void {
    const record = this.#recordOf(node);
    this.#checkOrder(node, record, view);
    const isLeader = view.role === "leader";
    if (isLeader && (record.role !== "leader" || record.roleTerm !== view.currentTerm)) {
      this.#checkNewLeader(node, view);
    }
    this.#checkCommit(node, record.commitIndex, view, isLeader);
    const { configuration } = view;
    const wasLeader = record.role === "leader" && record.roleTerm === view.currentTerm;
    if (isLeader && wasLeader && configuration.index > record.configuration.index) {
      this.#members.checkAppended(
        view,
        record.configuration,
        (other) => {
          const { durable, lost } = this.#recordOf(other);
          return Math.max(durable.length, lost.length);
        },
      );
    }
    record.configuration = configuration;
    record.role = view.role;
    record.roleTerm = view.currentTerm;
    record.currentTerm = view.currentTerm;
    record.commitIndex = view.commitIndex;
    record.lastApplied = view.lastApplied;
  }

  /** A node has learned the leader of a term, possibly itself. */
  onLeader(node: NodeId, term: number, leader: NodeId): void {
    const known = this.#leaders.get(term);
    if (known === undefined) {
      this.#leaders.set(term, leader);
    } else if (known !== leader) {
      this.#report(
        "election-safety",
        `node ${leader} and node ${known} both lead term ${term}, according to node ${node}`,
      );
    }
  }

  /** A node truncated its log after index `after`. `view` is its state afterwards. */
  onTruncated(node: NodeId, after: number, view: RaftView): void {
    const record = this.#recordOf(node);
    if (record.role === "leader" && view.role === "leader" && record.roleTerm === view.currentTerm) {
      this.#report(
        "leader-append-only",
        `node ${node}, leader of term ${view.currentTerm}, removed entries after ${after}`,
      );
    }
  }

  /** Passes a violation that `check` throws to `onViolation`. */
  guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.onViolation(error);
    }
  }

  #report(invariant: Violation["invariant"], detail: string): void {
    this.onViolation(new Violation(invariant, detail));
  }

  #recordOf(node: NodeId): NodeRecord {
    const record = this.#nodes.get(node);
    if (record === undefined) throw new RangeError(`node ${node} is not in the simulated cluster`);
    return record;
  }

  #checkOrder(node: NodeId, record: NodeRecord, view: RaftView): void {
    const { currentTerm, commitIndex, lastApplied, lastLogIndex } = view;
    if (
      currentTerm < record.currentTerm || commitIndex < record.commitIndex || lastApplied < record.lastApplied
    ) {
      this.#report(
        "monotonic-state",
        `node ${node} went from term ${record.currentTerm}, commit ${record.commitIndex}, applied ${record.lastApplied} ` +
          `to term ${currentTerm}, commit ${commitIndex}, applied ${lastApplied}`,
      );
    }
    if (lastApplied > commitIndex || commitIndex > lastLogIndex) {
      this.#report(
        "index-order",
        `node ${node} has applied ${lastApplied}, committed ${commitIndex}, and its log ends at ${lastLogIndex}`,
      );
    }
  }

  #checkNewLeader(node: NodeId, view: RaftView): void {
    const term = view.currentTerm;
    this.onLeader(node, term, node);
    // By Log Matching, it is enough to check the last entry that the leader must have.
    for (let index = this.#committed.length; index > 0; index--) {
      const committed = this.#committed[index - 1];
      if (committed === undefined || committed.inTerm >= term) continue;
      if (index <= view.snapshot.index) return;
      if (view.log.termAt(index) !== committed.term) {
        this.#report(
          "leader-completeness",
          `node ${node} leads term ${term} without entry ${index} of term ${committed.term}, which was committed in term ${committed.inTerm}`,
        );
      }
      return;
    }
  }

  #checkCommit(node: NodeId, after: number, view: RaftView, isLeader: boolean): void {
    for (let index = after + 1; index <= view.commitIndex; index++) {
      const term = view.log.termAt(index) ?? 0;
      const known = this.#committed[index - 1];
      if (known === undefined) {
        this.#committed[index - 1] = { term, inTerm: view.currentTerm };
        const entry = view.log.entryAt(index);
        if (entry !== undefined) this.#members.record(entry);
      } else if (known.term !== term) {
        this.#report(
          "committed-immutable",
          `node ${node} committed entry ${index} of term ${term}; one of term ${known.term} was committed there`,
        );
      }
      // If a leader crashes in the step in which it commits, the commit is first observed on a follower.
      const isFirst = isLeader || known === undefined;
      if (isFirst && index === view.commitIndex) this.#checkOnQuorum(node, index, term, view.configuration);
    }
  }

  #checkOnQuorum(node: NodeId, index: number, term: number, { members }: Configuration): void {
    // Accept the node's latest configuration or the committed one, since a follower's may be outdated.
    const candidates = [members, this.#members.newest.members].map((each) => votersIn({ members: each }));
    const isOnQuorum = candidates.some((voters) => this.#holders(voters, index, term) > voters.length / 2);
    if (isOnQuorum) return;
    const [voters = []] = candidates;
    this.#report(
      "committed-on-quorum",
      `node ${node} committed entry ${index} of term ${term}, which is durable on ` +
        `${this.#holders(voters, index, term)} of the voters ${voters.join(", ")}`,
    );
  }

  /**
   * Counts the `voters` that have durably stored the entry with this index and term. Includes voters that
   * have since lost the entry: their acknowledgement was valid, so the entry must survive.
   */
  #holders(voters: readonly NodeId[], index: number, term: number): number {
    return voters.filter((voter) => {
      const { durable, lost } = this.#recordOf(voter);
      return durable[index - 1]?.term === term || lost[index - 1]?.term === term;
    }).length;
  }

  #checkReplaced(node: NodeId, replaced: Entry): void {
    const committed = this.#committed[replaced.index - 1];
    if (committed?.term !== replaced.term) return;
    // A node still in an earlier term was not part of the quorum and may follow an earlier leader.
    if (this.#recordOf(node).hardState.currentTerm < committed.inTerm) return;
    this.#report(
      "committed-immutable",
      `node ${node} removed or replaced entry ${replaced.index} of term ${replaced.term}, which was committed in term ${committed.inTerm}`,
    );
  }
}

/**
 * Throws unless a node recovered all its durable state. Returns the entries overwritten by an unsynced batch
 * that survived the crash.
 */
function checkRecovery(node: NodeId, record: NodeRecord, recovered: Recovered): Entry[] {
  const { currentTerm, votedFor } = recovered.hardState;
  const { hardState, durable } = record;
  if (
    currentTerm < hardState.currentTerm ||
    (currentTerm === hardState.currentTerm && hardState.votedFor !== 0 && votedFor !== hardState.votedFor)
  ) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered term ${currentTerm}, vote for ${votedFor}, but had persisted term ` +
        `${hardState.currentTerm}, vote for ${hardState.votedFor}`,
    );
  }
  if (recovered.snapshot.index < record.snapshotIndex) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered a snapshot up to ${recovered.snapshot.index}, but had one up to ${record.snapshotIndex}`,
    );
  }
  // A surviving unsynced batch can extend the log or replace its tail. Only the entries it replaced may be
  // missing, and those were never committed.
  const left = durable.slice(recovered.snapshot.index);
  const found = (entry: Entry) => recovered.entries[entry.index - 1 - recovered.base.index];
  const lost = left.find((entry) => !isSameEntry(entry, found(entry)));
  // Installing a snapshot that conflicts with the log discards the entire log.
  const isSuperseded = recovered.snapshot.index > record.snapshotIndex && recovered.entries.length === 0;
  // A batch can start with the same entries that it replaces, if the node had dropped its log as foreign.
  const isRewritten = recovered.base.index + recovered.entries.length >= (record.unsyncedIndex ?? Infinity);
  if (lost !== undefined && found(lost) === undefined && !isSuperseded && !isRewritten) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered entries up to ${recovered.base.index + recovered.entries.length}, ` +
        `but had persisted entry ${lost.index}`,
    );
  }
  return left.filter((entry) => found(entry)?.term !== entry.term);
}

/**
 * All votes cast, across restarts, for checking that a node votes only once per term. A new incarnation of a
 * node may vote again, because rejoining must make the node's lost votes harmless. If rejoining fails to do
 * so, the Election Safety check fails.
 */
class SeenVotes {
  /** The candidate that each vote went to, keyed by the voter's id and incarnation, then by term. */
  readonly #votes = new Map<string, Map<number, NodeId>>();

  /**
   * Records the vote in a node's hard state. Throws if the same incarnation already voted for a different
   * node in that term. A `votedFor` of 0 means no vote.
   */
  check(node: NodeId, { currentTerm, votedFor, incarnation = 0 }: HardState): void {
    if (votedFor === 0) return;
    const key = `${node}/${incarnation}`;
    let votes = this.#votes.get(key);
    if (votes === undefined) this.#votes.set(key, votes = new Map());
    const before = votes.get(currentTerm);
    if (before === undefined) {
      votes.set(currentTerm, votedFor);
    } else if (before !== votedFor) {
      throw new Violation(
        "one-vote-per-term",
        `node ${node} voted for node ${before} and for node ${votedFor} in term ${currentTerm}`,
      );
    }
  }
}
