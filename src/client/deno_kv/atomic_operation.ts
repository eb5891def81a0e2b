/**
 * The checks and mutations of Deno KV: all are done, or none.
 *
 * @module
 */
import {
  type Atomic,
  type AtomicResult,
  type Check,
  type Mutation,
  versionstampOf,
} from "../../../packraft/mod.ts";
import { decodeV8Number } from "../../encodings/mod.ts";
import { versionToCheck } from "../store/atomic_operation.ts";
import type { WriteResult } from "../store/calls.ts";
import { encodedOf, keyBytesOf } from "./entries.ts";
import { checkCounts, checkWrite } from "./limits.ts";
import { validateKvOptions } from "./options.ts";
import type {
  AtomicCheck,
  KvCommitError,
  KvCommitResult,
  KvEnqueueOptions,
  KvKey,
  KvMutation,
} from "./types.ts";
import { KvU64 } from "./u64.ts";

/** As the last part of a key, this stands for the versionstamp of the write. */
export const COMMIT_VERSIONSTAMP = Symbol("KvCommitVersionstamp");

export const NO_QUEUES =
  "Enqueue operations are not supported: drafty has no queues; set a key that ends with commitVersionstamp(), and watch";

const NOTHING = new Uint8Array();

interface Planned {
  readonly kind: "set" | "delete" | "sum" | "min" | "max";
  readonly key: KvKey;
  readonly value: Pick<Mutation, "value" | "encoding">;
  readonly expireIn: number | undefined;
}

/** Sends an atomic to the store. */
export type Write = (atomic: Omit<Atomic, "space">) => Promise<WriteResult>;

/** The same as `Deno.AtomicOperation`, without queues. */
export class AtomicOperation {
  readonly #write: Write;
  readonly #checks: AtomicCheck[] = [];
  readonly #mutations: Planned[] = [];

  /** Use `kv.atomic()`. */
  constructor(write: Write) {
    this.#write = write;
  }

  /** Each key must have the given versionstamp. Else `commit` writes nothing. */
  check(...checks: AtomicCheck[]): this {
    // Copies: a check is often an entry, which the caller may go on to change.
    this.#checks.push(...checks.map(({ key, versionstamp }) => ({ key, versionstamp })));
    return this;
  }

  /** Adds several changes, given as data. */
  mutate(...mutations: KvMutation[]): this {
    for (const mutation of mutations) {
      const { type, key } = mutation;
      // A mutation is often built by spreading an entry, which has a versionstamp.
      validateKvOptions("mutate()", mutation, ["type", "key", "value", "expireIn", "versionstamp"]);
      const given = mutation as { readonly value?: unknown; readonly expireIn?: number | null };
      // Deno ignores it for a sum. The store would not, and the counter would vanish.
      const expireIn = type === "set" ? given.expireIn : undefined;
      switch (type) {
        case "delete":
          if (given.value) throw new TypeError("Invalid mutation 'delete' with value");
          this.delete(key);
          break;
        case "set":
        case "sum":
        case "min":
        case "max":
          if (!Object.hasOwn(mutation, "value")) {
            throw new TypeError(`Invalid mutation '${type}' without value`);
          }
          this.#plan(type, key, given.value, expireIn ?? undefined);
          break;
        default:
          throw new TypeError("Invalid mutation type");
      }
    }
    return this;
  }

  /** Adds `n` to a `KvU64`. */
  sum(key: KvKey, n: bigint): this {
    return this.#plan("sum", key, new KvU64(n));
  }

  /** Sets the key to the smaller of its number and `n`. */
  min(key: KvKey, n: bigint): this {
    return this.#plan("min", key, new KvU64(n));
  }

  /** Sets the key to the greater of its number and `n`. */
  max(key: KvKey, n: bigint): this {
    return this.#plan("max", key, new KvU64(n));
  }

  /** Sets a key. `expireIn` is in ms. */
  set(key: KvKey, value: unknown, options?: { expireIn?: number }): this {
    validateKvOptions("set()", options, ["expireIn"]);
    return this.#plan("set", key, value, options?.expireIn);
  }

  /** Removes a key if it exists. */
  delete(key: KvKey, options?: never): this {
    validateKvOptions("delete()", options, []);
    this.#mutations.push({
      kind: "delete",
      key,
      value: { value: NOTHING, encoding: "bytes" },
      expireIn: undefined,
    });
    return this;
  }

  /** Throws: there are no queues. */
  enqueue(_value: unknown, _options?: KvEnqueueOptions): this {
    throw new TypeError(NO_QUEUES);
  }

  /** Does all changes; or none, if a check fails. */
  async commit(): Promise<KvCommitResult | KvCommitError> {
    checkCounts(this.#checks.length, this.#mutations.length);
    const checks = this.#checks.map(checkOf);
    const nowMs = Date.now();
    const mutations = this.#mutations.map((planned) => mutationOf(planned, nowMs));
    checkWrite(checks, mutations);
    const { version, result } = await this.#write({ checks, mutations });
    if (result.status === "refused") throw new TypeError(refusalOf(result, mutations));
    return result.status === "done" ? { ok: true, versionstamp: versionstampOf(version) } : { ok: false };
  }

  /**
   * Throws. Without this, `await` of the operation itself, with `commit()` forgotten, would write nothing and give no
   * error.
   */
  then(): never {
    throw new TypeError("'Deno.AtomicOperation' is not a promise: did you forget to call 'commit()'");
  }

  #plan(kind: Planned["kind"], key: KvKey, value: unknown, expireIn?: number): this {
    if (expireIn !== undefined && (!Number.isSafeInteger(expireIn) || expireIn < 0)) {
      throw new TypeError(`expireIn must be a non-negative integer: received ${expireIn}`);
    }
    this.#mutations.push({ kind, key, value: encodedOf(value), expireIn });
    return this;
  }
}

function checkOf({ key, versionstamp }: AtomicCheck): Check {
  const isAbsent = versionstamp === null || versionstamp === undefined;
  if (!isAbsent && !/^[0-9a-f]{20}$/i.test(versionstamp)) throw new TypeError("Invalid check");
  return { key: keyBytesOf(key), version: versionToCheck(isAbsent ? null : versionstamp.toLowerCase()) };
}

function mutationOf({ kind, key, value, expireIn }: Planned, nowMs: number): Mutation {
  const isVersionstamped = kind === "set" && key.at(-1) === COMMIT_VERSIONSTAMP;
  return {
    kind: isVersionstamped ? "setVersionstamped" : kind,
    key: keyBytesOf(isVersionstamped ? key.slice(0, -1) : key),
    ...value,
    before: NOTHING,
    ttlMs: 0,
    // Like Deno.openKv, send a deadline by the client's clock, so that cluster downtime counts.
    expiresAtMs: expireIn === undefined ? 0 : Math.min(nowMs + expireIn, Number.MAX_SAFE_INTEGER),
    lease: 0,
    sumMin: NOTHING,
    sumMax: NOTHING,
    sumClamp: false,
  };
}

function refusalOf({ refusal, mutation }: AtomicResult, mutations: readonly Mutation[]): string {
  const { kind, value = NOTHING } = mutations[mutation] ?? {};
  switch (refusal) {
    case "notU64":
      return `Failed to perform '${kind}' mutation on a non-U64 value in the database`;
    case "operandNotU64":
      return `Failed to perform '${kind}' mutation on a non-U64 operand`;
    case "mixedNumbers":
      return typeof decodeV8Number(value) === "bigint"
        ? "Cannot sum Number with BigInt"
        : "Cannot sum BigInt with Number";
    case "unsupportedValue":
      return "unsupported value type";
    case "outOfRange":
      return "The result of a Sum operation would exceed its range limit";
    default:
      return `The store refused mutation ${mutation}: ${refusal}`;
  }
}
