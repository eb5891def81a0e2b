/**
 * Structurally compatible copies of the Deno KV types, for runtimes without the `Deno` namespace.
 *
 * @module
 */

/** A key part. The only valid symbol is `commitVersionstamp()`, as the last part in `set()`. */
export type KvKeyPart = Uint8Array | string | number | bigint | boolean | symbol;
/** A key. Keys are ordered by their parts. */
export type KvKey = readonly KvKeyPart[];

/** "strong" is linearizable. "eventual" reads the local state of the first node that responds. */
export type KvConsistencyLevel = "strong" | "eventual";

/** The range to list. `start` is inclusive and `end` exclusive. */
export type KvListSelector =
  | { prefix: KvKey }
  | { prefix: KvKey; start: KvKey }
  | { prefix: KvKey; end: KvKey }
  | { start: KvKey; end: KvKey };

/** Options for `kv.list()`. */
export type KvListOptions = {
  limit?: number;
  cursor?: string | undefined;
  reverse?: boolean;
  consistency?: KvConsistencyLevel;
  batchSize?: number;
};

/** The entry of a key that exists. */
export type KvEntry<T> = {
  key: KvKey;
  value: T;
  versionstamp: string;
};

/** The entry of a key that may not exist. */
export type KvEntryMaybe<T> = KvEntry<T> | { key: KvKey; value: null; versionstamp: null };

/** The result of a successful commit. */
export type KvCommitResult = {
  ok: true;
  versionstamp: string;
};

/** The result of a commit whose check failed. Nothing was written. */
export type KvCommitError = {
  ok: false;
};

/** The key must have this versionstamp; null means that the key must not exist. */
export type AtomicCheck = {
  key: KvKey;
  versionstamp: string | null;
};

/** An argument of `mutate()`. */
export type KvMutation =
  & { key: KvKey }
  & (
    | { type: "set"; value: unknown; expireIn?: number }
    | { type: "delete" }
    | { type: "sum"; value: { readonly value: bigint } }
    | { type: "max"; value: { readonly value: bigint } }
    | { type: "min"; value: { readonly value: bigint } }
  );

/** Options for `enqueue()`. Times are in milliseconds. */
export type KvEnqueueOptions = {
  delay?: number;
  keysIfUndelivered?: KvKey[];
  backoffSchedule?: number[];
};
