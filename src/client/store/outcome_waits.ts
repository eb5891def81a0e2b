/**
 * `client.waitForOutcome()`. A wait reads its key, and if the job is pending, watches it from that read on.
 *
 * Waits share reads and watches, because a connection has a limited number of watches, which its workers and
 * locks need too. They watch single keys: a range could leave the token's scope, and have any amount of other
 * traffic.
 *
 * @module
 */
import { compareBytes, MAX_SUBSCRIPTION_QUERY_BYTES, MAX_WATCHED } from "../../../packraft/mod.ts";
import {
  type CallOptions,
  clientClosed,
  CompactedError,
  type EntryFields,
  ForbiddenError,
  TimeoutError,
} from "../../calls/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { checkedTimeout, MAX_TIMEOUT_MS } from "../options.ts";
import { startTimeout } from "../transport/platform.ts";
import { checkOwner, type JobOutcome, parseOutcome } from "./outcomes.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { backOff, isRetryable, ResumableWatch } from "./watch.ts";

/** The most bytes of keys in one watch. The rest of a query's limit is for their lengths and the database. */
const MAX_BATCH_BYTES = MAX_SUBSCRIPTION_QUERY_BYTES - 1_024;
/** How many watches may be less than half full before they are merged. */
const MAX_SPARSE_WATCHES = 8;

interface Wait {
  readonly key: Uint8Array;
  /** The job whose outcome it waits for. Undefined for whichever job has the key. */
  readonly id: string | undefined;
  /** The key is known to have been pending at this version. */
  version: number;
  /** The request that serves the wait now. */
  batch?: Batch;
  readonly resolve: (outcome: JobOutcome) => void;
  readonly reject: (error: unknown) => void;
}

/** The waits that share one read or watch. `stop` is aborted when none is left. */
interface Batch {
  readonly waits: Set<Wait>;
  readonly stop: AbortController;
}

/** The waits of one client in one database. */
export class OutcomeWaits {
  static readonly #byClient = new WeakMap<RpcCalls, Map<string, OutcomeWaits>>();
  readonly #calls: RpcCalls;
  readonly #database: string;
  readonly #unread = new Set<Wait>();
  readonly #watches = new Map<Batch, ResumableWatch>();
  #isReading = false;

  private constructor(calls: RpcCalls, database: string) {
    this.#calls = calls;
    this.#database = database;
  }

  static of(calls: RpcCalls, database: string): OutcomeWaits {
    return this.#byClient.getOrInsertComputed(calls, () => new Map())
      .getOrInsertComputed(database, () => new OutcomeWaits(calls, database));
  }

  async wait(
    key: Uint8Array,
    id: string | undefined,
    { timeoutMs, signal }: CallOptions = {},
  ): Promise<JobOutcome> {
    const { platform, closed } = this.#calls;
    if (timeoutMs !== undefined) checkedTimeout("timeoutMs", timeoutMs);
    signal?.throwIfAborted();
    if (closed.aborted) throw clientClosed();
    const { promise, resolve, reject } = Promise.withResolvers<JobOutcome>();
    const wait: Wait = { key, id, version: 0, resolve, reject };
    const removers = [
      onAbort(signal, () => reject(signal?.reason)),
      onAbort(closed, () => reject(clientClosed())),
    ];
    if (timeoutMs !== undefined) {
      const message = `no outcome after ${timeoutMs} ms; the job may still end, so wait again or cancel it`;
      removers.push(startTimeout(platform, timeoutMs, () => reject(new TimeoutError(message, "noOutcome"))));
    }
    this.#queueRead(wait);
    try {
      return await promise;
    } finally {
      for (const remove of removers) remove();
      this.#unread.delete(wait);
      leaveBatch(wait);
    }
  }

  #queueRead(wait: Wait): void {
    this.#unread.add(wait);
    if (!this.#isReading) void this.#readAll();
  }

  /** Reads in rounds, so that the waits that start during one, or during an outage, share the next. */
  async #readAll(): Promise<void> {
    this.#isReading = true;
    await undefined; // lets the caller's loop start its other waits
    while (this.#unread.size > 0) {
      const batches = createBatches(this.#unread);
      this.#unread.clear();
      await Promise.all(batches.map((batch) => this.#read(batch)));
      this.#watchAll(batches.flatMap(({ waits }) => [...waits]));
    }
    this.#isReading = false;
  }

  /** Reads the keys of a batch, retrying through outages, and leaves only the pending waits in it. */
  async #read({ waits, stop: { signal } }: Batch): Promise<void> {
    const reporter = this.#calls.createReporter("waitForOutcome", undefined, {});
    const parts = [[...waits]];
    reporter.waiting();
    for (let part; !signal.aborted && (part = parts.pop());) {
      try {
        const read = { database: this.#database, keys: part.map(({ key }) => key), ranges: [] };
        // No timeout, because every retry would start the download of large results again.
        const { version, entries } = await this.#calls.readMany(read, { signal, timeoutMs: MAX_TIMEOUT_MS });
        reporter.succeeded();
        for (const wait of part) {
          this.#update(wait, version, entries.find(({ key }) => compareBytes(key, wait.key) === 0));
        }
      } catch (error) {
        if (signal.aborted) break;
        if (isRetryable(error)) {
          reporter.failed(error);
          parts.push(part);
          await backOff(this.#calls.platform, 0, signal);
        } else if (error instanceof ForbiddenError && part.length > 1) {
          // One key outside the token's scope must not fail the other waits, so search for it.
          parts.push(part.splice(part.length >> 1), part);
        } else for (const wait of part) leaveBatch(wait).reject(error);
      }
    }
    reporter.stop();
  }

  /** Starts watches for these waits. If many watches have few waits, those join them. */
  #watchAll(waits: Wait[]): void {
    const sparse = [...this.#watches].filter(([batch]) => isSparse(batch));
    if (waits.length > 0 && sparse.length >= MAX_SPARSE_WATCHES) {
      for (const [batch, watch] of sparse) {
        for (const wait of batch.waits) {
          wait.version = Math.max(wait.version, watch.version);
          waits.push(wait);
        }
      }
    }
    for (const batch of createBatches(waits)) void this.#watch(batch);
  }

  async #watch(batch: Batch): Promise<void> {
    const { waits, stop: { signal } } = batch;
    const keys = Array.from(waits, ({ key }) => key);
    const afterVersion = Math.min(...Array.from(waits, ({ version }) => version));
    const reporter = this.#calls.createReporter("waitForOutcome", undefined, {});
    const request = { database: this.#database, keys, ranges: [], afterVersion };
    const watch = new ResumableWatch(this.#calls, request, signal, reporter);
    this.#watches.set(batch, watch);
    try {
      for await (const { version, changes } of watch.iterate()) {
        for (const wait of waits) {
          // The last change counts: a transaction may delete a key, and then give it to a new job.
          const change = changes.findLast(({ key }) => compareBytes(key, wait.key) === 0);
          if (change === undefined || version <= wait.version) continue;
          this.#update(wait, version, change.kind === "set" ? change : undefined);
        }
      }
    } catch (error) {
      for (const wait of waits) {
        if (error instanceof CompactedError) this.#queueRead(leaveBatch(wait));
        else leaveBatch(wait).reject(error);
      }
    }
    this.#watches.delete(batch);
    reporter.stop();
  }

  /** Ends a wait, unless its job is pending at this version. */
  #update(wait: Wait, version: number, fields: EntryFields | undefined): void {
    wait.version = version;
    try {
      const outcome = parseOutcome(this.#database, wait.key, fields);
      if (wait.id !== undefined) checkOwner(this.#database, wait.key, outcome, wait.id);
      if (outcome.state !== "pending") leaveBatch(wait).resolve(outcome);
    } catch (error) {
      leaveBatch(wait).reject(error);
    }
  }
}

/** Moves the waits into new batches, each of which fits in one watch. */
function createBatches(waits: Iterable<Wait>): Batch[] {
  const batches: Batch[] = [];
  let sizeBytes = Infinity;
  for (const wait of waits) {
    sizeBytes += wait.key.length;
    if (sizeBytes > MAX_BATCH_BYTES || batches.at(-1)?.waits.size === MAX_WATCHED) {
      batches.push({ waits: new Set(), stop: new AbortController() });
      sizeBytes = wait.key.length;
    }
    leaveBatch(wait).batch = batches.at(-1)!;
    wait.batch!.waits.add(wait);
  }
  return batches;
}

function leaveBatch(wait: Wait): Wait {
  const { batch } = wait;
  if (batch?.waits.delete(wait) && batch.waits.size === 0) batch.stop.abort();
  return wait;
}

function isSparse({ waits }: Batch): boolean {
  if (waits.size >= MAX_WATCHED / 2) return false;
  return [...waits].reduce((sum, { key }) => sum + key.length, 0) < MAX_BATCH_BYTES / 2;
}
