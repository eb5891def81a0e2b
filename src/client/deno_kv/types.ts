/**
 * The types of Deno KV's interface, for runtimes that have no `Deno`. Values of these types fit wherever code expects
 * those of Deno.
 *
 * @module
 */

/**
 * A part of a key. The only symbol allowed is that of `commitVersionstamp()`, as the last part of a key that is set.
 */
export type KvKeyPart = Uint8Array | string | number | bigint | boolean | symbol;
/** A key. Keys are ordered by their parts. */
export type KvKey = readonly KvKeyPart[];

/** "strong" sees every write that was answered before. "eventual" shows the state of the first node that answers. */
export type KvConsistencyLevel = "strong" | "eventual";

/** Which keys are listed. */
export type KvListSelector =
  | { prefix: KvKey }
  | { prefix: KvKey; start: KvKey }
  | { prefix: KvKey; end: KvKey }
  | { start: KvKey; end: KvKey };

/** How they are listed. */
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

/** The result of a commit that was done. */
export type KvCommitResult = {
  ok: true;
  versionstamp: string;
};

/** The result of a commit whose check failed: nothing was done. */
export type KvCommitError = {
  ok: false;
};

/** The key must have this versionstamp; null means that the key must not exist. */
export type AtomicCheck = {
  key: KvKey;
  versionstamp: string | null;
};

/** A change, given as data. */
export type KvMutation =
  & { key: KvKey }
  & (
    | { type: "set"; value: unknown; expireIn?: number }
    | { type: "delete" }
    | { type: "sum"; value: { readonly value: bigint } }
    | { type: "max"; value: { readonly value: bigint } }
    | { type: "min"; value: { readonly value: bigint } }
  );

/** The options of Deno's queues. There are no queues here. */
export type KvEnqueueOptions = {
  delay?: number;
  keysIfUndelivered?: KvKey[];
  backoffSchedule?: number[];
};
