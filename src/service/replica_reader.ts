/**
 * What all identities share: the read barrier, the wait for the local apply, and one timer for all deadlines.
 *
 * @module
 */
import { IdMap } from "../../packraft/mod.ts";
import {
  clientClosed,
  NoLeaderError,
  OutcomeUnknownError,
  type ReadOptions,
  TimeoutError,
} from "../calls/mod.ts";
import type { KeyValueMachine } from "../kv/mod.ts";
import { MAX_OPEN_BATCHES } from "../raft/mod.ts";
import { type Platform, type Priority, Semaphore, type Timers } from "../runtime/mod.ts";
import { mayHaveLeft, type Presence, type ServiceBackend } from "./requests/mod.ts";

/** Must be below typical proxy timeouts (30 s or more), whose 5xx would make clients resend a write. */
export const REQUEST_TIMEOUT_MS = 20_000;
/** How often deadlines and signals are checked, and a rejected barrier is retried. */
const SWEEP_MS = 20;
/**
 * A barrier stays open until its read index is applied, even after its reads have timed out. Without a limit,
 * they would pile up on a node that lags.
 */
const MAX_OPEN_BARRIERS = 2 * MAX_OPEN_BATCHES;
/**
 * A node that lags by more than this, because of its disk for example, acknowledges writes before it applies
 * them.
 */
const MAX_APPLY_WAIT_MS = { etcd: 500, other: 40 };
/**
 * When a node that is cut off forwards a write, either the write or later stale reads must wait. etcd's
 * clients rely on stale reads, and Deno KV's, which cannot choose another node, on writes. Leases count as
 * "etcd".
 */
export type Keyspace = "etcd" | "other";

interface Wait {
  readonly limits: { readonly deadlineMs: number; readonly signal?: AbortSignal | undefined };
  readonly fail: (error: Error) => void;
  readonly resume?: () => void;
  readonly isReady?: () => boolean;
}

/** Reads that share a read index. */
interface Barrier {
  readonly reads: IdMap<Wait>;
  /** Whether its confirmation has yet to start. If not, a write may have been acknowledged since. */
  readonly acceptsReads: () => boolean;
}

export type ServicePlatform = Timers & Pick<Platform, "random" | "randomBytes">;

export class ReplicaReader {
  readonly backend: ServiceBackend;
  readonly platform: ServicePlatform;
  /** See `EtcdService.exportState`. */
  readonly exports = new Semaphore(1);
  /** Oldest first. The Raft core decides when each one's confirmation starts. */
  #barriers: Barrier[] = [];
  /** Reads that have no barrier yet. */
  #nextReads = new IdMap<Wait>();
  /** After a rejection, the next barrier waits for the sweep. */
  #nextBarrier: "idle" | "scheduled" | "rejected" = "idle";
  /** Checked after every flush. */
  readonly #conditions = new IdMap<Wait>();
  /** The newest write that was acknowledged before it was applied here. */
  readonly #acknowledgedVersions = { etcd: 0, other: 0 };
  #cancelSweep: (() => void) | undefined;

  constructor(backend: ServiceBackend, platform: ServicePlatform) {
    this.backend = backend;
    this.platform = platform;
    backend.onFlush = () => this.#conditions.size > 0 && platform.soon(this.#checkConditions);
  }

  /**
   * Use it within `read` or `runSlice`, which wait while a command is partly applied. Bytes from it are
   * views, and a snapshot install replaces its parts, so keep neither across an `await`.
   */
  get machine(): KeyValueMachine {
    if (this.backend.isStopped) throw clientClosed();
    return this.backend.store.machine as KeyValueMachine;
  }

  get version(): number {
    return this.backend.store.versionAt(this.backend.store.lastApplied);
  }

  /**
   * Runs `work` once the state is current or, if `stale` is set, has the writes that this node has
   * acknowledged. With `orLocal`, a node that is cut off uses the state that it has, and tells `work` so.
   */
  read<Result>(
    { stale, orLocal, signal, timeoutMs = REQUEST_TIMEOUT_MS }: ReadOptions & { readonly orLocal?: boolean },
    work: (isLocal: boolean) => Result,
    keyspace: Keyspace = "etcd",
  ): Promise<Result> {
    return new Promise((resolve, fail) => {
      const { backend, platform } = this;
      const startMs = platform.now();
      const succeed = (result: Result) => {
        backend.recordLatency("read", platform.now() - startMs);
        resolve(result);
      };
      const limits = { deadlineMs: startMs + timeoutMs, signal };
      const version = Math.max(this.#acknowledgedVersions.etcd, this.#acknowledgedVersions[keyspace]);
      const usesLocal = () => orLocal === true && backend.view.isCutOff && backend.view.isStateComplete;
      // Whether the read can finish without confirming a quorum. Even a stale read must wait while this node
      // is rejoining, because the node may have lost data.
      const isReady = () =>
        backend.cannotServe || usesLocal() ||
        (stale === true && this.version >= version && backend.view.role !== "rejoining");
      const resume = () => {
        if (backend.cannotServe) return fail(cannotServeError());
        this.#run("request", work.bind(undefined, usesLocal()), succeed, fail);
      };
      if (isReady()) return resume();
      const wait = { limits, fail, resume, isReady };
      if (stale) return this.#add(this.#conditions, wait);
      const newest = this.#barriers.at(-1);
      if (newest?.acceptsReads()) return this.#add(newest.reads, wait);
      this.#add(this.#nextReads, wait);
      this.#maybeStartBarrier();
    });
  }

  /** Waits through an election, but not once this node has lost its leader or the caller has hung up. */
  whenLeaderKnown(timeoutMs: number, presence?: Presence): Promise<void> {
    const isReady = () =>
      this.backend.view.leader !== 0 || this.backend.view.hasLostLeader || mayHaveLeft(presence);
    const limits = { deadlineMs: this.platform.now() + timeoutMs };
    return new Promise((resume, fail) => this.#add(this.#conditions, { limits, fail, resume, isReady }));
  }

  /** Runs about a millisecond of work when the scheduler has time for it. */
  runSlice<Result>(priority: Priority, work: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => this.#run(priority, work, resolve, reject));
  }

  /**
   * Resolves when a forwarded write may be acknowledged. If it has not been applied by then, stale reads wait
   * for it, and without a quorum they would wait until the cluster recovers.
   */
  whenApplied(version: number, deadlineMs: number, keyspace: Keyspace = "etcd"): Promise<void> {
    const acknowledged = this.#acknowledgedVersions;
    const lateMs = this.version < acknowledged[keyspace]
      ? -Infinity
      : this.platform.now() + MAX_APPLY_WAIT_MS[keyspace];
    const isReady = () =>
      this.version >= version ||
      (this.backend.view.leader === 0 ? keyspace === "other" : this.platform.now() >= lateMs);
    const acknowledge = () => void (acknowledged[keyspace] = Math.max(acknowledged[keyspace], version));
    if (isReady()) return Promise.resolve(acknowledge());
    return new Promise((resolve, reject) =>
      this.#add(this.#conditions, {
        limits: { deadlineMs },
        isReady,
        resume: () => resolve(acknowledge()),
        fail: () =>
          reject(new OutcomeUnknownError("the write took effect, but this node has not received it")),
      })
    );
  }

  /** Fails everything that is waiting. */
  close(): void {
    this.#cancelSweep?.();
    this.#expire(Infinity, clientClosed);
  }

  #run<Result>(
    priority: Priority,
    work: () => Result,
    resolve: (result: Result) => void,
    reject: (error: unknown) => void,
  ): void {
    this.backend.scheduler.runReader(this.backend.store.slicer, priority, () => {
      try {
        resolve(work());
      } catch (error) {
        reject(error);
      }
    });
  }

  #maybeStartBarrier(): void {
    if (this.#nextBarrier !== "idle" || this.#nextReads.size === 0) return;
    if (this.#barriers.length >= MAX_OPEN_BARRIERS) return;
    this.#nextBarrier = "scheduled";
    this.platform.soon(() => {
      const reads = this.#nextReads;
      this.#nextReads = new IdMap();
      this.#nextBarrier = "idle";
      const acceptsReads = this.backend.readIndex((failure) =>
        this.platform.soon(() => this.#endBarrier(reads, failure === undefined))
      );
      this.#barriers.push({ reads, acceptsReads });
    });
  }

  #endBarrier(reads: IdMap<Wait>, isConfirmed: boolean): void {
    this.#barriers = this.#barriers.filter((barrier) => barrier.reads !== reads);
    if (isConfirmed) {
      this.#maybeStartBarrier();
      for (const read of reads.values()) read.resume?.();
    } else {
      for (const read of reads.values()) this.#nextReads.add(read);
      if (this.#nextBarrier === "idle") this.#nextBarrier = "rejected";
    }
  }

  #listWaits(): IdMap<Wait>[] {
    return [this.#conditions, ...this.#barriers.map(({ reads }) => reads), this.#nextReads];
  }

  readonly #checkConditions = (): void => resumeReady(this.#conditions);

  #add(waits: IdMap<Wait>, wait: Wait): void {
    waits.add(wait);
    this.#cancelSweep ??= this.platform.after(SWEEP_MS, this.#sweep);
  }

  readonly #sweep = (): void => {
    this.#cancelSweep = undefined;
    this.#listWaits().forEach(resumeReady);
    const pendingCount = this.#expire(
      this.platform.now(),
      () =>
        this.backend.view.leader === 0
          ? new NoLeaderError(
            "no leader: a majority of the nodes must be running and able to reach each other",
          )
          : new TimeoutError("the read timed out: this node could not confirm that its state is current"),
    );
    if (this.#nextBarrier === "rejected") {
      this.#nextBarrier = "idle";
      this.#maybeStartBarrier();
    }
    if (pendingCount > 0) this.#cancelSweep ??= this.platform.after(SWEEP_MS, this.#sweep);
  };

  /** Returns how many waits remain. */
  #expire(nowMs: number, createError: () => Error): number {
    let error: Error | undefined;
    let count = 0;
    for (const waits of this.#listWaits()) {
      const isOver = ({ limits }: Wait) => nowMs >= limits.deadlineMs || limits.signal?.aborted === true;
      for (const wait of waits.takeWhere(isOver)) wait.fail(error ??= createError());
      count += waits.size;
    }
    return count;
  }
}

/** Nothing was done, so any call that fails with this may be repeated at another node. */
export function cannotServeError(): NoLeaderError {
  return new NoLeaderError(
    "this node is behind because its disk is full or hung; try another node",
    "cannotServe",
  );
}

function resumeReady(waits: IdMap<Wait>): void {
  for (const wait of waits.takeWhere(({ isReady }) => isReady?.() === true)) wait.resume?.();
}
