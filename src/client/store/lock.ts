/**
 * Locks and elections. Those who want a lock stand in a queue of keys: each key ends with the version of its write, and
 * goes with the lease of whoever waits. The first in the queue holds the lock, and its version is its token: every
 * later holder has a greater one.
 *
 * Each waits only for the one before it, so the end of a lock wakes one program and not all.
 *
 * @module
 */
import {
  compareBytes,
  LOCK_DATABASE,
  type Range,
  type StoredPair,
  versionstampOf,
} from "../../../packraft/mod.ts";
import { encodeTupleKey, prefixRangeOf } from "../../encodings/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import {
  ClientError,
  CompactedError,
  LockBusyError,
  RejectedError,
  RequestError,
  SessionLostError,
} from "../errors.ts";
import { type CallOptions, checkedTimeout, kindOf } from "../options.ts";
import { AtomicOperation } from "./atomic_operation.ts";
import type { StoreCalls } from "./calls.ts";
import { nextKey } from "./keys.ts";
import { Lease, type LeaseOptions } from "./lease.ts";
import { pause } from "./pause.ts";
import { NewsWalk } from "./watch.ts";

/** The space of the queues. It is separate, so that a list of keys does not show them. */
export const LOCK_SPACE: string = LOCK_DATABASE;
const MAX_NAME_BYTES = 1_024;
const RETRY_PAUSE_MS = 100;
const LEAVE_MS = 1_000;
/**
 * After so many attempts to watch, some two seconds, the queue is read again. Nodes may have no room for a watch. Then
 * the first in the queue would never learn of its turn, and would keep all others waiting.
 */
const MAX_FRUITLESS = 6;

/** How long to wait for a lock, and what others see of its holder. */
export interface LockOptions extends LeaseOptions {
  /** How long to wait for the lock, in ms. By default without limit. */
  readonly timeoutMs?: number | undefined;
  /** What others see of the holder, such as a host or an address. */
  readonly value?: string | undefined;
}

/** The holder of a lock. */
export interface LockHolder {
  /** Greater than the token of every earlier holder. */
  readonly fencingToken: string;
  /** What the holder says about itself. */
  readonly value: string;
}

/** A lock that is held. */
export class Lock implements AsyncDisposable {
  /** The name of the lock. */
  readonly name: string;
  /**
   * Greater for each new holder. Give the token to whatever the lock protects, and let that refuse a smaller token than
   * it has seen. Nothing else stops a program that has lost the lock and does not know it yet.
   */
  readonly fencingToken: string;
  /** Aborted when the lock may be lost, or when the signal of `elect` is. Stop the protected work then. */
  readonly signal: AbortSignal;
  readonly #lease: Lease;

  /** Use `store.lock()`. */
  constructor(name: string, token: string, lease: Lease, signal: AbortSignal = lease.signal) {
    this.name = name;
    this.fencingToken = token;
    this.signal = signal;
    this.#lease = lease;
  }

  /**
   * Whether the lock is held at this moment. A program that stood still learns it here before its signal is aborted.
   */
  get isHeld(): boolean {
    return this.#lease.isAlive;
  }

  /** Releases the lock, so that the next one in the queue gets it. */
  release(): Promise<void> {
    return this.#lease.revoke();
  }

  /** Releases the lock at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/** What somebody asks for, and whether another has been seen to stand before it. */
interface Wish {
  readonly prefix: Uint8Array;
  readonly value: string;
  hasWaited: boolean;
}

/** The first place in a queue. */
interface Turn {
  readonly token: string;
  readonly lease: Lease;
}

export class Locks {
  readonly #calls: StoreCalls;

  constructor(calls: StoreCalls) {
    this.#calls = calls;
  }

  /** Waits in the queue until the lock is held. */
  async take(name: string, options: LockOptions = {}): Promise<Lock> {
    const { token, lease } = await this.#win(name, options);
    return new Lock(name, token, lease);
  }

  /**
   * Takes the lock again and again, and calls `lead` each time. Ends with what `lead` returns while it still has the
   * lock. The lock is kept until `lead` has ended, also if the caller gives up.
   */
  async elect<Result>(
    name: string,
    lead: (lock: Lock) => Result | Promise<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    for (;;) {
      const { token, lease } = await this.#win(name, options);
      const { signal, part } = joined([lease.signal, options.signal]);
      const lock = new Lock(name, token, lease, signal);
      try {
        const result = await lead(lock);
        lease.maybeLose();
        if (!lock.signal.aborted) return result;
      } catch (error) {
        if (!isFrom(lock.signal, error)) throw error;
      } finally {
        part();
        await lock.release();
      }
      options.signal?.throwIfAborted();
    }
  }

  /** Who holds the lock now; undefined if nobody does. */
  async holder(name: string, options?: CallOptions): Promise<LockHolder | undefined> {
    const { pairs: [first] } = await this.#queue(queueOf(name), {}, options);
    if (first === undefined) return undefined;
    return { fencingToken: versionstampOf(first.version), value: new TextDecoder().decode(first.value) };
  }

  async #win(name: string, { timeoutMs, signal, ttlMs, value = "" }: LockOptions): Promise<Turn> {
    const wish = { prefix: queueOf(name), value, hasWaited: false };
    const limit = new AbortController();
    const cancel = timeoutMs === undefined ? () => {} : this.#calls.platform.after(
      checkedTimeout("timeoutMs", timeoutMs),
      () => {
        const or = wish.hasWaited ? "" : ", or the cluster did not answer in that time";
        limit.abort(new LockBusyError(`${name} was not free for ${timeoutMs} ms${or}`));
      },
    );
    const giveUp = signal === undefined ? limit.signal : AbortSignal.any([limit.signal, signal]);
    try {
      for (;;) {
        const turn = await this.#persistently(giveUp, () => this.#queueUp(wish, { ttlMs, signal: giveUp }));
        if (turn !== undefined) return turn;
        // The cluster was unreachable for so long that the place in the queue is gone.
      }
    } finally {
      cancel();
    }
  }

  /** Undefined if the lease ended during the wait. */
  async #queueUp(
    wish: Wish,
    options: LeaseOptions & { readonly signal: AbortSignal },
  ): Promise<Turn | undefined> {
    const { prefix, value } = wish;
    // This lease only keeps a place in the queue so far, so the cluster alone decides whether it lasts: nobody loses a
    // place because of an election.
    const lease = await Lease.grant(this.#calls, options, false);
    this.#calls.lockLeases.add(lease.id);
    let isHeld = false;
    try {
      const place = await new AtomicOperation(this.#calls, LOCK_SPACE)
        .setVersionstamped(prefix, { value: new TextEncoder().encode(value), encoding: "bytes" }, { lease })
        .commit({ signal: options.signal });
      if (!place.ok) return undefined;
      const token = place.version;
      const signal = AbortSignal.any([options.signal, lease.signal]);
      if (!await this.#waitForTurn(wish, token, signal)) return undefined;
      await this.#persistently(signal, () => lease.relyOn(signal));
      isHeld = true;
      return { token, lease };
    } catch (error) {
      options.signal.throwIfAborted();
      if (lease.signal.aborted || isOver(error)) return undefined;
      throw error;
    } finally {
      if (!isHeld) await this.#leave(lease);
    }
  }

  /** Gives up a place in the queue. If that takes long, it goes on without the caller, whose time is up. */
  async #leave(lease: Lease): Promise<void> {
    const gone = new AbortController();
    void lease.revoke().then(() => gone.abort());
    await pause(this.#calls.platform, LEAVE_MS, gone.signal);
  }

  /** False if the place in the queue is gone. */
  async #waitForTurn(wish: Wish, token: string, signal: AbortSignal): Promise<boolean> {
    const { prefix } = wish;
    const own = keyIn(prefix, token);
    for (;;) {
      const { version, pairs: [last, beforeIt] } = await this.#persistently(signal, () => {
        return this.#queue(prefix, { before: nextKey(own), reverse: true, limit: 2 }, { signal });
      });
      if (last === undefined || compareBytes(last.key, own) !== 0) return false;
      if (beforeIt === undefined) return true;
      wish.hasWaited = true;
      await this.#waitForChange(beforeIt.key, version, signal);
      signal.throwIfAborted();
    }
  }

  async #waitForChange(key: Uint8Array, afterVersion: number, signal: AbortSignal): Promise<void> {
    const watch = { space: LOCK_SPACE, keys: [key], ranges: [], afterVersion };
    try {
      for await (const { changes } of new NewsWalk(this.#calls, watch, signal).walk(MAX_FRUITLESS)) {
        if (changes.length > 0) return;
      }
    } catch (error) {
      // The changes are no longer kept, so something may have happened. The queue itself shows it.
      if (!(error instanceof CompactedError)) throw error;
    }
  }

  /** Repeats a call for as long as the cluster cannot serve it: whoever wants a lock has time. */
  async #persistently<Result>(signal: AbortSignal, call: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        signal.throwIfAborted();
        if (!mayPass(error)) throw error;
        await pause(this.#calls.platform, RETRY_PAUSE_MS, signal);
      }
    }
  }

  async #queue(
    prefix: Uint8Array,
    part: Partial<Range>,
    options: CallOptions | undefined,
  ): Promise<{ readonly version: number; readonly pairs: readonly StoredPair[] }> {
    const range = { ...prefixRangeOf(prefix), reverse: false, limit: 1, select: "pairs", ...part } as const;
    const { version, ranges: [queue] } = await this.#calls.read(
      { space: LOCK_SPACE, ranges: [range] },
      options,
    );
    return { version, pairs: queue?.pairs ?? [] };
  }
}

/**
 * A signal that is aborted with any of `sources`, until `part` is called. `AbortSignal.any` does not do for a signal
 * that the caller gets: its sources keep all its listeners for ever, and Deno before 2.8 keeps none of them.
 */
function joined(sources: readonly (AbortSignal | undefined)[]): { signal: AbortSignal; part: () => void } {
  const all = new AbortController();
  const forgets = sources.map((source) => {
    if (source?.aborted === true) all.abort(source.reason);
    return onAbort(source, () => all.abort(source?.reason));
  });
  return { signal: all.signal, part: () => forgets.forEach((forget) => forget()) };
}

/** Whether the signal has caused the error. The functions of Node wrap the reason in an `AbortError`. */
function isFrom({ aborted, reason }: AbortSignal, error: unknown): boolean {
  return aborted && (error === reason || (error instanceof Error && error.cause === reason));
}

/** Whether waiting can help. It cannot if a token was taken back, say. */
function mayPass(error: unknown): boolean {
  if (error instanceof SessionLostError) return error.isRetry; // else the client cannot take a new id
  return error instanceof ClientError && (error.fault === "cluster" || error.fault === "machine");
}

/** Whether an error says that the lease has ended. */
function isOver(error: unknown): boolean {
  return error instanceof RejectedError && error.reason === "noSuchLease";
}

/** The prefix of all keys in a queue. */
function queueOf(name: string): Uint8Array {
  if (typeof name !== "string") throw new RequestError(`lock name must be a string, got ${kindOf(name)}`);
  const key = encodeTupleKey([name]);
  const bytes = key.length - encodeTupleKey([""]).length;
  if (bytes >= 1 && bytes <= MAX_NAME_BYTES) return key;
  throw new RequestError(`the name of a lock has ${bytes} B; give 1 to ${MAX_NAME_BYTES}`);
}

/** The key in the queue that a write of this version has set. */
function keyIn(queue: Uint8Array, version: string): Uint8Array {
  const place = encodeTupleKey([version]);
  const key = new Uint8Array(queue.length + place.length);
  key.set(queue);
  key.set(place, queue.length);
  return key;
}
