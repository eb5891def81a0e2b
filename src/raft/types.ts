/**
 * The Raft server's inputs ({@linkcode Input}) and outputs ({@linkcode Ready}).
 *
 * Indexes, terms and node ids start at 1, and 0 means "none". Times are milliseconds on a monotonic clock.
 *
 * @module
 */
import type {
  Configuration,
  DiskState,
  Entry,
  InstallSnapshotRequest,
  Member,
  MemberAddress,
  Membership,
  PeerMessage,
  RejoinRequest,
  RejoinResponse,
  RoleName,
  Timestamp,
  VoteRejection,
} from "../../packraft/mod.ts";
import type { LogPosition } from "./log/entry_span.ts";
import type { RaftLog } from "./log/log.ts";
import type { RoleReason } from "./role_reasons.ts";

export type {
  Configuration,
  DiskState,
  Entry,
  InstallSnapshotRequest,
  LogPosition,
  Member,
  MemberAddress,
  Membership,
  PeerMessage,
  RejoinRequest,
  RejoinResponse,
  RoleName,
  Timestamp,
  VoteRejection,
};

/** A positive integer, or 0 for no node. */
export type NodeId = number;

/** The state that must survive a restart besides the log (Figure 2, "persistent state"). */
export interface HardState {
  readonly currentTerm: number;
  /** The candidate voted for in currentTerm, or 0. */
  readonly votedFor: NodeId;
  /** The index of the entry that started this incarnation. Absent for an initial member. */
  readonly incarnation?: number;
  /** The term of the committed configuration with which a leader admitted this incarnation, if one did. */
  readonly admissionTerm?: number;
  /**
   * Set after resuming from restored files: the position of a peer's last entry, which this node may have
   * acknowledged and then lost. The node does not vote for a candidate whose log is behind that position.
   */
  readonly requiredLogEnd?: LogPosition;
  readonly suspicion?: Suspicion;
}

/** A persisted reason to distrust files that appear intact. Cleared when the node rejoins. */
export type Suspicion =
  /** A leader detected that the disk was rolled back, so its state is `damaged`. */
  | { readonly kind: "rolledBack" }
  /**
   * The node bootstrapped without responses from all voters (`bootstrap.ts`). Applies only while its log is
   * empty. `firstVoteTerm` is 0 until it votes.
   */
  | { readonly kind: "forcedBootstrap"; readonly firstVoteTerm: number };

/** The codec for configuration entries (packraft's `encodeMembership` and `decodeMembership`). */
export interface MembershipCodec {
  encode(membership: Membership): Uint8Array;
  /** Throws on malformed data. */
  decode(data: Uint8Array): Membership;
}

/** Operations on member addresses, which are opaque to Raft. */
export interface AddressBook {
  format(address: MemberAddress): string;
  isSame(a: MemberAddress, b: MemberAddress): boolean;
  /** Returns why `address` is invalid for `node` or conflicts with one of `members`, or undefined. */
  validate(address: MemberAddress, node: NodeId, members: readonly Member[]): RejectionDetail | undefined;
}

/** A membership change requested by an operator. Learners are promoted automatically. */
export type MemberChange =
  | { readonly kind: "register"; readonly id: NodeId; readonly address: MemberAddress }
  | { readonly kind: "deregister"; readonly id: NodeId }
  | { readonly kind: "move"; readonly id: NodeId; readonly address: MemberAddress };

/** The state recovered from disk. */
export interface Recovered {
  readonly hardState: HardState;
  /** The snapshot that the state machine was restored from; index 0 if there is none. */
  readonly snapshot: LogPosition;
  /** The position just before the log's first entry. Never after `snapshot`. */
  readonly base: LogPosition;
  /**
   * The log entries after `base`, without gaps. If `partlyLoaded` is set, this has only the newest entries,
   * those that were loaded into memory, and is not empty.
   */
  readonly entries: readonly Entry[];
  /**
   * Set if recovery left some committed entries on disk instead of loading them. `log` is the complete log,
   * which the server takes over, and `configurations` are all its configuration entries.
   */
  readonly partlyLoaded?: { readonly log: RaftLog; readonly configurations: readonly Entry[] };
  /** The persisted commit index. It may exceed the last recovered entry. */
  readonly commitIndex: number;
  readonly diskState: DiskState;
  /** Set if this state is durable only after the next persist, because the disk was full at startup. */
  readonly needsPersist?: boolean;
}

/** The state of a newly bootstrapped server. */
export const NOTHING_RECOVERED: Recovered = {
  hardState: { currentTerm: 0, votedFor: 0 },
  snapshot: { index: 0, term: 0 },
  base: { index: 0, term: 0 },
  entries: [],
  commitIndex: 0,
  diskState: "intact",
};

/** A command or batch to append. `token` is the replica's correlation id, returned with the outcome. */
export interface Proposal {
  readonly token: number;
  /** The number of commands, if `data` is a batch. */
  readonly count?: number;
  readonly data: Uint8Array;
}

/** The roles that an operator can request (`server.ts`). */
export type RequestedRole = "follower" | "candidate" | "leader";

/** The ways to start a cluster without a leader, either of which may need consent (`consent.ts`). */
export type GatedAction = "bootstrap" | "resume";

/** Sender metadata from a message's envelope. */
export interface SenderInfo {
  /** The sender's incarnation. If absent, the sender is assumed to be the locally known incarnation. */
  readonly incarnation?: number | undefined;
  /** The sender's wall clock, as Unix time in ms. */
  readonly wallMs?: number | undefined;
  /** The feature level that the sender supports. */
  readonly level?: number | undefined;
  /**
   * The uid of the sender's cluster. Empty until the sender knows that the first configuration is committed.
   * If absent, the sender is assumed to belong to this server's cluster.
   */
  readonly clusterUid?: string | undefined;
}

/** An input to `RaftServer.step`. */
export type Input =
  /** A peer message. The node has already verified its cluster and sender. */
  | ({ readonly kind: "message"; readonly from: NodeId; readonly message: PeerMessage } & SenderInfo)
  /** Appends commands in this order. */
  | { readonly kind: "propose"; readonly proposals: readonly Proposal[] }
  /** Makes an idle leader log a timestamp, because a state machine deadline is due. */
  | { readonly kind: "logTime" }
  /**
   * A linearizable read. `token` appears in `Ready.reads` once it can be served. A follower rejects it unless
   * `allowFollower` is set.
   */
  | { readonly kind: "read"; readonly token: number; readonly allowFollower?: boolean }
  /** The node gained its first watcher or lost its last. */
  | { readonly kind: "watched"; readonly isWatched: boolean }
  /** Changes the membership. Like a proposal, its `token` appears in `Ready.accepted` or `Ready.rejected`. */
  | {
    readonly kind: "changeMembers";
    readonly token: number;
    readonly change: MemberChange;
    /** If set, the change is rejected unless the current configuration's index is lower than this. */
    readonly ifIndexBelow?: number | undefined;
  }
  /**
   * Transfers leadership to `to`, or to the best successor if 0. Completes in `Ready.transferred` or
   * `Ready.rejected`.
   */
  | { readonly kind: "transfer"; readonly token: number; readonly to: NodeId }
  /** An operator's role change request. Emits `roleChangeRejected` if the protocol does not allow it. */
  | { readonly kind: "newState"; readonly role: RequestedRole }
  /** An operator's consent to the question with this id. Ignored if the server has no such question. */
  | { readonly kind: "consent"; readonly id: number }
  /**
   * Advances the clocks; no other input does. May follow any input.
   *
   * - `nowMs` drives elections and heartbeats.
   * - `monotonicMs` drives staleness bounds, and must keep running while the process or host is suspended. It
   *   defaults to `nowMs`, which must then do the same.
   * - `stalledMs` is how long this server was overdue to run. It does not count towards timeouts.
   * - `wallMs` is the wall clock, which may be wrong.
   */
  | {
    readonly kind: "time";
    readonly nowMs: number;
    readonly monotonicMs?: number;
    readonly stalledMs?: number;
    /**
     * How long committed entries have been held up by a long-running command that is applied in several
     * slices, or 0.
     */
    readonly applyWaitMs?: number;
    /**
     * How long the state machine has been working on an entry that is only partly applied, or 0 if there is
     * none.
     */
    readonly applyingMs?: number;
    readonly wallMs?: number | undefined;
  }
  /** All `Ready.persist` up to this sequence are durable. `latencyMs` is how long a write currently takes. */
  | { readonly kind: "persisted"; readonly sequence: number; readonly latencyMs?: number }
  /** Entries up to `upTo` are applied. `digests` has one digest per index, ending at `upTo`. */
  | { readonly kind: "applied"; readonly upTo: number; readonly digests?: readonly number[] }
  /** A snapshot at this applied index is durable, so the log can be compacted. */
  | { readonly kind: "snapshotTaken"; readonly index: number }
  /**
   * The entries up to index `upTo` that are not in memory could not be read from disk, so they were not sent
   * or applied.
   */
  | { readonly kind: "entriesUnreadable"; readonly upTo: number }
  /** The snapshot chunk for `to` could not be read. */
  | { readonly kind: "chunkUnreadable"; readonly to: NodeId }
  /** `nextOffset` bytes of the incoming snapshot have been stored. */
  | {
    readonly kind: "chunkStored";
    readonly from: NodeId;
    readonly lastIncludedIndex: number;
    readonly nextOffset: number;
  }
  /** The state machine was restored from a peer's snapshot. Nothing is applied until `snapshotInstalled`. */
  | { readonly kind: "snapshotLoaded" }
  /** The snapshot that `from` sent is durable, and the state machine was restored from it. */
  | {
    readonly kind: "snapshotInstalled";
    readonly from: NodeId;
    readonly position: LogPosition;
    /** The snapshot's configuration. */
    readonly configuration: Configuration;
  };

/**
 * Data to write, followed by a single fsync: first the hard state, then the entries. An entry at an existing
 * index replaces that entry and all later ones.
 */
export interface Persist {
  /** A consecutive number to report back with `{kind: "persisted"}`. */
  readonly sequence: number;
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  /**
   * The commit index, always below the first of `entries`. Persisted so that a node that restarts without a
   * quorum can rebuild its state. Absent if unchanged.
   */
  readonly commitIndex?: number;
}

/** A message to send. The node adds the envelope. */
export interface Outgoing {
  readonly to: NodeId;
  readonly message: PeerMessage;
  /**
   * Set if an AppendEntriesRequest's entries are not in memory. The caller must load `(prevLogIndex,
   * unloadedUpTo]` from disk into the message.
   */
  readonly unloadedUpTo?: number;
}

/**
 * A proposal appended at `index` (the first index, for a batch). It succeeds if that index commits with
 * `term`.
 */
export interface Accepted {
  readonly token: number;
  readonly index: number;
  readonly term: number;
}

/** Why an administrative request was rejected. */
export type RejectionCode =
  | "alreadyMember"
  | "tooManyMembers"
  | "notMember"
  | "lastVoter"
  | "sameAddress"
  | "badId"
  | "badAddress"
  /** A wildcard such as 0.0.0.0, which peers cannot connect to. */
  | "wildcardAddress"
  | "addressTaken"
  /** The change would leave no active quorum. */
  | "noMajority"
  | "membersChanged"
  /** Another change is pending, or the leader has yet to commit an entry in its term. */
  | "changeInProgress"
  /** The log has reached the maximum index. */
  | "indexExhausted"
  /**
   * No other voter is active, so there is no node to transfer leadership to. With an explicit transfer
   * target, the code is `unreachableNode` or `learner` instead.
   */
  | "noSuccessor"
  | "unreachableNode"
  | "learner"
  /** Leadership is already being transferred to another node. */
  | "transferInProgress"
  /** The target of a leadership transfer was not elected in time. */
  | "transferTimeout";

/** A rejection code with a human-readable message. */
export interface RejectionDetail {
  readonly code: RejectionCode;
  readonly detail: string;
}

/** A rejected proposal, read or administrative request. It had no effect, unless `mayStillSucceed` is set. */
export interface Rejected {
  readonly token: number;
  readonly reason:
    | "notLeader"
    | "leadershipLost"
    /** A leadership transfer is in progress. */
    | "transferring"
    /** The request is invalid. Don't retry. */
    | "badRequest"
    /** Another operation is pending. Retry shortly. */
    | "busy"
    /** The cluster's state must change before a retry can succeed. */
    | "failedPrecondition";
  /**
   * The specific cause. `code` and `detail` are set if `reason` is `badRequest`, `busy` or
   * `failedPrecondition`.
   */
  readonly code?: RejectionCode;
  readonly detail?: string;
  /**
   * Set if a leadership transfer timed out but the target may already have been told to campaign
   * (TimeoutNow), and so may still be elected.
   */
  readonly mayStillSucceed?: boolean;
}

/** A completed leadership transfer. */
export interface Transferred {
  readonly token: number;
  readonly leader: NodeId;
}

/** A snapshot chunk to read and send as an InstallSnapshotRequest. */
export interface ChunkToSend {
  readonly to: NodeId;
  /** The leader's term. */
  readonly term: number;
  /** The snapshot's last index. */
  readonly index: number;
  readonly offset: number;
}

/** A received snapshot chunk to store and then report. */
export interface ChunkToStore {
  readonly from: NodeId;
  readonly request: InstallSnapshotRequest;
}

/** An event for logs, metrics and diagnostics. Some make the node stop. */
export type RaftEvent =
  | {
    readonly kind: "role";
    readonly from: RoleName;
    readonly to: RoleName;
    readonly term: number;
    readonly reason: RoleReason;
  }
  | { readonly kind: "leader"; readonly term: number; readonly leader: NodeId }
  | {
    readonly kind: "voteRejected";
    readonly to: NodeId;
    readonly term: number;
    readonly preVote: boolean;
    readonly reason: VoteRejection;
  }
  | {
    readonly kind: "entriesRejected";
    readonly from: NodeId;
    readonly term: number;
    readonly prevLogIndex: number;
    readonly reason: "staleTerm" | "logTooShort" | "termConflict";
  }
  | { readonly kind: "truncated"; readonly after: number; readonly lastLogIndex: number }
  | { readonly kind: "committed"; readonly upTo: number }
  | { readonly kind: "sendingSnapshot"; readonly to: NodeId; readonly index: number }
  | { readonly kind: "snapshotInstalled"; readonly from: NodeId; readonly index: number }
  | { readonly kind: "rejoinWaiting"; readonly diskState: DiskState; readonly unreachable: readonly NodeId[] }
  /** This node waits for an operator's consent to `action`, after which the log would end at `index`. */
  | { readonly kind: "awaitingConsent"; readonly action: GatedAction; readonly index: number }
  | { readonly kind: "rejoined"; readonly term: number }
  /** Peers don't list this node as a member. It waits for an operator to add it. */
  | { readonly kind: "notRegistered"; readonly members: readonly NodeId[] }
  /** The term or log index has reached its maximum. */
  | { readonly kind: "counterExhausted"; readonly what: "term" | "entry" }
  /** Node `by`, in `term`, is so far behind that it rejects `ownTerm` (`range_checks.ts`). */
  | { readonly kind: "termOutOfRange"; readonly by: NodeId; readonly term: number; readonly ownTerm: number }
  /** The cluster's feature level requires a newer version. */
  | { readonly kind: "upgradeRequired"; readonly neededVersion: string }
  /** A new configuration took effect, committed or not. */
  | {
    readonly kind: "configuration";
    readonly configuration: Configuration;
    readonly reason: ConfigurationReason;
  }
  /** The committed entry at `index` removed this node. */
  | { readonly kind: "removed"; readonly index: number }
  /** At an operator's request, this node sent a LeadershipRequest. */
  | { readonly kind: "leadershipRequested"; readonly leader: NodeId }
  | { readonly kind: "roleChangeRejected"; readonly role: RequestedRole; readonly reason: string }
  | { readonly kind: "transferStarted"; readonly to: NodeId }
  | { readonly kind: "transferFailed"; readonly to: NodeId; readonly reason: string }
  /** The state of `node` differs from the majority's, starting at `index`. */
  | { readonly kind: "diverged"; readonly node: NodeId; readonly index: number }
  /** The state of `node` differed from the leader's somewhere in (`after`, `upTo`], but is equal again. */
  | { readonly kind: "pastMismatch"; readonly node: NodeId; readonly after: number; readonly upTo: number }
  /** The leader's log persistently conflicts with the locally committed entry at `index`. */
  | { readonly kind: "contradicted"; readonly leader: NodeId; readonly index: number }
  /** A peer reports that this node has a later incarnation or has lost acknowledged entries. */
  | { readonly kind: "superseded"; readonly reportedBy: NodeId; readonly incarnation: number }
  /** A follower has lost acknowledged entries and was sent an IncarnationNotice. */
  | {
    readonly kind: "followerLostEntries";
    readonly node: NodeId;
    readonly matchIndex: number;
    readonly missingIndex: number;
  }
  /** Another process is running with this node's id. */
  | { readonly kind: "duplicateNodeId"; readonly reportedBy: NodeId }
  /** This node's files were restored, and the nodes in `by` have committed entries that no voter has. */
  | { readonly kind: "restoreOutdated"; readonly by: readonly NodeId[] }
  /** This node appears to be the only voter, but nodes that may have newer data are contacting it. */
  | { readonly kind: "unknownPeers"; readonly diskState: DiskState; readonly by: readonly NodeId[] }
  /** The leader's state differs from that of `by`, and no majority shows which is correct. */
  | { readonly kind: "disputed"; readonly by: readonly NodeId[]; readonly index: number }
  /** No voter has prior state, but this node does not bootstrap, because it knows of an existing cluster. */
  | { readonly kind: "bootstrapRefused"; readonly clusterUid: string }
  /**
   * Too few nodes have a usable log to form a quorum, so this node cannot rejoin. `isSuperseded` means that
   * it has been admitted with another directory since it last ran with this one.
   */
  | {
    readonly kind: "rejoinImpossible";
    readonly diskState: DiskState;
    readonly without: readonly NodeId[];
    readonly isSuperseded?: true;
  }
  | {
    readonly kind: "ignored";
    readonly from: NodeId;
    readonly type: PeerMessage["type"];
    readonly code: IgnoreCode;
    /** A human-readable explanation of why the message was ignored. */
    readonly reason: string;
  };

/** Why a message was ignored. */
export type IgnoreCode =
  /** The message is invalid: no correct server sends it. */
  | "malformed"
  | "outOfRange"
  | "notMember"
  | "otherIncarnation"
  /** This node is rejoining. */
  | "rejoining"
  | "twoLeaders"
  /** The message responds to a request that was never sent. */
  | "unsolicited"
  | "splitsBatch"
  | "conflictsWithCommitted"
  | "readUnconfirmed"
  | "cannotTransfer"
  | "diskBusy";

/** Why a node switched to another configuration. */
export type ConfigurationReason = "appended" | "truncated" | "reported" | "snapshot";

/**
 * The work that is safe to do now. Anything that depends on durability is withheld until `{kind:
 * "persisted"}`.
 */
export interface Ready {
  /** Send these first, so that followers write in parallel with the local disk. */
  readonly messages: readonly Outgoing[];
  /** Write and fsync this, then report it with `{kind: "persisted"}`. */
  readonly persist: Persist | undefined;
  /** Committed entries, to be applied in order, then reported with `{kind: "applied"}`. */
  readonly committed: readonly Entry[];
  readonly accepted: readonly Accepted[];
  /** Tokens of reads that can be served once `committed` is applied. */
  readonly reads: readonly number[];
  readonly rejected: readonly Rejected[];
  readonly transferred: readonly Transferred[];
  readonly chunksToSend: readonly ChunkToSend[];
  readonly chunksToStore: readonly ChunkToStore[];
  readonly events: readonly RaftEvent[];
}
