/**
 * What goes into the abstracted server and what comes out of it: one door in ({@linkcode Input}), one door
 * out ({@linkcode Ready}).
 *
 * Indexes and terms count from 1 as in the paper; 0 means "none". Times are milliseconds of a monotonic
 * clock. A node id is a whole number from 1; 0 means "no node".
 *
 * @module
 */
import type {
  Configuration,
  Entry,
  InstallSnapshotRequest,
  Member,
  MemberAddress,
  Membership,
  PeerMessage,
  Recall,
  RejoinRequest,
  RejoinResponse,
  RoleName,
  TimeStamp,
  VoteRefusal,
} from "../../packraft/mod.ts";

export type {
  Configuration,
  Entry,
  InstallSnapshotRequest,
  Member,
  MemberAddress,
  Membership,
  PeerMessage,
  Recall,
  RejoinRequest,
  RejoinResponse,
  RoleName,
  TimeStamp,
  VoteRefusal,
};

/** A node's id, from 1. */
export type NodeId = number;

/** What must survive a restart besides the log (Figure 2, "persistent state"). */
export interface HardState {
  readonly currentTerm: number;
  /** The node that got this node's vote in currentTerm, or 0. */
  readonly votedFor: NodeId;
  /** Which life this is: the index of the entry with which it began. Absent if that was the cluster's own beginning. */
  readonly life?: number;
  /**
   * The files may be older than what the node promised, and another node had this entry. So the node votes for nobody
   * who lacks it. Absent if that has never been so in this life.
   */
  readonly owedEnd?: LogPosition;
  /** Why the node may not be what its files make it seem. A restart must not forget that. */
  readonly doubt?: Doubt;
}

/** What a node knows against its own files. It ends when the others have let the node go on. */
export type Doubt =
  /** A leader has found that its disk was put back. It surely lacks something, so its recall is lost. */
  | { readonly kind: "putBack" }
  /**
   * It began on an operator's word that the cluster is new (`bootstrap.ts`). That counts only while its log is empty.
   * `firstVoteTerm` is 0 until it has voted.
   */
  | { readonly kind: "vouchedFor"; readonly firstVoteTerm: number };

/** A place in the log: an index and the term of the entry there. 0 and 0 for the place before the first. */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** How the membership of a cluster becomes the data of a log entry, and back (packraft's `encodeMembership`). */
export interface MembershipCodec {
  encode(membership: Membership): Uint8Array;
  /** Throws for bytes that `encode` does not make. */
  decode(data: Uint8Array): Membership;
}

/** What consensus asks about addresses: it carries them, and does not read them itself. */
export interface AddressBook {
  /** The address as text for people. */
  show(address: MemberAddress): string;
  isSame(a: MemberAddress, b: MemberAddress): boolean;
  /** What keeps a node from being found at an address, beside these members; undefined if nothing does. */
  problemOf(address: MemberAddress, node: NodeId, members: readonly Member[]): Obstacle | undefined;
}

/** A change of the members that an operator asks for. A learner becomes a voter by itself. */
export type MemberChange =
  | { readonly kind: "register"; readonly id: NodeId; readonly address: MemberAddress }
  | { readonly kind: "deregister"; readonly id: NodeId }
  | { readonly kind: "move"; readonly id: NodeId; readonly address: MemberAddress };

/** What recovery found on the disk. */
export interface Recovered {
  readonly hardState: HardState;
  /** The position that the state machine has already reached: 0 and 0, or the snapshot that it was restored from. */
  readonly snapshot: LogPosition;
  /** The place right before the first of `entries`: not after the snapshot. */
  readonly base: LogPosition;
  /** The log after `base`, without gaps. */
  readonly entries: readonly Entry[];
  /** Entries up to this one were known to be committed; those that the log has are. */
  readonly commitIndex: number;
  readonly recall: Recall;
}

/** What there is at the very beginning. */
export const NOTHING_RECOVERED: Recovered = {
  hardState: { currentTerm: 0, votedFor: 0 },
  snapshot: { index: 0, term: 0 },
  base: { index: 0, term: 0 },
  entries: [],
  commitIndex: 0,
  recall: "whole",
};

/** A client's wish, with a token from the replica that comes back with the outcome. */
export interface Proposal {
  readonly token: number;
  /** How many commands `data` has, if it is a batch. */
  readonly count?: number;
  readonly data: Uint8Array;
}

/** The roles that a person can wish for (`server.ts`). */
export type WishedRole = "follower" | "candidate" | "leader";

/** What a node says of itself with each message. */
export interface Speaker {
  /** In which life it is: without it the message is taken for one of the life that is known here. */
  readonly life?: number | undefined;
  /** What its wall clock shows, in ms since 1970. */
  readonly wallMs?: number | undefined;
  /** The feature level that it knows. */
  readonly level?: number | undefined;
  /** The uid of its cluster; empty until it knows that a first configuration is committed. */
  readonly clusterUid?: string | undefined;
}

/** All that a server can be told. */
export type Input =
  /** A message arrived. The node has checked its cluster and its sender. */
  | ({ readonly kind: "message"; readonly from: NodeId; readonly message: PeerMessage } & Speaker)
  /** Clients want these commands in the log, in this order. */
  | { readonly kind: "propose"; readonly proposals: readonly Proposal[] }
  /** Something is due, and nobody writes: a leader writes down the time. */
  | { readonly kind: "logTime" }
  /**
   * A client wants to read: the token comes back in `Ready.reads` once a read is linearizable. With `isForAny` a
   * follower asks its leader; without, it refuses.
   */
  | { readonly kind: "read"; readonly token: number; readonly isForAny?: boolean }
  /** The first client has begun to watch the state here, or the last has stopped. */
  | { readonly kind: "watched"; readonly isWatched: boolean }
  /** An operator wants other members: accepted as a proposal is, or refused. */
  | { readonly kind: "changeMembers"; readonly token: number; readonly change: MemberChange }
  /**
   * Another node is to lead: `to`, or for 0 whichever is best. The token comes back when that node leads, or with a
   * refusal.
   */
  | { readonly kind: "transfer"; readonly token: number; readonly to: NodeId }
  /** A person wants this server in another role. It does what the protocol allows, or tells why not. */
  | { readonly kind: "newState"; readonly role: WishedRole }
  /**
   * Time has passed. One of these may follow any other input; no other input carries a time. Elections go by `nowMs`.
   * The age of a state goes by `steadyMs`, from a clock that goes on while the process or the machine stands still;
   * without it, `nowMs` has to come from such a clock. `stoodStillMs` is the part of the time in which this server did
   * not run, though it had asked to. That part counts as nobody's silence. `wallMs` is the time of day, which may be
   * wrong.
   */
  | {
    readonly kind: "time";
    readonly nowMs: number;
    readonly steadyMs?: number;
    readonly stoodStillMs?: number;
    readonly wallMs?: number | undefined;
  }
  /** All `Ready.persist` up to this sequence are durable. */
  | { readonly kind: "persisted"; readonly sequence: number }
  /**
   * The state machine has applied all entries up to this index; the hashes are of its states after the last of them,
   * one for each entry.
   */
  | { readonly kind: "applied"; readonly upTo: number; readonly stateHashes?: readonly number[] }
  /** A snapshot of the state after this index, which is applied, is durable: the log may begin after it. */
  | { readonly kind: "snapshotTaken"; readonly index: number }
  /** Unloaded entries up to this one could not be read from the disk. Their message was not sent. */
  | { readonly kind: "entriesUnreadable"; readonly upTo: number }
  /** The piece of a snapshot that was to go to `to` could not be read. */
  | { readonly kind: "chunkUnreadable"; readonly to: NodeId }
  /** So far, this many bytes of the snapshot from `from` have arrived. */
  | {
    readonly kind: "chunkStored";
    readonly from: NodeId;
    readonly lastIncludedIndex: number;
    readonly nextOffset: number;
  }
  /** The snapshot that `from` sent is durable, and the state machine was restored from it. */
  | {
    readonly kind: "snapshotInstalled";
    readonly from: NodeId;
    readonly position: LogPosition;
    /** The members as the snapshot has them. */
    readonly configuration: Configuration;
  };

/**
 * What must become durable, in this order, with one sync at the end: the hard state, then the entries.
 * Entries at indexes that the log already holds replace those and everything after them.
 */
export interface Persist {
  /** Reported back with `{kind: "persisted"}`. Counts up by one. */
  readonly sequence: number;
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  /**
   * Entries up to this one are committed, and all of them are before the entries of this batch. The disk remembers it,
   * so that a node that starts alone can say what it has. Absent if the disk knows it already.
   */
  readonly commitIndex?: number;
}

/** A message to send. The node adds the envelope. */
export interface Outgoing {
  readonly to: NodeId;
  readonly message: PeerMessage;
  /**
   * Set for an AppendEntriesRequest whose entries are not in memory. The sender reads those after its `prevLogIndex`,
   * up to this one, from the disk, and puts them in.
   */
  readonly unloadedUpTo?: number;
}

/**
 * A proposal that is in the leader's log now, a batch from `index` on. It is committed when `index` is, if its term is
 * still `term`.
 */
export interface Accepted {
  readonly token: number;
  readonly index: number;
  readonly term: number;
}

/** What exactly stands in the way of an operator's wish. */
export type RefusalCode =
  | "alreadyMember"
  | "tooManyMembers"
  | "notMember"
  | "lastVoter"
  | "sameAddress"
  | "badId"
  | "badAddress"
  /** An address that stands for all interfaces of a machine, where the others need one at which they find the node. */
  | "everyAddress"
  | "addressTaken"
  /** A change would leave no majority that answers. */
  | "noMajority"
  /** Another change is under way, or the leader is too new to begin one. */
  | "changeUnderWay"
  /** The log has come to its last entry. */
  | "logAtEnd"
  /** No server could take over: none is heard from, or not the one that was asked for, or that one is a learner. */
  | "noSuccessor"
  | "silentNode"
  | "learner"
  /** The leadership is being handed to another. */
  | "otherTransfer"
  /** The successor did not come to lead in time. */
  | "notInTime";

/** The same, with a sentence for people. */
export interface Obstacle {
  readonly code: RefusalCode;
  readonly detail: string;
}

/** A proposal, a read or an operator's wish that this server cannot serve. Nothing was done for it, but see `mayYetHappen`. */
export interface Refused {
  readonly token: number;
  readonly reason:
    | "notLeader"
    | "leadershipLost"
    /** The leader is handing over and takes no proposals meanwhile. */
    | "handingOver"
    /** The request makes no sense, and asking again will not change that. */
    | "badRequest"
    /** It has to wait for something that is under way, and may be asked for again in a moment. */
    | "busy"
    /** It cannot be done as things stand; somebody has to change that first, or look whether it has changed. */
    | "failedPrecondition";
  /** For the last three, what exactly is in the way; and the same as a sentence. */
  readonly code?: RefusalCode;
  readonly detail?: string;
  /** A transfer may come about all the same: the successor has been told to stand. */
  readonly mayYetHappen?: boolean;
}

/** A transfer that has come about: `leader` leads. */
export interface Transferred {
  readonly token: number;
  readonly leader: NodeId;
}

/** A piece of the newest snapshot for a follower, to be sent as an InstallSnapshotRequest. */
export interface ChunkToSend {
  readonly to: NodeId;
  /** The leader's term. */
  readonly term: number;
  /** The snapshot's last index. */
  readonly index: number;
  readonly offset: number;
}

/** A piece of a snapshot that the leader sent, to be kept and then reported. */
export interface ChunkToStore {
  readonly from: NodeId;
  readonly request: InstallSnapshotRequest;
}

/** Something that a person may want to know, with the reason. */
export type RaftEvent =
  | {
    readonly kind: "role";
    readonly from: RoleName;
    readonly to: RoleName;
    readonly term: number;
    readonly reason: string;
  }
  | { readonly kind: "leader"; readonly term: number; readonly leader: NodeId }
  | {
    readonly kind: "voteRefused";
    readonly to: NodeId;
    readonly term: number;
    readonly preVote: boolean;
    readonly reason: VoteRefusal;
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
  | { readonly kind: "sendsSnapshot"; readonly to: NodeId; readonly index: number }
  | { readonly kind: "snapshotInstalled"; readonly from: NodeId; readonly index: number }
  | { readonly kind: "rejoinAsks"; readonly recall: Recall; readonly silent: readonly NodeId[] }
  | { readonly kind: "rejoined"; readonly term: number }
  /** It waits for an operator: it is no member, according to the others. */
  | { readonly kind: "notRegistered"; readonly members: readonly NodeId[] }
  /** There is no next term, or no next entry: the numbers have come to their end. */
  | { readonly kind: "atEnd"; readonly what: "term" | "entry" }
  /** This server is so far ahead of `by`, which is in `term`, that `by` does not believe it (`range_checks.ts`). */
  | { readonly kind: "notBelieved"; readonly by: NodeId; readonly term: number; readonly ownTerm: number }
  /** The cluster has a feature level that this server does not know: it came with that version. */
  | { readonly kind: "outdatedProgram"; readonly neededVersion: string }
  /** Other members count from now on, committed or not. */
  | { readonly kind: "configuration"; readonly configuration: Configuration; readonly reason: string }
  /** This node is no member any more: the entry at `index` is committed. */
  | { readonly kind: "removed"; readonly index: number }
  /** A person wants it in another role: it asks its leader to let it lead, or keeps its role. */
  | { readonly kind: "asksToLead"; readonly leader: NodeId }
  | { readonly kind: "wishRefused"; readonly role: WishedRole; readonly reason: string }
  | { readonly kind: "transferBegun"; readonly to: NodeId }
  | { readonly kind: "transferFailed"; readonly to: NodeId; readonly reason: string }
  /** A replica's state is not the majority's, first after the entry at `index`. */
  | { readonly kind: "diverged"; readonly node: NodeId; readonly index: number }
  /** The entry at `index` is committed here, but `leader` has another one there, and says so again and again. */
  | { readonly kind: "contradicted"; readonly leader: NodeId; readonly index: number }
  /**
   * Another node says that this one has forgotten something: a later life of it has begun, or it lacks what it
   * acknowledged.
   */
  | { readonly kind: "superseded"; readonly saidBy: NodeId; readonly life: number }
  /** A follower lacks what it has acknowledged, and is told so. */
  | {
    readonly kind: "forgetful";
    readonly node: NodeId;
    readonly matchIndex: number;
    readonly lackedIndex: number;
  }
  /** The same node runs elsewhere too, and is alive there. */
  | { readonly kind: "runsElsewhere"; readonly saidBy: NodeId }
  /** Its files were copied or put back, and others know more than they hold. */
  | { readonly kind: "outdated"; readonly by: readonly NodeId[] }
  /** It knows of no other voter. But other nodes speak to it, which may remember more. */
  | { readonly kind: "notAlone"; readonly recall: Recall; readonly by: readonly NodeId[] }
  /** This leader's state differs from that of `by`, and neither is the majority's: nobody can say which is wrong. */
  | { readonly kind: "disputed"; readonly by: readonly NodeId[]; readonly index: number }
  /** Too few nodes remember enough: this one can never be sure of what it promised. */
  | { readonly kind: "rejoinImpossible"; readonly recall: Recall; readonly without: readonly NodeId[] }
  | {
    readonly kind: "ignored";
    readonly from: NodeId;
    readonly type: PeerMessage["type"];
    readonly reason: string;
  };

/**
 * All that is now to be done, and nothing that must wait: a message, an answer or a commit that depends on
 * durability is not in here before `{kind: "persisted"}` has told the server that it is durable.
 */
export interface Ready {
  /** Messages that may leave at once. Send them first: the followers work while this disk does. */
  readonly messages: readonly Outgoing[];
  /** To be made durable, then reported. */
  readonly persist: Persist | undefined;
  /** Committed entries, to be applied in order, then reported with `{kind: "applied"}`. */
  readonly committed: readonly Entry[];
  readonly accepted: readonly Accepted[];
  /** Tokens of reads that may be answered from the state machine as it is once `committed` is applied. */
  readonly reads: readonly number[];
  readonly refused: readonly Refused[];
  readonly transferred: readonly Transferred[];
  readonly chunksToSend: readonly ChunkToSend[];
  readonly chunksToStore: readonly ChunkToStore[];
  readonly events: readonly RaftEvent[];
}
