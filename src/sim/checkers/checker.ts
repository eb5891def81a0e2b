/**
 * Judges every step of a simulated cluster. It sees what no node can: all logs, all disks and all promises at once.
 *
 * Each hook is called at the moment at which its invariants could first fail, and looks only at what changed, so
 * that checking everything all the time stays cheap. The invariants themselves are listed in `invariants.ts`.
 *
 * @module
 */
import { allSinglesOf, type Entry, type PeerMessage } from "../../../packraft/mod.ts";
import { decodeCommand, isSingleWrite } from "../../kv/mod.ts";
import type {
  Configuration,
  HardState,
  LogPosition,
  NodeId,
  Persist,
  RaftView,
  Recovered,
} from "../../raft/mod.ts";
import { LoggedCommand, type WriteResult } from "../../state_machine/mod.ts";
import { WrongStates } from "../faults/corrupted_states.ts";
import { CommittedMembers, votersIn } from "./committed_members.ts";
import { checkPromise, type DiskRecord } from "./durability_checker.ts";
import { EntryBook, isSameBytes, isSameEntry } from "./entry_history.ts";
import { ReadJudge } from "./read_checker.ts";
import { StoreJudge } from "./store_checker.ts";
import { TimeJudge } from "./time_checker.ts";
import { Violation } from "./violation.ts";

/** What the checker remembers of one node. */
interface NodeRecord extends DiskRecord {
  hardState: HardState;
  isBlank: boolean;
  readonly durable: Entry[];
  /** What was durable once, before the disk was damaged or replaced. */
  lost: readonly Entry[];
  /** Whether somebody has put another state of the disk in the place of this one. */
  isOtherDisk: boolean;
  snapshotIndex: number;
  /** Of its present life. */
  role: RaftView["role"];
  roleTerm: number;
  configuration: Configuration;
  commitIndex: number;
  lastApplied: number;
  /** Ever. */
  currentTerm: number;
}

/** The first time that an entry was seen to be committed. */
interface Committed {
  readonly term: number;
  /** The currentTerm of the node that committed it. */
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
  readonly #votes = new VoteBook();
  readonly #entries = new EntryBook();
  readonly #committed: Committed[] = [];
  readonly #applied: Applied[] = [];
  readonly #executedAt = new Map<string, number>();
  readonly store = new StoreJudge();
  readonly reads = new ReadJudge();
  readonly times = new TimeJudge();
  readonly wrongStates = new WrongStates();

  /** @param nodes all machines, members or not */
  constructor(nodes: readonly NodeId[], beginning: Configuration) {
    this.#members = new CommittedMembers(beginning);
    for (const node of nodes) {
      this.#nodes.set(node, {
        hardState: { currentTerm: 0, votedFor: 0 },
        isBlank: false,
        durable: [],
        lost: [],
        isOtherDisk: false,
        snapshotIndex: 0,
        role: "follower",
        roleTerm: 0,
        configuration: beginning,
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

  /** The newest configuration that is committed, and those that any log has after it. */
  configurationsInPlay(): Configuration[] {
    return this.#members.inPlay([...this.#nodes.values()].flatMap(({ durable, lost }) => [durable, lost]));
  }

  /** What is durable on the disk of a node. */
  diskOf(node: NodeId): DiskRecord {
    return this.#recordOf(node);
  }

  /** Somebody has put another state of its disk in the place of this one: it will find what is there. */
  onOtherDisk(node: NodeId): void {
    this.#recordOf(node).isOtherDisk = true;
  }

  /** Somebody has removed its snapshot: it is whole only if its log has all that the snapshot stood for. */
  onSnapshotLost(node: NodeId): void {
    this.#recordOf(node).snapshotIndex = 0;
  }

  /** The entry applied at `index`, by whichever node was first. */
  appliedAt(index: number): Entry | undefined {
    return this.#applied[index - 1]?.entry;
  }

  /**
   * A node (re)starts with what its storage recovered; `digest` is that of its state machine, which a snapshot
   * may have restored.
   */
  onStart(node: NodeId, { entries, ...others }: Recovered, digest: number): void {
    const recovered = { ...others, entries: allSinglesOf(entries) };
    const record = this.#recordOf(node);
    if (recovered.recall === "whole" && !record.isOtherDisk) {
      for (const entry of replacedSince(node, record, recovered)) this.#checkReplaced(node, entry);
    } else record.lost = [...record.durable, ...record.lost.slice(record.durable.length)];
    record.isOtherDisk = false;
    this.wrongStates.mend(node);
    record.isBlank = recovered.recall === "new";
    this.#checkRestored(node, recovered.snapshot, digest);
    // What the snapshot stands for was applied once, by whichever node was first.
    const log = this.#appliedUpTo(recovered.snapshot.index).slice(0, recovered.base.index);
    log.push(...recovered.entries);
    for (let i = recovered.base.index; i < log.length; i++) this.#entries.check(node, log, i);
    this.#votes.check(node, recovered.hardState);
    record.hardState = recovered.hardState;
    record.durable.length = 0;
    for (const entry of log) record.durable.push(entry);
    record.snapshotIndex = recovered.snapshot.index;
    record.role = "follower";
    record.roleTerm = 0;
    record.commitIndex = recovered.snapshot.index;
    record.lastApplied = recovered.snapshot.index;
    // A term that was never durable may be gone, for nothing that depends on it has left the node.
    record.currentTerm = recovered.hardState.currentTerm;
  }

  /** A snapshot of a node's own state has become durable. */
  onSnapshot(node: NodeId, index: number): void {
    const record = this.#recordOf(node);
    record.snapshotIndex = index;
    // It makes durable what it stands for, whatever the log has of it.
    if (record.durable.length < index) {
      record.durable.push(...this.#appliedUpTo(index).slice(record.durable.length));
    }
  }

  /** A node has been restored from another's snapshot; `view` is that of the node since. */
  onInstalled(node: NodeId, position: LogPosition, digest: number, view: RaftView): void {
    const record = this.#recordOf(node);
    this.#checkRestored(node, position, digest);
    this.wrongStates.mend(node);
    const kept = view.log.lastIndex > position.index ? record.durable.slice(position.index) : [];
    const replaced = record.durable.slice(position.index + kept.length);
    record.durable.length = 0;
    record.durable.push(...this.#appliedUpTo(position.index), ...kept);
    for (const entry of replaced) this.#checkReplaced(node, entry);
    record.snapshotIndex = position.index;
    record.commitIndex = Math.max(record.commitIndex, position.index);
    record.lastApplied = position.index;
  }

  /** The state after an entry is the same, whether it was applied or restored. */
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
        `node ${node}, restored from a snapshot, is in another state after entry ${index} than the first to apply it`,
      );
    }
  }

  #appliedUpTo(index: number): Entry[] {
    return this.#applied.slice(0, index).map(({ entry }) => entry);
  }

  /** A batch has become durable on a node's disk. */
  onDurable(node: NodeId, persist: Persist): void {
    const record = this.#recordOf(node);
    if (persist.hardState !== undefined) {
      record.isBlank = false;
      this.#votes.check(node, persist.hardState);
      record.hardState = persist.hardState;
    }
    // A batch that waited for room on a full disk may be written when a snapshot stands for it already: that replaces
    // nothing.
    const entries = allSinglesOf(persist.entries).filter(({ index }) => index > record.snapshotIndex);
    const first = entries[0];
    if (first === undefined) return;
    const replaced = record.durable.splice(first.index - 1);
    for (const entry of entries) {
      record.durable.length = entry.index - 1;
      record.durable.push(entry);
      this.#entries.check(node, record.durable, entry.index - 1);
    }
    for (const entry of replaced) {
      if (record.durable[entry.index - 1]?.term !== entry.term) this.#checkReplaced(node, entry);
    }
  }

  /** A message leaves a node. */
  onSend(node: NodeId, to: NodeId, message: PeerMessage): void {
    const record = this.#recordOf(node);
    if (message.type === "RequestVoteRequest") this.#checkVote(node, record, message.term, node);
    if (message.type === "RequestVoteResponse" && message.voteGranted) {
      this.#checkVote(node, record, message.requestTerm, to);
    }
    checkPromise(node, to, message, record);
  }

  #checkVote(node: NodeId, { hardState }: NodeRecord, currentTerm: number, votedFor: NodeId): void {
    this.#votes.check(node, { ...hardState, currentTerm, votedFor });
  }

  /** A node has applied an entry; `digest` is that of its state machine afterwards. */
  onApplied(node: NodeId, entry: Entry, result: WriteResult | undefined, digest: number): void {
    const known = this.#applied[entry.index - 1];
    if (known !== undefined) {
      if (!isSameEntry(known.entry, entry)) {
        const other = known.entry.term === entry.term ? "with other bytes" : `of term ${known.entry.term}`;
        throw new Violation(
          "state-machine-safety",
          `node ${node} applied entry ${entry.index} of term ${entry.term}; another node applied one ${other} there`,
        );
      }
      if (known.digest !== digest) {
        throw new Violation(
          "equal-digest",
          `node ${node} is in another state after entry ${entry.index} than the first to apply it`,
        );
      }
      return;
    }
    this.#applied[entry.index - 1] = { entry, digest };
    this.times.applied(entry);
    this.store.applied(entry, result);
    if (result === undefined || result.kind === "stale" || result.kind === "invalid") return;
    if (result.index !== entry.index) return; // answered from the session: not executed now
    const command = new LoggedCommand(entry);
    const write = `${command.clientId.toHex()}/${command.sequence}`;
    const before = this.#executedAt.get(write);
    if (before !== undefined) {
      throw new Violation(
        "sessions-apply-once",
        `write ${command.sequence} of a client took effect at entry ${before} and again at entry ${entry.index}`,
      );
    }
    this.#executedAt.set(write, entry.index);
    // Other commands write to no key that is read there.
    if (isSingleWrite(command.command)) this.reads.noteWrite(entry.index, decodeCommand(entry.data));
  }

  /** A node tells a client that its write is done at `index`. */
  onAcknowledged(
    node: NodeId,
    index: number,
    write: { readonly clientId: Uint8Array; readonly sequence: number },
    place = 0,
  ): void {
    const sequence = write.sequence + place;
    const entry = this.appliedAt(index);
    const command = entry === undefined || entry.kind !== "command" ? undefined : new LoggedCommand(entry);
    if (command?.sequence === sequence && isSameBytes(command.clientId, write.clientId)) return;
    throw new Violation(
      "acknowledged-is-committed",
      `node ${node} says that write ${sequence} of a client is done at entry ${index}, which is not that write`,
    );
  }

  /** An input has been handled, with all that followed from it. */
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

  /** A node knows who leads a term: itself, or another. */
  onLeader(node: NodeId, term: number, leader: NodeId): void {
    const known = this.#leaders.get(term);
    if (known === undefined) {
      this.#leaders.set(term, leader);
    } else if (known !== leader) {
      throw new Violation(
        "election-safety",
        `node ${leader} and node ${known} both lead term ${term}, as node ${node} has it`,
      );
    }
  }

  /** A node's log had entries removed after `after`; `view` is that of the node since. */
  onTruncated(node: NodeId, after: number, view: RaftView): void {
    const record = this.#recordOf(node);
    if (record.role === "leader" && view.role === "leader" && record.roleTerm === view.currentTerm) {
      throw new Violation(
        "leader-append-only",
        `node ${node}, leader of term ${view.currentTerm}, removed entries after ${after}`,
      );
    }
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
      throw new Violation(
        "monotonic-state",
        `node ${node} went from term ${record.currentTerm}, commit ${record.commitIndex}, applied ${record.lastApplied} ` +
          `to term ${currentTerm}, commit ${commitIndex}, applied ${lastApplied}`,
      );
    }
    if (lastApplied > commitIndex || commitIndex > lastLogIndex) {
      throw new Violation(
        "index-order",
        `node ${node} has applied ${lastApplied}, committed ${commitIndex}, and its log ends at ${lastLogIndex}`,
      );
    }
  }

  #checkNewLeader(node: NodeId, view: RaftView): void {
    const term = view.currentTerm;
    this.onLeader(node, term, node);
    // Equal term at an index means equal logs up to there, so the last one that it must have speaks for all.
    for (let index = this.#committed.length; index > 0; index--) {
      const committed = this.#committed[index - 1];
      if (committed === undefined || committed.inTerm >= term) continue;
      if (index <= view.snapshot.index) return;
      if (view.log.termAt(index) !== committed.term) {
        throw new Violation(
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
        if (entry !== undefined) this.#members.note(entry);
      } else if (known.term !== term) {
        throw new Violation(
          "committed-immutable",
          `node ${node} committed entry ${index} of term ${term}; one of term ${known.term} was committed there`,
        );
      }
      // A leader may fall in the step in which it commits: then a follower is the first to be seen with it.
      const isFirst = isLeader || known === undefined;
      if (isFirst && index === view.commitIndex) this.#checkOnQuorum(node, index, term, view.configuration);
    }
  }

  #checkOnQuorum(node: NodeId, index: number, term: number, { members }: Configuration): void {
    // By the leader's own newest configuration, or by the committed one as a follower that hears of it may be behind.
    const candidates = [members, this.#members.newest.members].map((each) => votersIn({ members: each }));
    const isOnQuorum = candidates.some((voters) => this.#holders(voters, index, term) > voters.length / 2);
    if (isOnQuorum) return;
    const [voters = []] = candidates;
    throw new Violation(
      "committed-on-quorum",
      `node ${node} committed entry ${index} of term ${term}, which is durable on ` +
        `${this.#holders(voters, index, term)} of the voters ${voters.join(", ")}`,
    );
  }

  /** A node that held it once and has lost it counts: it was promised, and the others must not forget it. */
  #holders(voters: readonly NodeId[], index: number, term: number): number {
    return voters.filter((voter) => {
      const { durable, lost } = this.#recordOf(voter);
      return durable[index - 1]?.term === term || lost[index - 1]?.term === term;
    }).length;
  }

  #checkReplaced(node: NodeId, replaced: Entry): void {
    const committed = this.#committed[replaced.index - 1];
    if (committed?.term !== replaced.term) return;
    // A node that has not reached that term is not of the majority, and may still obey an earlier leader.
    if (this.#recordOf(node).hardState.currentTerm < committed.inTerm) return;
    throw new Violation(
      "committed-immutable",
      `node ${node} removed or replaced entry ${replaced.index} of term ${replaced.term}, which was committed in term ${committed.inTerm}`,
    );
  }
}

/**
 * Whether a node has found on its disk what it had made durable.
 *
 * Throws if a node has not found all that it had made durable. Returns the entries that others have replaced: a batch
 * that was written and not synced may have survived.
 */
function replacedSince(node: NodeId, record: DiskRecord, recovered: Recovered): Entry[] {
  const { currentTerm, votedFor } = recovered.hardState;
  const { hardState, durable } = record;
  if (
    currentTerm < hardState.currentTerm ||
    (currentTerm === hardState.currentTerm && hardState.votedFor !== 0 && votedFor !== hardState.votedFor)
  ) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered term ${currentTerm}, vote for ${votedFor}; it had made durable term ` +
        `${hardState.currentTerm}, vote for ${hardState.votedFor}`,
    );
  }
  if (recovered.snapshot.index < record.snapshotIndex) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered a snapshot up to ${recovered.snapshot.index}, and had one up to ${record.snapshotIndex}`,
    );
  }
  // A batch that was written but not synced may have survived: then the log is longer, or ends differently.
  // Only what was replaced by such a batch may be missing, and that was never committed.
  const left = durable.slice(recovered.snapshot.index);
  const found = (entry: Entry) => recovered.entries[entry.index - 1 - recovered.base.index];
  const lost = left.find((entry) => !isSameEntry(entry, found(entry)));
  // Entries that contradict an installed snapshot go with the whole log, which then ends with the snapshot.
  const isSuperseded = recovered.snapshot.index > record.snapshotIndex && recovered.entries.length === 0;
  if (lost !== undefined && found(lost) === undefined && !isSuperseded) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered entries up to ${
        recovered.base.index + recovered.entries.length
      }, and had made ` +
        `entry ${lost.index} durable`,
    );
  }
  return left.filter((entry) => found(entry)?.term !== entry.term);
}

/**
 * Who voted for whom in which term, across all restarts. In a new life a node may vote again, for what it has forgotten
 * must do no harm any more. If it does harm, two leaders of one term show it.
 */
class VoteBook {
  /** By node and life, then by term. */
  readonly #votes = new Map<string, Map<number, NodeId>>();

  /** Throws if `node` has voted for a node other than `votedFor` in this term and life; 0 is no vote. */
  check(node: NodeId, { currentTerm, votedFor, life = 0 }: HardState): void {
    if (votedFor === 0) return;
    const page = `${node}/${life}`;
    let votes = this.#votes.get(page);
    if (votes === undefined) this.#votes.set(page, votes = new Map());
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
