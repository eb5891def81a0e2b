/**
 * Several writes as one: all of them are done, or none.
 *
 * @module
 */
import {
  type Check,
  MAX_KEY_BYTES,
  MAX_USER_KEY_BYTES,
  type Mutation,
  PLAIN_MUTATION,
  versionOf,
  versionstampOf,
} from "../../../packraft/mod.ts";
import { encodeU64 } from "../../encodings/mod.ts";
import { RequestError } from "../errors.ts";
import { CALL_OPTIONS, type CallOptions } from "../options.ts";
import { describeType, type OptionSchema, validateOptions } from "../validation.ts";
import type { StoreCalls } from "./calls.ts";
import { boundsToDelete, encodedValue, type Key, keyBytes, type Selector, type Value } from "./keys.ts";
import { Lease } from "./lease.ts";
import { refusedBy } from "./rejections.ts";

/** How long a pair exists. By default for ever. */
export interface ExpiryOptions {
  /**
   * In ms. The pair goes after this time; only time in which the cluster has a leader counts, whatever the clocks say.
   */
  readonly ttlMs?: number | undefined;
  /** The pair goes at this time, by the wall clock of the leader. */
  readonly expiresAt?: Date | undefined;
  /** The pair goes when this lease ends. */
  readonly lease?: Lease | undefined;
}

export const LIFETIME_OPTIONS: OptionSchema<ExpiryOptions> = { ttlMs: "any", expiresAt: "any", lease: "any" };
const LIFETIME = Object.keys(LIFETIME_OPTIONS) as (keyof ExpiryOptions)[];

/** The result of an atomic operation. */
export type CommitResult =
  | { readonly ok: true; /** The version of everything that was written. */ readonly version: string }
  /**
   * A check failed, so nothing was written. `failed` has the keys with their present versions; null if a key does not
   * exist.
   */
  | {
    readonly ok: false;
    readonly failed: readonly { readonly key: Key; readonly version: string | null }[];
  };

/**
 * Checks, then writes, in the order of the calls. `commit` sends them.
 *
 * ```ts ignore
 * const stock = await client.get("stock");
 * const result = await client.atomic()
 *   .check("stock", stock?.version ?? null)
 *   .set("stock", "41")
 *   .set("orders/7", "one chair")
 *   .commit();
 * if (!result.ok) console.log("somebody was quicker");
 * ```
 */
export class AtomicOperation {
  readonly #calls: StoreCalls;
  readonly #space: string;
  readonly #checks: Check[] = [];
  readonly #checkedKeys: Key[] = [];
  readonly #mutations: Mutation[] = [];

  /** Use `store.atomic()`. */
  constructor(calls: StoreCalls, space: string) {
    this.#calls = calls;
    this.#space = space;
  }

  /** The key must have this version, or with null must not exist. Else `commit` writes nothing. */
  check(key: Key, version: string | null): this {
    if (version !== null && !/^[0-9a-f]{20}$/.test(version)) {
      throw new RequestError(
        `version is ${JSON.stringify(version)}; give the 20 hex digits of an entry, or null`,
      );
    }
    this.#checks.push({
      key: keyBytes(this.#space, key),
      version: versionToCheck(version),
    });
    this.#checkedKeys.push(key);
    return this;
  }

  /** Sets a key. */
  set(key: Key, value: Value, lifetime: ExpiryOptions = {}): this {
    return this.#set("set", key, value, lifetime);
  }

  /** Sets the key that consists of `key` and the version of this write. Such keys are in the order of their writes. */
  setVersionstamped(key: Key, value: Value, lifetime: ExpiryOptions = {}): this {
    return this.#set("setVersionstamped", key, value, lifetime);
  }

  /** Removes a key if it exists. */
  delete(key: Key, options?: never): this {
    validateOptions("delete()", options, {});
    return this.#add({ kind: "delete", key: keyBytes(this.#space, key) });
  }

  /** Removes all keys of a range. */
  deleteRange(selector: Selector, options?: never): this {
    validateOptions("deleteRange()", options, {});
    const { from, before } = boundsToDelete(this.#space, selector);
    return this.#add({ kind: "deleteRange", key: from, before });
  }

  /** Adds `amount` to a number of 64 bits. A key that does not exist gets `amount`. */
  sum(key: Key, amount: bigint, options?: never): this {
    return this.#number("sum", key, amount, options);
  }

  /** Sets the key to the smaller of its number and this one. */
  min(key: Key, number: bigint, options?: never): this {
    return this.#number("min", key, number, options);
  }

  /** Sets the key to the greater of its number and this one. */
  max(key: Key, number: bigint, options?: never): this {
    return this.#number("max", key, number, options);
  }

  /**
   * Sends the operation. A check that fails is a result, not an error. If the store refuses a write, this rejects with
   * a `RejectedError`, and nothing is written.
   */
  async commit(options?: CallOptions): Promise<CommitResult> {
    validateOptions("commit()", options, CALL_OPTIONS);
    const { version, result } = await this.#calls.write(
      { space: this.#space, checks: this.#checks, mutations: this.#mutations },
      options,
    );
    if (result.status === "refused") throw refusedBy(result);
    if (result.status === "done") return { ok: true, version: versionstampOf(version) };
    const failed = result.failed.map(({ check, version }) => ({
      key: this.#checkedKeys[check] ?? new Uint8Array(),
      version: version === 0 ? null : versionstampOf(version),
    }));
    return { ok: false, failed };
  }

  #set(kind: "set" | "setVersionstamped", key: Key, value: Value, lifetime: ExpiryOptions): this {
    validateOptions(`${kind}()`, lifetime, LIFETIME_OPTIONS);
    const { ttlMs = 0, expiresAt, lease } = lifetime;
    if (lease !== undefined && !(lease instanceof Lease)) {
      throw new RequestError(
        `option "lease" must be a Lease, got ${describeType(lease)}; pass the result of await client.lease()`,
        "invalidOption",
      );
    }
    if (!Number.isSafeInteger(ttlMs) || ttlMs < 0 || (lifetime.ttlMs !== undefined && ttlMs === 0)) {
      throw new RequestError(`ttlMs is ${ttlMs}; give whole milliseconds, at least 1`);
    }
    const ends = LIFETIME.filter((name) => lifetime[name] !== undefined);
    if (ends.length > 1) throw new RequestError(`a set has ${ends.join(" and ")}; give one of them`);
    const expiresAtMs = expiresAt === undefined ? 0 : expiresAt instanceof Date ? expiresAt.getTime() : NaN;
    if (!Number.isSafeInteger(expiresAtMs) || expiresAtMs < 0) {
      throw new RequestError(`expiresAt is ${expiresAt}; give a Date after 1970`);
    }
    return this.#add({
      kind,
      key: keyBytes(this.#space, key, kind === "set" ? MAX_KEY_BYTES : MAX_USER_KEY_BYTES),
      ...encodedValue(this.#space, value),
      ttlMs,
      // A time before 1970 must still end the pair: 0 would mean that there is no end.
      expiresAtMs: expiresAt === undefined ? 0 : Math.max(1, expiresAtMs),
      lease: lease?.id ?? 0,
    });
  }

  #number(kind: "sum" | "min" | "max", key: Key, number: bigint, options?: never): this {
    validateOptions(`${kind}()`, options, {});
    if (typeof number !== "bigint" || number < 0n || number >= 2n ** 64n) {
      throw new RequestError(`${kind} is told ${String(number)}; give a BigInt from 0n to 2n ** 64n - 1n`);
    }
    return this.#add({ kind, key: keyBytes(this.#space, key), value: encodeU64(number), encoding: "u64" });
  }

  #add(mutation: Pick<Mutation, "kind"> & Partial<Mutation>): this {
    this.#mutations.push({ ...PLAIN_MUTATION, ...mutation });
    return this;
  }
}

/** What a check sends. To the store 0 means an absent key. So zeros, which no pair has, become a version that none has. */
export function versionToCheck(versionstamp: string | null): number {
  return versionstamp === null ? 0 : versionOf(versionstamp) || Number.MAX_SAFE_INTEGER;
}
