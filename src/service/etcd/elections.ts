/**
 * etcd's Lock and Election services. A lock is an election without values. Each contender has the key
 * `NAME/LEASE`, and the oldest key wins. The recipes in etcd's clients compete for the same keys.
 *
 * The hard part is cancellation. A cancelled call must delete its key, but an outage can delay that delete
 * until the client has retried on another node, with the same key, and won the lock. Each call therefore
 * writes the key, and deletes it only if that write is still the last. See
 * `docs/internals/design/etcd.md#locks-and-elections`.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { ETCD_DATABASE, type HistoryEntry, prefixEnd } from "../../../packraft/mod.ts";
import {
  historyError,
  type KeySpan,
  type RangeRequest,
  type ReadOptions,
  RejectedError,
  toHistoryRead,
  toKeyRange,
} from "../../calls/mod.ts";
import { RangeRead } from "../../kv/mod.ts";
import type { StoreService } from "../store_service.ts";
import type { Compare } from "./requests.ts";
import type { EtcdService } from "./service.ts";
import type { EtcdOptions } from "./response_reader.ts";
import { untilAborted } from "../requests/mod.ts";

const database = ETCD_DATABASE;
/** The TTL of the lease that is granted for a caller that passes no lease. */
const DEFAULT_TTL_SECONDS = 60;
/** Call options with a timeout of a week, so that a waiter outlasts any outage. */
const THROUGH_OUTAGES = { timeoutMs: 7 * 24 * 3_600_000 };
/**
 * New calls wait while this many cancelled calls are still removing their keys from the queues, because no
 * memory pool is charged for a cancelled call.
 */
const MAX_LEAVING = 1_024;
const RETRY_MS = 100;

const encoder = new TextEncoder();

export interface LeaderKey {
  readonly key: Uint8Array;
  /** The key's create revision. */
  readonly rev: bigint;
  readonly lease: bigint;
}

interface CampaignRequest {
  readonly name: Uint8Array;
  readonly lease: bigint;
  /** The value that the candidate proclaims. Undefined for a lock. */
  readonly value?: Uint8Array;
}

interface Found {
  readonly revision: number;
  readonly kv: HistoryEntry | undefined;
}

export class Elections {
  readonly #store: StoreService;
  readonly #etcd: Pick<EtcdService<unknown>, "txn" | "grantLease">;
  #leavingCount = 0;

  constructor(store: StoreService, etcd: Pick<EtcdService<unknown>, "txn" | "grantLease">) {
    this.#store = store;
    this.#etcd = etcd;
  }

  /**
   * Joins the queue of a lock or election, and resolves once the caller has won. Rejects with
   * "sessionExpired" if the caller's key is gone when its turn comes.
   */
  async campaign(
    request: CampaignRequest,
    signal: AbortSignal,
  ): Promise<{ revision: number; leader: LeaderKey }> {
    this.#authorize(toQueue(request.name));
    while (this.#store.reader.backend.view.leader === 0 || this.#leavingCount >= MAX_LEAVING) {
      await this.#pause(signal);
    }
    signal.throwIfAborted();
    const onAbort = () => this.#leavingCount++;
    signal.addEventListener("abort", onAbort);
    try {
      return await this.#contend(request, signal);
    } finally {
      signal.removeEventListener("abort", onAbort);
      if (signal.aborted) this.#leavingCount--;
    }
  }

  async #contend({ name, lease, value }: CampaignRequest, signal: AbortSignal) {
    const etcd = this.#etcd;
    const whileWaiting = { ...THROUGH_OUTAGES, presence: untilAborted(signal, { needsOutcome: true }) };
    lease ||=
      (await etcd.grantLease(0n, DEFAULT_TTL_SECONDS, { ...THROUGH_OUTAGES, presence: untilAborted(signal) }))
        .id;
    const queue = toQueue(name);
    const key = concat([queue.key, encoder.encode(lease.toString(16))]);
    const create = { compare: [wasCreatedAt(key, 0n)], success: [{ put: { key, lease, value } }] };
    let written = await etcd.txn(create, whileWaiting);
    while (!written.succeeded && !written.responses[0]?.txn?.succeeded) {
      // The key already exists. Stop if this call was cancelled: the client may have given up on it during an
      // outage and called again, and the key would then belong to that newer call.
      signal.throwIfAborted();
      // An earlier call with the same lease created the key, so take it over by rewriting it. That keeps its
      // create revision, and thus its place in the queue. It also changes the mod revision, so that the
      // earlier call's cleanup (the `catch` below) can no longer delete the key.
      const put = { key, lease, value, ignoreValue: value === undefined };
      // Rewrite the key only if it is unchanged since the last attempt. An outage can delay this write too,
      // and it must not overwrite what the client has written since.
      const isUnchanged: Compare = {
        key,
        target: "modRevision",
        operator: "less",
        operand: BigInt(written.revision + 1),
      };
      const failure = [{ txn: { compare: [isUnchanged], success: [{ put }] } }];
      written = await etcd.txn({ ...create, failure }, whileWaiting);
    }
    const { revision, succeeded: isNew } = written;
    const createRevision = isNew ? revision : await this.#readCreateRevision(key);
    const leader = { key, lease, rev: BigInt(createRevision) };
    try {
      const turnRevision = await this.#waitForTurn(queue, key, createRevision, signal);
      signal.throwIfAborted();
      // As in etcd, a lock returns the revision at which it was acquired, and a campaign that of its own
      // write.
      return { revision: value === undefined ? turnRevision : revision, leader };
    } catch (error) {
      const remove = [{ deleteRange: { key } }];
      // Delete the key, unless it has been rewritten since. If this call did not create the key, also keep it
      // if it is first in the queue: an earlier call may already have told the client that it has won.
      const isFirst: Compare = {
        ...queue,
        target: "createRevision",
        operator: "greater",
        operand: leader.rev - 1n,
      };
      await etcd.txn({
        compare: [{ key, target: "modRevision", operator: "equal", operand: BigInt(revision) }],
        success: isNew ? remove : [{ txn: { compare: [isFirst], failure: remove } }],
      }, THROUGH_OUTAGES);
      throw error;
    }
  }

  /**
   * Waits until `key` is the oldest in its queue, and resolves to the revision at which no older key was
   * left. It watches only the contender just ahead, so that a release wakes one waiter.
   */
  async #waitForTurn(
    queue: KeySpan,
    key: Uint8Array,
    createRevision: number,
    signal: AbortSignal,
  ): Promise<number> {
    const ahead = { ...queue, keysOnly: true, maxCreateRevision: createRevision - 1 };
    for (let stale = true;; stale = false) {
      const { revision, kv } = await this.#find("newest", ahead, { ...THROUGH_OUTAGES, stale, signal });
      if (await this.#readCreateRevision(key) !== createRevision) throw sessionExpired();
      if (kv === undefined) return revision;
      await this.#waitForChange({ key: kv.key }, revision, signal);
    }
  }

  async #readCreateRevision(key: Uint8Array): Promise<number> {
    const { kv } = await this.#find("oldest", { key, keysOnly: true }, { ...THROUGH_OUTAGES, stale: true });
    if (kv === undefined) throw sessionExpired();
    return kv.createRevision;
  }

  /**
   * Updates the leader's value without a new election. Resolves to the revision, or rejects with
   * "notElected".
   */
  async proclaim(
    { key, rev, lease }: LeaderKey,
    value: Uint8Array,
    options?: EtcdOptions<unknown>,
  ): Promise<number> {
    // Keep the key's current lease if the request has none, since some clients send only the key and
    // revision. A key without a lease would never expire, and its owner would stay leader forever.
    const put = { key, value, lease, ignoreLease: lease === 0n };
    const { succeeded, revision } = await this.#etcd.txn({
      compare: [wasCreatedAt(key, rev)],
      success: [{ put }],
    }, options);
    if (!succeeded) throw new RejectedError("the caller is not the leader", "notElected");
    return revision;
  }

  /** Resolves to the revision, whether or not the caller was still the leader. */
  async resign({ key, rev }: LeaderKey, options?: EtcdOptions<unknown>): Promise<number> {
    const request = { compare: [wasCreatedAt(key, rev)], success: [{ deleteRange: { key } }] };
    return (await this.#etcd.txn(request, options)).revision;
  }

  /**
   * Reads the key and value of an election's current leader. Rejects with "noCandidate" if there is no
   * leader.
   */
  async leader(name: Uint8Array, timeoutMs?: number): Promise<{ revision: number; kv: HistoryEntry }> {
    const { revision, kv } = await this.#find("oldest", toQueue(name), { timeoutMs });
    if (kv === undefined) throw new RejectedError("the election has no leader", "noCandidate");
    return { revision, kv };
  }

  /**
   * Sends the leader, and then each new leader or value, until `signal` is aborted. An observer that is
   * slower than compaction skips to the current leader.
   *
   * @param trySend resolves to false if there is no memory for the message
   */
  async observe(
    name: Uint8Array,
    signal: AbortSignal,
    trySend: (revision: number, kv: HistoryEntry) => Promise<boolean>,
  ): Promise<never> {
    const queue = toQueue(name);
    let revision = 0;
    let sentRevision = 0;
    /**
     * Sends the current leader if it has changed. Returns the keys to watch next, or undefined if there was
     * no memory to send. It is a separate function, so that the leader's value is not retained during the
     * wait.
     */
    const sendLeader = async (): Promise<KeySpan | undefined> => {
      const { kv, ...found } = await this.#find(
        "oldest",
        { ...queue, revision },
        { ...THROUGH_OUTAGES, stale: revision > 0, signal },
      );
      revision = found.revision;
      if (kv === undefined) return queue;
      if (kv.modRevision !== sentRevision && !await trySend(revision, kv)) return undefined;
      sentRevision = kv.modRevision;
      return { key: kv.key };
    };
    while (true) {
      const watched = await sendLeader();
      if (watched === undefined) await this.#pause(signal);
      else revision = await this.#waitForChange(watched, revision, signal);
    }
  }

  #authorize(request: RangeRequest) {
    return this.#store.authorize("readHistory", toHistoryRead(database, request, 0)).fields;
  }

  /**
   * Finds the key in a range with the oldest or newest create revision. Unlike a sorted range read, it holds
   * one entry however long the range is. If the requested revision is compacted, it reads the current one.
   */
  async #find(which: "oldest" | "newest", request: RangeRequest, options: ReadOptions): Promise<Found> {
    const { reader } = this.#store;
    const scan = new RangeRead(this.#authorize(request));
    const sign = which === "oldest" ? 1 : -1;
    let kv: HistoryEntry | undefined;
    const step = () => {
      const page = scan.next(this.#store.machine.histories.get(database));
      const best = page.entries.reduce(
        (a, b) => a && sign * (a.createRevision - b.createRevision) <= 0 ? a : b,
        kv,
      );
      if (best && best !== kv) kv = { ...best, key: best.key.slice(), value: best.value.slice() };
      return page;
    };
    let page = await reader.read(options, step);
    while (!scan.done) page = await reader.runSlice("bulk", step);
    if (page.status === "compacted") return this.#find(which, { ...request, revision: 0 }, options);
    if (page.status !== "ok") throw historyError(page.status);
    return { revision: request.revision || page.revision, kv };
  }

  /** Resolves to the revision of the next change, or to 0 if compaction may have hidden it. */
  async #waitForChange(span: KeySpan, afterRevision: number, signal: AbortSignal): Promise<number> {
    const { reader } = this.#store;
    let woken = Promise.withResolvers<void>();
    const wake = () => woken.resolve();
    const watch = { database, ...toKeyRange(span), afterRevision, includePrevious: false };
    const cursor = await reader.runSlice("request", () => this.#store.machine.watchHistory(watch, wake));
    reader.backend.watchCount++;
    reader.backend.countObservers(1);
    signal.addEventListener("abort", wake);
    try {
      while (true) {
        signal.throwIfAborted();
        woken = Promise.withResolvers();
        const next = await reader.runSlice("request", () => {
          const change = cursor.peek();
          return typeof change === "object" ? change.revision : change;
        });
        if (next === "idle") await woken.promise;
        else if (next !== "paused") return next === "compacted" ? 0 : next;
      }
    } finally {
      signal.removeEventListener("abort", wake);
      reader.backend.watchCount--;
      reader.backend.countObservers(-1);
      cursor.close();
    }
  }

  async #pause(signal: AbortSignal): Promise<void> {
    await new Promise<void>((resume) => this.#store.reader.platform.after(RETRY_MS, resume));
    signal.throwIfAborted();
  }
}

function toQueue(name: Uint8Array): KeySpan {
  const key = concat([name, encoder.encode("/")]);
  return { key, rangeEnd: prefixEnd(key) };
}

function wasCreatedAt(key: Uint8Array, operand: bigint): Compare {
  return { key, target: "createRevision", operator: "equal", operand };
}

function sessionExpired(): RejectedError {
  return new RejectedError("the waiter's key was deleted, or its lease has expired", "sessionExpired");
}
