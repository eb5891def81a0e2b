/**
 * The state machine contract. Raft delivers the same commands in the same order to every node, and the state
 * machine turns them into the same state.
 *
 * A state machine knows nothing about clients, nodes or disks. `replicated_state.ts` wraps it with write
 * deduplication, cluster membership, the log digest and the snapshot header.
 *
 * @module
 */

/** Replicated time, which leaders write to the log. It is the only clock a state machine may use. */
export interface LoggedTime {
  /**
   * The wall-clock time that a majority of the voters had reached, in Unix ms; 0 until known. Not monotonic:
   * it follows clocks that are set back.
   */
  readonly timeMs: number;
  /**
   * Total time for which the cluster has had a leader, in ms. Monotonic, and unaffected by clock adjustments.
   */
  readonly elapsedMs: number;
}

/**
 * The largest step back of the wall clock that replicated time ignores: `timeMs` pauses instead of following
 * it. Clock readings jitter with network delay.
 */
export const CLOCK_JITTER_MS = 1_000;

/** The time before the first timestamp is logged. */
export const NO_TIME: LoggedTime = { timeMs: 0, elapsedMs: 0 };

/** A log entry's index and the replicated time at that entry. */
export interface EntryContext extends LoggedTime {
  /** The log index. It increases with each entry, but the state machine may see gaps. */
  readonly index: number;
}

/** The authenticated identity that submitted a command, as the leader recorded it in the log. */
export interface Principal {
  /** The name of the token or client certificate. Never empty, and unchanged by rotation. */
  readonly name: string;
  /** Whether it had the admin role when the leader accepted the command. */
  readonly isAdmin: boolean;
}

/** The metadata passed to {@linkcode StateMachine.apply} with each command. */
export interface CommandContext extends EntryContext {
  /** A 32-bit hash of the command, which a state machine can use to update its own digest. */
  readonly digest: number;
  /**
   * The identity that submitted the command. Undefined if authentication was off on the node that received
   * it.
   */
  readonly principal?: Principal | undefined;
}

/**
 * A deterministic state machine that a cluster replicates.
 *
 * All methods are synchronous. They must not read clocks, files, sockets or random numbers, or replicas will
 * diverge. `checkStateMachine` from `@drafty/drafty/testing` tests most of this contract.
 *
 * @example A register that holds one byte
 * ```ts
 * import type { StateMachine } from "@drafty/drafty";
 *
 * class Register implements StateMachine {
 *   readonly name = "register";
 *   readonly sizeBytes = 1;
 *   #value = 0;
 *
 *   get digest() {
 *     return this.#value;
 *   }
 *   apply(command: Uint8Array) {
 *     this.#value = command[0] ?? this.#value;
 *     return Uint8Array.of(this.#value);
 *   }
 *   query() {
 *     return [Uint8Array.of(this.#value)];
 *   }
 *   snapshot() {
 *     return [Uint8Array.of(this.#value)];
 *   }
 *   restore([page]: Iterable<Uint8Array>) {
 *     this.#value = page?.[0] ?? 0;
 *   }
 * }
 *
 * const original = new Register();
 * const copy = new Register();
 * original.apply(Uint8Array.of(7));
 * copy.restore(original.snapshot());
 * console.log(copy.digest); // 7
 * ```
 */
export interface StateMachine {
  /**
   * Identifies this state machine's data: 1 to 64 bytes of UTF-8. Never change it, because a node rejects
   * data directories and snapshots written under another name.
   */
  readonly name: string;

  /**
   * Approximate snapshot size in bytes. The log is compacted when it has grown by this much, or when this has
   * halved. It is read in every event loop iteration, as is `itemCount`, so maintain both incrementally.
   */
  readonly sizeBytes: number;

  /**
   * Approximate bytes of old state retained for unfinished queries, beyond one full copy of the state. If
   * this grows too large, the node aborts the oldest queries.
   */
  readonly retainedBytes?: number;

  /** The number of stored items, for status reports. */
  readonly itemCount?: number;

  /**
   * The number of stored items that users don't see, such as index records. They count only towards the cost
   * of a snapshot.
   */
  readonly internalItemCount?: number;

  /**
   * A 32-bit hash of the state. Nodes compare digests continuously, and a node that has diverged stops. It is
   * read after every command, so maintain it incrementally.
   */
  readonly digest: number;

  /**
   * Applies a committed command and returns the result for the client, at most 1,024 bytes. A longer result
   * is discarded: the command stays applied, and the request fails with the reason `resultTooLarge`.
   *
   * Results are cached for retries, so do not modify one after returning it. Do not modify or retain
   * `command`.
   *
   * Must not throw for any input: the command is already committed, so every node would stop at this entry,
   * even after a restart. For an invalid command, leave the state unchanged and report the error in the
   * result.
   */
  apply(command: Uint8Array, context: CommandContext): Uint8Array;

  /**
   * Announces the next commands in order, so that the state machine can load their data into the CPU cache
   * together. Must not change the state. It is only a hint: duplicates among them are not applied, and
   * commands may arrive unannounced.
   */
  prefetch?(commands: readonly Uint8Array[]): void;

  /**
   * Returns the cluster feature level that a command requires; 0 if this method is omitted. The leader
   * rejects the command until every member supports that level, because older versions would ignore it and
   * diverge.
   *
   * Return `Infinity` for any command that this version does not fully understand: an unknown kind, an
   * unknown field value or trailing bytes. The leader then keeps it out of the log, where a later version
   * might interpret it differently. If you may ever add commands, implement this from the first release.
   *
   * Must be a pure function of `command`, which is untrusted, and must not throw.
   */
  requiredLevel?(command: Uint8Array): number;

  /**
   * When to call `advanceTime` next: as soon as either time is reached. Use `Infinity` for a clock that has
   * no deadline. Requires `advanceTime`.
   */
  readonly nextDeadline?: LoggedTime | undefined;

  /**
   * Called once `nextDeadline` has been reached. Time advances at the first entry of a batch, before that
   * entry's command is applied. In an idle cluster, the leader appends an entry just for this.
   *
   * Must be fast and synchronous. Split long work into steps, and leave `nextDeadline` in the past to be
   * called again with the next batch.
   */
  advanceTime?(context: EntryContext): void;

  /**
   * Runs a read-only query and returns its results, each at most 1.5 MiB. If it throws, the client receives
   * the error message.
   *
   * The node pulls results as backpressure allows, and calls the iterator's `return` if it stops early. All
   * results must reflect the state at the time the first was pulled, even if `apply` or `restore` runs in
   * between. Do not reuse a buffer: the node pulls several results before sending them.
   *
   * Return small results as an array, which is sent immediately. If an array exceeds 4 KiB, the node discards
   * it and repeats the query when it has capacity.
   */
  query(query: Uint8Array): Iterable<Uint8Array>;

  /**
   * Serializes the state, as of the time the first page is pulled, into pages of 1 byte to 2 MiB. The node
   * keeps applying commands while it pulls the rest, and calls the iterator's `return` if it stops early. No
   * snapshot is open during `restore`.
   *
   * Equal states must produce equal pages, and zero pages represent the initial state. Do not reuse a buffer
   * between pages.
   */
  snapshot(): Iterable<Uint8Array>;

  /**
   * Replaces the state with a snapshot that any node took at log index `lastApplied`. `pages` can be iterated
   * only once, and their buffers may be retained. If this throws, it is called again with no pages.
   *
   * The restored state must reproduce either the original digest or the original pages; otherwise the node
   * stops.
   */
  restore(pages: Iterable<Uint8Array>, lastApplied?: number): void;

  /**
   * Subscribes to future events that match `query`. Call `changed` from `apply`, `advanceTime` or `restore`
   * when the event queue becomes non-empty. Calling it with no pending event makes the node send a progress
   * notification. `changed` never re-enters the state machine.
   */
  subscribe?(query: Uint8Array, changed: () => void): Subscription;
}

/** One subscriber's event stream, returned by {@linkcode StateMachine.subscribe}. */
export interface Subscription {
  /**
   * Returns the oldest pending event (at most 1.5 MiB, in a buffer that is not reused), or undefined if there
   * is none. Return an empty array to yield during a long scan; the node calls again later. An oversized
   * event or an exception closes the subscription.
   */
  next(): Uint8Array | undefined;
  /** Whether the stream has ended. Checked after `next` returns undefined. */
  readonly done?: boolean;
  /**
   * Approximate memory use in bytes, if it can far exceed the size of the query. The node reads it once to
   * enforce its subscription budget, so it should not grow.
   */
  readonly sizeBytes?: number;
  /** Releases resources. The node calls this exactly once, however the subscription ends. */
  close(): void;
}

/** The result of a command that returns nothing. */
export const NO_RESULT = new Uint8Array();
