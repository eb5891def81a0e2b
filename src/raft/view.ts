/**
 * A read-only view of a server's state, for the replica, diagnostics and the simulator.
 *
 * @module
 */
import { hasLostLeader, isCutOff, isOutOfSync, ownClockMs, stalenessMs } from "./time/staleness.ts";
import type { RaftLog } from "./log/log.ts";
import type { Progress } from "./replication/progress.ts";
import type { Question, Role } from "./role.ts";
import type { ServerState } from "./state.ts";
import type { Configuration, LogPosition, NodeId, RoleName } from "./types.ts";

export interface RaftView {
  readonly id: NodeId;
  readonly role: RoleName;
  readonly currentTerm: number;
  readonly votedFor: NodeId;
  /** The current leader, possibly this server, or 0 if unknown. */
  readonly leader: NodeId;
  readonly lastLogIndex: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The newest snapshot; index 0 if there is none. */
  readonly snapshot: LogPosition;
  /**
   * This server's incarnation: the index of the entry with which it last joined or rejoined, or 0 for an
   * initial member (`incarnations.ts`).
   */
  readonly incarnation: number;
  readonly log: Pick<
    RaftLog,
    "base" | "termAt" | "entryAt" | "slice" | "lastIndex" | "durableIndex" | "loadedAfter" | "spanOfBytes"
  >;
  /** The latest configuration, committed or not. */
  readonly configuration: Configuration;
  readonly committedConfiguration: Configuration;
  /** The replication progress of each follower. Set only on the leader. */
  readonly progress: ReadonlyMap<NodeId, Readonly<Progress>> | undefined;
  readonly roleState: Readonly<Role>;
  /** Set while an operator's consent is all that this server waits for. */
  readonly question: Question | undefined;
  /** The staleness bound, or undefined if unknown (`staleness.ts`). */
  readonly ageMs: number | undefined;
  /** Whether the state is so stale that this server may be partitioned from the cluster. */
  readonly isOutOfSync: boolean;
  /**
   * The clock reading that this server sends to its peers. Each process starts this clock at a different,
   * random value.
   */
  readonly clockMs: number;
  /**
   * Whether this server has had no leader for so long that its local state is the best that it can offer. If
   * the election timeout is lengthened, this can be true before `hasLostLeader` is.
   */
  readonly isCutOff: boolean;
  /**
   * Whether clients that need a leader should use another node. That is so if this server has had no leader
   * for longer than an election would explain, or has long been out of sync.
   */
  readonly hasLostLeader: boolean;
  /**
   * Whether this server has recovered any data that it lost, and has applied all entries that it knows to be
   * committed.
   */
  readonly isStateComplete: boolean;
  /** Whether the term and vote are durable. Until then, the server responds to no peer. */
  readonly isHardStateDurable: boolean;
  /** The upper end of the effective election timeout (`election_timeout.ts`). */
  readonly electionTimeoutMs: number;
  /** When the election timer expires. Meaningless on a leader. */
  readonly electionDeadlineMs: number;
  /** The server's logical clock, which the other times in this view are relative to. */
  readonly nowMs: number;
}

export function createView(state: ServerState): RaftView {
  const { role } = state;
  return {
    id: state.id,
    role: role.name,
    currentTerm: state.currentTerm,
    votedFor: state.votedFor,
    leader: role.name === "leader" ? state.id : role.name === "follower" ? role.leader : 0,
    lastLogIndex: state.log.lastIndex,
    commitIndex: state.commitIndex,
    lastApplied: state.lastApplied,
    snapshot: state.snapshot,
    incarnation: state.incarnation,
    log: state.log,
    configuration: state.configuration,
    committedConfiguration: state.committedConfiguration,
    progress: role.name === "leader" ? role.progress : undefined,
    roleState: role,
    question: role.name === "rejoining" && role.isAwaitingConsent ? role.question : undefined,
    ageMs: stalenessMs(state),
    isOutOfSync: isOutOfSync(state),
    clockMs: ownClockMs(state),
    isCutOff: isCutOff(state),
    hasLostLeader: hasLostLeader(state),
    isStateComplete: role.name !== "rejoining" && !state.lacksRequiredEntries &&
      state.lastApplied >= Math.max(state.commitIndex, state.incarnation),
    electionTimeoutMs: state.electionTimeout.maxMs,
    isHardStateDurable: state.outbox.isHardStateDurable,
    electionDeadlineMs: state.electionDeadlineMs,
    nowMs: state.nowMs,
  };
}
