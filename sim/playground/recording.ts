/**
 * What the worker sends to the page: a run as plain data, which can be shown at any point in time. Times are
 * simulated milliseconds. Node 0 stands for the clients.
 *
 * @module
 */

export interface Recording {
  readonly title: string;
  /** Everything that the user can open. */
  readonly lessons: readonly LessonInfo[];
  /**
   * The lesson that was recorded. Undefined for a seed or scenario of the simulator, which cannot be changed
   * or extended.
   */
  readonly lesson: LessonInfo | undefined;
  readonly captions: readonly Caption[];
  /** What came of the lesson's "Your turn", from when the user has done it. An empty text ends the last. */
  readonly reviews: readonly Caption[];
  /** In order of time, starting at 0. Consecutive frames share the objects that did not change. */
  readonly frames: readonly Frame[];
  readonly invariants: readonly Invariant[];
  /** In order of time. */
  readonly violations: readonly Violation[];
  readonly maxTimeoutMs: number;
  readonly endMs: number;
  /** Whether the run cannot continue after `endMs`. */
  readonly isFinal: boolean;
  readonly traceHash: string;
}

export interface LessonInfo {
  readonly name: string;
  readonly title: string;
  /** The section of the Raft paper. */
  readonly section?: string;
  /**
   * For a lesson about a bug, the Raft rule that prevents the harm, in one sentence. Such a lesson has the
   * name of the mutant that it shows.
   */
  readonly rule?: string;
  /** For a lesson about a bug, the invariant whose violation its last caption describes. */
  readonly harm?: string;
  /** The source code that the lesson is about. The sandbox has none. */
  readonly source?: Source;
  /**
   * The parts of the page that the captions refer to. The page hides the other parts until the user asks for
   * all controls.
   */
  readonly needs?: readonly Part[];
}

/**
 * An optional part of the page: a group of controls, by its label, or a set of Raft variables that is shown
 * next to the logs ("votes" or "indexes").
 */
export type Part = "Partition" | "Node" | "Disk" | "Link" | "Bug" | "Client" | "votes" | "indexes";

export interface Source {
  readonly excerpts: readonly Excerpt[];
  /** For a lesson about a bug, the mutant's version of the first excerpt. */
  readonly replacement?: string;
}

export interface Excerpt {
  /** Relative to the repository root. */
  readonly path: string;
  readonly firstLine: number;
  readonly lines: readonly string[];
}

export interface Caption {
  readonly atMs: number;
  readonly text: string;
}

/** The state after everything that happened at `atMs`. */
export interface Frame {
  readonly atMs: number;
  readonly events: readonly RunEvent[];
  readonly nodes: readonly NodeState[];
  /** The messages in flight, and those that have just arrived. */
  readonly messages: readonly Message[];
  /** The faulty links, keyed by "from-to". */
  readonly links: Readonly<Record<string, "cut" | "slow">>;
  /** The latest client operations. */
  readonly operations: readonly {
    readonly text: string;
    readonly result: string;
    readonly hasSucceeded: boolean;
  }[];
  /** The name of the mutant that is switched on. */
  readonly bug: string | undefined;
}

export interface RunEvent {
  /** A kind of trace line, "arrival", "violation", or "bug" where a broken rule decided wrongly. */
  readonly kind: string;
  readonly text: string;
}

export interface NodeState {
  readonly id: number;
  /** A Raft role, "learner" or "down". A node that is down shows what is on its disk. */
  readonly role: string;
  /** If the node is down because it stopped itself, why it did. */
  readonly stopReason: string | undefined;
  readonly isPaused: boolean;
  readonly hasSlowDisk: boolean;
  readonly currentTerm: number;
  readonly votedFor: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The index of the last entry on disk. Later entries are waiting for an fsync. */
  readonly durableIndex: number;
  /** What a leader knows of each follower's log. Empty on other nodes. */
  readonly progress: readonly {
    readonly id: number;
    readonly nextIndex: number;
    readonly matchIndex: number;
  }[];
  /** When the election timer will expire. Undefined unless the timer is running. */
  readonly timeoutAtMs: number | undefined;
  /** The votes or pre-votes that a candidate has, and how many it needs. */
  readonly votes: { readonly count: number; readonly quorum: number } | undefined;
  /** The last entries of the log. */
  readonly log: readonly LogCell[];
  /** Recently used keys in the state machine, as "key=value". */
  readonly values: string;
}

export interface LogCell {
  readonly index: number;
  readonly term: number;
  readonly label: string;
  /** The client id and sequence number of a put or delete, which its retries share. */
  readonly writeId?: string;
}

export interface Message {
  /** The message's sequence number within the run, so a replay assigns the same ids. */
  readonly id: number;
  readonly from: number;
  readonly to: number;
  readonly departMs: number;
  readonly arriveMs: number;
  /** When the message was dropped. Set only in the frames from then on. */
  readonly droppedAtMs?: number;
  readonly name: string;
  readonly kind: "vote" | "entries" | "heartbeat" | "client" | "other";
  /** Undefined for a request. */
  readonly isAccepted: boolean | undefined;
  readonly summary: string;
  /**
   * The message's fields, formatted for display. For the messages that the Raft paper defines, these are the
   * paper's fields under the paper's names.
   */
  readonly fields: Readonly<Record<string, string>>;
}

export interface Invariant {
  readonly name: string;
  readonly title: string;
  readonly description: string;
}

export interface Violation {
  /** The name and the title of the invariant. */
  readonly invariant: string;
  readonly title: string;
  readonly atMs: number;
  /** One line, which tells this violation from the invariant's others. */
  readonly text: string;
  /** Further lines, or "". */
  readonly details: string;
}

/** Where a violation came from. */
export interface Trace {
  readonly violation: Violation;
  /** The time of the wrong decision that caused it. */
  readonly causeMs: number;
  /** An earlier violation that another bug caused. */
  readonly earlier?: {
    readonly violation: Violation;
    /** The name of that bug's mutant. */
    readonly bug: string;
    /** The write, such as "x=2", if the violation is that a leader lacks one. */
    readonly lostWrite: string | undefined;
  };
}
