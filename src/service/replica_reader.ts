/**
 * The part of the service that all identities share: read barriers (Raft's ReadIndex), waiting until a write
 * has been applied locally, and one timer for all deadlines.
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

/**
 * The default timeout of a read or write. It must be below typical proxy timeouts (30 s or more), because a
 * proxy's 5xx response would make clients resend a write.
 */
export const REQUEST_TIMEOUT_MS = 20_000;
/**
 * The interval at which waiting requests are checked for deadlines and aborts, and a rejected read index
 * request is retried.
 */
const SWEEP_MS = 20;
/**
 * The most read barriers (read index requests) that may be outstanding. A barrier stays open until its read
 * index is applied, even after its reads have timed out. Without a limit, barriers would pile up on a node
 * that lags.
 */
const MAX_OPEN_BARRIERS = 2 * MAX_OPEN_BATCHES;
/**
 * The longest that a follower with a leader waits to apply a committed write before it acknowledges the write
 * anyway, by `Keyspace`. This matters on a node that lags, because of its disk for example.
 */
const MAX_APPLY_WAIT_MS = { etcd: 500, other: 40 };
/**
 * Selects what happens if a node has no leader, and has not yet applied a committed write that it forwarded.
 * Either the write's response or later stale reads must then wait. For "etcd" the response waits, because
 * etcd's clients rely on stale reads. For "other" the stale reads wait, because Deno KV's clients cannot
 * choose another node, and rely on writes. Lease commands count as "etcd".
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
  /**
   * Whether new reads may still join this barrier, which they may until the confirmation of its read index
   * starts. After that, the read index could miss a write that was acknowledged before the new read arrived.
   */
  readonly acceptsReads: () => boolean;
}

export type ServicePlatform = Timers & Pick<Platform, "random" | "randomBytes">;

export class ReplicaReader {
  readonly backend: ServiceBackend;
  readonly platform: ServicePlatform;
  /**
   * Lets only one export of the `etcd` database run on this node at a time. See `EtcdService.exportState`.
   */
  readonly exports = new Semaphore(1);
  /**
   * The outstanding read barriers (read index requests), oldest first. The Raft core decides when each one's
   * confirmation starts.
   */
  #barriers: Barrier[] = [];
  /** Reads that have no barrier yet. */
  #nextReads = new IdMap<Wait>();
  /**
   * The state of the barrier for `#nextReads`. After a read index request has been rejected, the next one
   * waits for the periodic sweep.
   */
  #nextBarrier: "idle" | "scheduled" | "rejected" = "idle";
  /**
   * The requests that wait for a condition and not for a read index, such as stale reads. They are checked
   * after every flush of the replica.
   */
  readonly #conditions = new IdMap<Wait>();
  /**
   * For each keyspace, the version of the newest write that `whenApplied` has allowed to be acknowledged.
   * This node may not have applied that write yet, so stale reads wait for it.
   */
  readonly #acknowledgedVersions = { etcd: 0, other: 0 };
  #cancelSweep: (() => void) | undefined;

  constructor(backend: ServiceBackend, platform: ServicePlatform) {
    this.backend = backend;
    this.platform = platform;
    backend.onFlush = () => this.#conditions.size > 0 && platform.soon(this.#checkConditions);
  }

  /**
   * The local state machine. Use it within `read` or `runSlice`, which wait while a command is partly
   * applied. Bytes that it returns are views, and a snapshot install replaces its parts, so keep neither
   * across an `await`.
   */
  get machine(): KeyValueMachine {
    if (this.backend.isStopped) throw clientClosed();
    return this.backend.store.machine as KeyValueMachine;
  }

  get version(): number {
    return this.backend.store.versionAt(this.backend.store.lastApplied);
  }

  /**
   * Runs `work` once the local state is current enough for a linearizable read. If `stale` is set, the state
   * only needs to have the writes that this node has acknowledged. With `orLocal`, a node that is cut off
   * from its cluster uses the state that it has, and passes `isLocal` to `work`.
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

  /**
   * Resolves once a leader is known. It waits through an election, but also resolves if this node has had no
   * leader for longer than an election takes (`hasLostLeader`), or if the caller may have left.
   */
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
   * Resolves when a committed write that this node forwarded may be acknowledged, which is normally once this
   * node has applied `version`. If the write is acknowledged earlier, stale reads wait for it, and without a
   * quorum they would wait until the cluster recovers.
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

  /** Fails the waiting requests that have timed out or been aborted. Returns how many remain. */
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

/**
 * The error for a node that cannot serve reads because its disk is full or hung. Nothing was done, so any
 * call that fails with this error may be repeated at another node.
 */
export function cannotServeError(): NoLeaderError {
  return new NoLeaderError(
    "this node is behind because its disk is full or hung; try another node",
    "cannotServe",
  );
}

function resumeReady(waits: IdMap<Wait>): void {
  for (const wait of waits.takeWhere(({ isReady }) => isReady?.() === true)) wait.resume?.();
}
