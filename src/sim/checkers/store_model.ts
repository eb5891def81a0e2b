/**
 * The key-value store as it should look from outside, made as simply as can be: one sorted array of pairs, from which
 * expired pairs go at once. Keys and values are hex digits, which are in the order of the bytes.
 *
 * @module
 */
import {
  type Atomic,
  type Mutation,
  type Range,
  type StoredPair,
  versionstampOf,
} from "../../../packraft/mod.ts";
import type { EntryPlace } from "../../state_machine/mod.ts";

export interface ModelPair {
  readonly space: string;
  readonly key: string;
  readonly value: string;
  readonly encoding: StoredPair["encoding"];
  readonly version: number;
  readonly expiresAtMs: number;
  /** In elapsed time; 0 for never. */
  readonly endsAtMs: number;
  readonly lease: number;
}

/** What became of a key, as those who watch it are told. */
export interface ModelChange {
  readonly kind: "set" | "deleted" | "expired";
  readonly space: string;
  readonly key: string;
  readonly value: string;
}

export type Outcome = { done: number } | { failed: number[] } | { refused: string; mutation: number };

export class StoreModel {
  /** In the order of their keys. The array is never changed: a caller that keeps it has the state of that moment. */
  pairs: readonly ModelPair[] = [];
  readonly leases = new Map<number, { ttlMs: number; endsAtMs: number }>();
  #changes: ModelChange[] = [];
  #now: EntryPlace = { index: 0, timeMs: 0, elapsedMs: 0 };

  /** What has happened since the last time that this was asked. */
  takeChanges(): readonly ModelChange[] {
    const changes = this.#changes;
    this.#changes = [];
    return changes;
  }

  pass(now: EntryPlace): void {
    this.#now = now;
    for (const [id, { endsAtMs }] of this.leases) if (endsAtMs <= now.elapsedMs) this.leases.delete(id);
    this.#remove(
      ({ expiresAtMs, endsAtMs, lease }) =>
        (expiresAtMs > 0 && expiresAtMs <= now.timeMs) || (endsAtMs > 0 && endsAtMs <= now.elapsedMs) ||
        (lease > 0 && !this.leases.has(lease)),
      "expired",
    );
  }

  grant(ttlMs: number): void {
    this.leases.set(this.#now.index, { ttlMs, endsAtMs: this.#now.elapsedMs + ttlMs });
  }

  renew(id: number): boolean {
    const lease = this.leases.get(id);
    if (lease !== undefined) lease.endsAtMs = this.#now.elapsedMs + lease.ttlMs;
    return lease !== undefined;
  }

  end(id: number): boolean {
    const wasThere = this.leases.delete(id);
    this.pass(this.#now);
    return wasThere;
  }

  /** Returns how many pairs went. */
  delete(isGone: (pair: ModelPair) => boolean): number {
    return this.#remove(isGone, "deleted");
  }

  put(space: string, key: string, value: string): void {
    const { index: version } = this.#now;
    this.#set({ space, key, value, version, encoding: "bytes", expiresAtMs: 0, endsAtMs: 0, lease: 0 });
  }

  atomic({ space, checks, mutations }: Atomic): Outcome {
    const failed = checks.flatMap(({ key, version }, at) =>
      (this.get(space, key.toHex())?.version ?? 0) === version ? [] : [at]
    );
    if (failed.length > 0) return { failed };
    const before = this.pairs;
    const changes = this.#changes;
    this.#changes = [];
    let refused: Outcome | undefined;
    for (const [at, mutation] of mutations.entries()) {
      const refusal = this.#mutate(space, mutation);
      if (refusal === undefined) continue;
      refused = { refused: refusal, mutation: at };
      break;
    }
    if (refused !== undefined) {
      this.pairs = before;
      this.#changes = changes;
      return refused;
    }
    // Nobody could see the steps within the atomic. So each key is reported once, as it is in the end.
    const wasThere = ({ key }: ModelChange) =>
      before.some((pair) => pair.space === space && pair.key === key);
    const last = new Map(this.#changes.map((change) => [change.key, change]));
    const seen = [...last.values()].filter((change) => change.kind === "set" || wasThere(change));
    this.#changes = [...changes, ...seen];
    return { done: before.filter((pair) => this.get(pair.space, pair.key) === undefined).length };
  }

  /** Returns why it cannot be done, if it cannot. */
  #mutate(space: string, mutation: Mutation): string | undefined {
    const { kind, before, expiresAtMs, ttlMs, lease, encoding } = mutation;
    const key = mutation.key.toHex();
    if (kind === "delete" || kind === "deleteRange") {
      const isGone = (own: string) => kind === "delete" ? own === key : isIn(own, key, before.toHex());
      this.delete((pair) => pair.space === space && isGone(pair.key));
      return undefined;
    }
    if (lease > 0 && !this.leases.has(lease)) return "noSuchLease";
    const endsAtMs = ttlMs === 0 ? 0 : this.#now.elapsedMs + ttlMs;
    const value = mutation.value.toHex();
    const pair = { space, key, value, encoding, version: this.#now.index, expiresAtMs, endsAtMs, lease };
    if (kind === "set") return this.#set(pair);
    if (kind === "setVersionstamped") {
      const stamp = new TextEncoder().encode(versionstampOf(this.#now.index));
      return this.#set({ ...pair, key: `${key}02${stamp.toHex()}00` });
    }
    if (encoding !== "u64") return "operandNotU64";
    const old = this.get(space, key);
    if (old === undefined) return this.#set(pair);
    if (old.encoding !== "u64") return "notU64";
    const hasOwnEnd = expiresAtMs + ttlMs + lease > 0;
    const { expiresAtMs: oldExpiresAtMs, endsAtMs: oldEndsAtMs, lease: oldLease } = old;
    const ends = hasOwnEnd ? {} : { expiresAtMs: oldExpiresAtMs, endsAtMs: oldEndsAtMs, lease: oldLease };
    return this.#set({ ...pair, ...ends, value: calculated(kind, old.value, value) });
  }

  get(space: string, key: string): ModelPair | undefined {
    return this.pairs.find((pair) => pair.space === space && pair.key === key);
  }

  /** Setting a pair that has already expired deletes it. */
  #set(pair: ModelPair): undefined {
    const isSame = ({ space, key }: ModelPair) => space === pair.space && key === pair.key;
    if (pair.expiresAtMs > 0 && pair.expiresAtMs <= this.#now.timeMs) {
      this.delete(isSame);
      return;
    }
    const others = this.pairs.filter((other) => !isSame(other));
    this.pairs = [...others, pair].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
    this.#changes.push({ kind: "set", space: pair.space, key: pair.key, value: pair.value });
  }

  #remove(isGone: (pair: ModelPair) => boolean, kind: "deleted" | "expired"): number {
    const gone = this.pairs.filter(isGone);
    if (gone.length === 0) return 0;
    this.pairs = this.pairs.filter((pair) => !gone.includes(pair));
    for (const { space, key } of gone) this.#changes.push({ kind, space, key, value: "" });
    return gone.length;
  }
}

/** The pairs of a range, as they are reported at the given elapsed time. */
export function rangeOf(
  pairs: readonly ModelPair[],
  space: string,
  { from, before, limit, reverse, select }: Range,
  elapsedMs: number,
): { told: string[]; hasMore: boolean } {
  const found = pairs.filter((pair) => pair.space === space && isIn(pair.key, from.toHex(), before.toHex()));
  if (reverse) found.reverse();
  const taken = limit === 0 ? found : found.slice(0, limit);
  const told = taken.map(({ key, value, encoding, version, expiresAtMs, endsAtMs, lease }) => {
    const ttlMs = endsAtMs === 0 ? 0 : endsAtMs - elapsedMs;
    return [key, select === "pairs" ? value : "", encoding, version, expiresAtMs, ttlMs, lease].join();
  });
  return { told, hasMore: taken.length < found.length };
}

/** The same for a pair that was read. */
export function toldOf(pair: StoredPair): string {
  const { key, value, encoding, version, expiresAtMs, ttlMs, lease } = pair;
  return [key.toHex(), value.toHex(), encoding, version, expiresAtMs, ttlMs, lease].join();
}

function isIn(key: string, from: string, before: string): boolean {
  return key >= from && (before === "" || key < before);
}

/** Of 8 bytes in hex, the lowest first. */
function calculated(kind: string, a: string, b: string): string {
  const [x = 0n, y = 0n] = [a, b].map((hex) => new BigUint64Array(Uint8Array.fromHex(hex).buffer)[0]);
  const result = kind === "sum" ? x + y : (kind === "min") === (x < y) ? x : y;
  return new Uint8Array(BigUint64Array.of(result).buffer).toHex();
}
