/**
 * The large result of a query, which is read one page per step of the scheduler.
 *
 * @module
 */
import type { QueryResult } from "../calls/mod.ts";
import { paginate, PAUSE } from "../state_machine/mod.ts";
import type { ReplicaReader } from "./replica_reader.ts";

/** The part of `StoreService` that `QueryPages` needs. */
type Store = Pick<ReplicaReader, "machine"> & {
  readonly reader: ReplicaReader;
  readonly closed: AbortSignal;
};

/**
 * Iterates over the pages of a query's result. It holds a read view until the last page has been read or
 * `return` is called. It is not a generator, because a generator would retain its previous page.
 */
export class QueryPages implements AsyncIterableIterator<QueryResult> {
  /** The whole result, if it has only one page. */
  readonly only: QueryResult | undefined;
  readonly #pages: Generator<QueryResult & { more: boolean }>;
  #first: IteratorResult<QueryResult> | undefined;

  /** Reads the first page now, which fixes the point in time. The caller has authorized the query. */
  constructor(readonly store: Store, query: Uint8Array, readonly signal?: AbortSignal) {
    const appliedIndex = store.reader.version;
    signal?.throwIfAborted();
    this.#pages = paginate({
      items: () => store.machine.query(query),
      sizeOf: (result) => result === PAUSE ? undefined : result.length,
      createPage: (results, more) => ({ results, appliedIndex, ageMs: undefined, more }),
    });
    const { value } = this.#first = this.#pages.next();
    this.only = value.more ? undefined : value;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<QueryResult>> {
    const first = this.#first;
    this.#first = undefined;
    return first ? Promise.resolve(first) : this.store.reader.runSlice("bulk", () => {
      const aborted = [this.signal, this.store.closed].find((signal) => signal?.aborted);
      return aborted ? this.#pages.throw(aborted.reason) : this.#pages.next();
    });
  }

  return(): Promise<IteratorResult<QueryResult>> {
    this.#first = undefined;
    return Promise.resolve(this.#pages.return(undefined));
  }
}
