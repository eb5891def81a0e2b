/**
 * The contract of a state machine, which is what a cluster replicates. The log brings the same commands in the same
 * order to every node. The machine turns them into the same state everywhere, and answers questions about it.
 *
 * A machine knows nothing of clients, nodes or disks. What every machine needs stands around it
 * (`replicated_state.ts`): it makes sure that a write takes effect once, and keeps the members of the cluster, the
 * digest of the history and the head of a snapshot.
 *
 * A machine is synchronous. It reads no clock, file or socket, and draws no random numbers, because whatever it does
 * not learn from its commands differs from node to node. `checkStateMachine` (`src/state_machine/conformance`) tests a machine against
 * most of what is said here; `docs/machines.md` lists what it cannot see.
 *
 * @module
 */

/** The time that leaders have written to the log. */
export interface LoggedTime {
  /**
   * The wall-clock time that a majority of the voters had reached, in ms since 1970; 0 until known. Not monotonic: it
   * follows clocks that are set back.
   */
  readonly timeMs: number;
  /** The total time for which the cluster has had a leader. Monotonic, and unaffected by setting a clock. */
  readonly elapsedMs: number;
}

/** Clock readings jitter with network delay. `timeMs` pauses instead of following a step back of at most this size. */
export const CLOCK_JITTER_MS = 1_000;

/** As it is before anything is logged. */
export const NO_TIME: LoggedTime = { timeMs: 0, elapsedMs: 0 };

/** A place in the log, and the time that had been logged up to there. */
export interface EntryPlace extends LoggedTime {
  /** The index of the entry: greater than that of every one that the machine was told of before. */
  readonly index: number;
}

/** The authenticated identity that submitted a command, as the leader recorded it in the log. */
export interface Principal {
  /** The name of the token or client certificate. Never empty, and unchanged by rotation. */
  readonly name: string;
  /** Whether it had the admin role when the leader accepted the command. */
  readonly isAdmin: boolean;
}

/** Where in the log a command stands, and what is known of it there. */
export interface CommandPlace extends EntryPlace {
  /** 32 bits that tell the bytes of the command from others, for a machine that builds its own digest from them. */
  readonly digest: number;
  /** Undefined if the client needed no credentials: authentication is off, or it runs in the node's process. */
  readonly principal?: Principal | undefined;
}

/** What a cluster replicates. `checkStateMachine` of `@drafty/drafty/testing` holds a machine to it. */
export interface StateMachine {
  /**
   * Tells its data from that of other machines, so never change it: a node refuses a directory or a snapshot with
   * another name. 1 to 64 B.
   */
  readonly name: string;

  /** About how many bytes `capture` gives. The log may grow by as much before there is a snapshot. */
  readonly sizeBytes: number;

  /**
   * About how much memory it keeps of earlier states for answers that are not finished, beyond one copy of the state.
   * If that is too much, the node ends the oldest answers.
   */
  readonly surplusBytes?: number;

  /** How many things it holds, for those who ask how a node is. */
  readonly itemCount?: number;

  /**
   * 32 bits that are equal if two states are equal, and differ if they differ. Nodes compare them all the time, and a
   * node whose state went astray stops. Nodes read it after every command, so update it with each write instead of
   * computing it anew.
   */
  readonly digest: number;

  /**
   * Does what a command says, and returns what the client is told: at most 1,024 bytes. They are kept for retries, so
   * do not change them afterwards. Do not change the command's bytes, and read them only until you return. A longer result
   * is discarded: the command stays applied, and the request fails with the reason `resultTooLarge`.
   *
   * It must not throw, whatever the bytes: they are in the log by then, and every node would end there, again and
   * again. If it does not understand a command, it does nothing, and says so in its result.
   */
  apply(command: Uint8Array, place: CommandPlace): Uint8Array;

  /**
   * These commands come next, in this order. A machine may look at what they will need, for all of them at once: the
   * processor then waits for its memory once, and not for each. This changes nothing. It is only a hint: a retry among
   * them is not applied, and a command may come without it.
   */
  prepare?(commands: readonly Uint8Array[]): void;

  /**
   * Which feature level of the cluster a command needs; without it all commands are of the first version. What a later
   * version brings is refused until every member knows it: an earlier one would leave it undone, and have another state.
   *
   * Return `Infinity` for all that this version does not understand to the last byte: an unknown kind, an unknown value
   * of a field, bytes at the end. The leader then refuses it. In the log it would do nothing here, and something on a
   * node of a later version. So a machine that may ever get new commands needs this from its first version on.
   *
   * It goes by the bytes alone, changes nothing, and must not throw: the bytes are any client's.
   */
  levelOf?(command: Uint8Array): number;

  /**
   * When the machine next has something to do even if no command comes: as soon as either of the two times is reached.
   * `Infinity` is never reached. A machine that has this needs `passTime`.
   */
  readonly due?: LoggedTime | undefined;

  /**
   * Time has gone on, and what was due has come. Time goes on with an entry, the first of a batch: its own command, if it
   * has one, follows. If nobody writes, a leader logs an entry for this alone. It must be quick, and not async:
   * do long work in slices, and leave `due` in the past to be called again with the next batch.
   */
  passTime?(place: EntryPlace): void;

  /**
   * The answers to a question, each of at most 1 MiB. The node takes them one at a time, as it has room for them; if it
   * does not want them all, it calls `return`. All of them show the state at the moment at which the first was taken,
   * whatever is applied or restored in between. Give each answer memory of its own: the node takes several before it
   * sends them. Give short answers as an array: they leave at once. If an array has more than 4 KiB, the node drops it,
   * and asks again when it has room.
   *
   * It changes nothing. If it throws, the client gets the message of the error, which should say what is wrong.
   */
  query(question: Uint8Array): Iterable<Uint8Array>;

  /**
   * The whole state in pages of 1 B to 2 MiB, as it is when the first page is taken. The node takes the others while it
   * goes on applying commands; if it does not want them all, it calls `return`. No capture is open during `restore`.
   * Equal states have equal pages. No pages at all stand for the state of the beginning. Give each page memory of its
   * own.
   */
  capture(): Iterable<Uint8Array>;

  /**
   * Forgets everything, and takes over the state that `capture` gave, here or on another node, right after the entry at
   * `lastApplied`. The machine may keep the memory of the pages. If it throws, it is called again without pages.
   * Afterwards it must have the digest that it had then, or capture the same pages. Else the node ends.
   */
  restore(pages: Iterable<Uint8Array>, lastApplied?: number): void;

  /**
   * Tells what happens from now on, as far as it answers the question. The machine calls `changed` from within `apply`,
   * `passTime` or `restore` when there is news after there was none. A call without news makes the node say how far it
   * has got. `changed` does not call back. A machine need not have this.
   */
  subscribe?(question: Uint8Array, changed: () => void): Subscription;
}

/** What happens in a machine, for one subscriber. */
export interface Subscription {
  /**
   * The oldest news that has not been taken, or undefined if there is none yet. No bytes: there is too much to look
   * through at once, so call `next` again later. At most 1 MiB, in memory of its own. Longer news, or an error, ends
   * the subscription.
   */
  next(): Uint8Array | undefined;
  /** Whether there will be no more, once `next` has given nothing. */
  readonly isOver?: boolean;
  /**
   * About how much memory it takes, if that can be much more than the bytes of its question. The node reads it once, and
   * refuses subscriptions when they take too much together. So what a subscription holds should not grow.
   */
  readonly sizeBytes?: number;
  /** Nobody wants to know any more, or it is over. The node calls this once, however it ends. */
  end(): void;
}

/** The result of a command that has nothing to say. */
export const NO_RESULT = new Uint8Array();
