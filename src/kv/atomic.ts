/**
 * Atomic operations. If all checks hold and all mutations are possible, everything is done, else nothing. So the store
 * first works out all results, each with the mutations before it, and writes only after that.
 *
 * @module
 */
import {
  type Atomic,
  type AtomicResult,
  ByteWriter,
  type Check,
  compareBytes,
  isBetween,
  KEY,
  MAX_DELETED_PAIRS,
  MAX_FAILED_CHECKS,
  MAX_KEY_BYTES,
  MAX_RANGES,
  MAX_VALUE_BYTES,
  type Mutation,
  VALUE,
  versionstampOf,
} from "../../packraft/mod.ts";
import { digestOf } from "../state_machine/mod.ts";
import { type PairStore, type Part, partsOfPair } from "./engine/entry_store.ts";
import { keyHash } from "./engine/key_index.ts";
import { ELAPSED, type EndSpec, LEASE, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { endAfter, type Leases, type Moment } from "./expiry/leases.ts";
import { calculated, type EncodedValue, type Refusal } from "./numbers.ts";
import type { KeyValueState } from "./state.ts";

type Encoding = Mutation["encoding"];
const ENCODINGS: readonly Encoding[] = ["bytes", "v8", "u64"];

/** The effect of a mutation. */
type Step =
  | { readonly kind: "put"; readonly key: Uint8Array; readonly value: EncodedValue; readonly end?: EndSpec }
  | { readonly kind: "delete"; readonly key: Uint8Array }
  | { readonly kind: "deletePart"; readonly part: Part };

/** The checks that fail, each with the present version of its key. Empty if all hold. */
export function failedChecks(
  checks: readonly Check[],
  pairs: PairStore | undefined,
  now: Moment,
): AtomicResult["failed"] {
  const failed: { check: number; version: number }[] = [];
  for (const [check, { key, version: wanted }] of checks.entries()) {
    const version = pairs?.versionOf(key, now) ?? 0;
    if (version !== wanted && failed.length < MAX_FAILED_CHECKS) failed.push({ check, version });
  }
  return failed;
}

/** Whether this version gives a mutation a meaning: one key unless it is a range, and at most one end for what is set. */
export function hasMeaning(mutation: Mutation): boolean {
  const { kind, key } = mutation;
  return kind === "deleteRange" || (key.length > 0 && (kind === "delete" || !hasSeveralEnds(mutation)));
}

function hasSeveralEnds({ expiresAtMs, ttlMs, lease }: Mutation): boolean {
  return Math.sign(expiresAtMs) + Math.sign(ttlMs) + Math.sign(lease) > 1;
}

export class AtomicPlan {
  readonly #pairs: PairStore | undefined;
  readonly #leases: Leases;
  readonly #now: Moment;
  /** The identity that submitted the operation. */
  readonly #owner: string;
  readonly #steps: Step[] = [];
  /** The last step for each key. Only needed if there are several steps. */
  readonly #stepOf: KeyMap<number> | undefined;
  /** The deleted ranges, each with the number of its step. */
  readonly #deleted: { readonly part: Part; readonly at: number }[] = [];
  #deletedPairs = 0;

  constructor(
    { mutations }: Atomic,
    pairs: PairStore | undefined,
    { leases, now, hashSeed }: KeyValueState,
    owner: string,
  ) {
    this.#owner = owner;
    this.#pairs = pairs;
    this.#leases = leases;
    this.#now = now;
    if (mutations.length > 1) this.#stepOf = new KeyMap(hashSeed);
  }

  /** Whether any pair will be set. */
  get isSetting(): boolean {
    return this.#steps.some(({ kind }) => kind === "put");
  }

  /** How many of its steps set a pair with this kind of end. */
  countEndingBy(kind: number): number {
    let count = 0;
    for (const step of this.#steps) if (step.kind === "put" && step.end?.kind === kind) count++;
    return count;
  }

  /** Adds the next mutation. If it is impossible, returns the reason. */
  add(mutation: Mutation): Refusal | undefined {
    const wanted = this.#stepFor(mutation);
    if (typeof wanted === "string") return wanted;
    const step: Step = this.#isPast(wanted) ? { kind: "delete", key: wanted.key } : wanted;
    if (step.kind !== "deletePart") this.#stepOf?.set(step.key, this.#steps.length);
    this.#steps.push(step);
  }

  /** Whether a pair has already ended when it is set. It is then gone at once. */
  #isPast(step: Step): step is Extract<Step, { kind: "put" }> {
    if (step.kind !== "put" || step.end?.kind !== WALL_CLOCK) return false;
    return step.end.atMs <= this.#now.timeMs;
  }

  /**
   * Carries out all steps. Returns how many existing pairs are gone. Each key is written only once, with its final
   * value: otherwise watchers would hear of values that nobody could ever read.
   */
  perform(pairs: PairStore): number {
    let deletedCount = 0;
    for (const [at, step] of this.#steps.entries()) {
      if (step.kind === "deletePart") {
        deletedCount += pairs.deletePart(step.part, Infinity, this.#now, (key) => this.#isSetInTheEnd(key));
      } else if (this.#isUndone(step.key, at)) continue;
      else if (step.kind === "put") this.#put(pairs, step);
      else deletedCount += pairs.delete(step.key, this.#now) ? 1 : 0;
    }
    return deletedCount;
  }

  #isSetInTheEnd(key: Uint8Array): boolean {
    const last = this.#stepOf?.get(key);
    return last !== undefined && this.#steps[last]?.kind === "put" && !this.#isDeletedAfter(key, last);
  }

  #isUndone(key: Uint8Array, at: number): boolean {
    const last = this.#stepOf?.get(key) ?? at;
    return last > at || this.#isDeletedAfter(key, at);
  }

  #isDeletedAfter(key: Uint8Array, at: number): boolean {
    return this.#deleted.some((deleted) =>
      deleted.at > at && isBetween(key, deleted.part.from, deleted.part.before)
    );
  }

  #put(pairs: PairStore, { key, value, end }: Extract<Step, { kind: "put" }>): void {
    writer.reset();
    KEY.write(writer, key);
    VALUE.write(writer, value.value);
    const pair = writer.view();
    pairs.put(pair, digestOf(pair), this.#now.index, ENCODINGS.indexOf(value.encoding), end);
  }

  #stepFor(mutation: Mutation): Step | Refusal {
    const { kind, key, before } = mutation;
    if (!hasMeaning(mutation)) return "notUnderstood";
    if (kind === "deleteRange") return this.#deletePart({ from: key, before });
    if (key.length > MAX_KEY_BYTES) return "keyTooLong";
    if (kind === "delete") return { kind, key };
    const end = this.#endOf(mutation);
    if (typeof end === "string") return end;
    if (isCalculation(mutation)) return this.#calculate(mutation, end);
    if (mutation.encoding === "u64" && mutation.value.length !== 8) return "operandNotU64";
    if (kind === "set") return { kind: "put", key, value: mutation, end };
    const stamped = versionstamped(key, this.#now.index);
    return stamped.length > MAX_KEY_BYTES
      ? "keyTooLong"
      : { kind: "put", key: stamped, value: mutation, end };
  }

  #deletePart(part: Part): Step | Refusal {
    this.#deletedPairs += this.#pairs?.countIn(part) ?? 0;
    if (this.#deletedPairs > MAX_DELETED_PAIRS) return "tooManyPairs";
    if (this.#deleted.push({ part, at: this.#steps.length }) > MAX_RANGES) return "tooManyRanges";
    return { kind: "deletePart", part };
  }

  #calculate(mutation: Mutation, end: EndSpec | undefined): Step | Refusal {
    const { key } = mutation;
    const stored = this.#currentOf(key);
    const value = calculated(mutation, stored);
    if (typeof value === "string") return value;
    if (value.value.length > MAX_VALUE_BYTES) return "outOfRange";
    return { kind: "put", key, value, end: end ?? stored?.end };
  }

  /** The value of a key after the steps so far. */
  #currentOf(key: Uint8Array): (EncodedValue & { readonly end?: EndSpec }) | undefined {
    const at = this.#stepOf?.get(key) ?? -1;
    if (this.#isDeletedAfter(key, at)) return undefined;
    const step = this.#steps[at];
    if (step !== undefined) return step.kind === "put" ? { ...step.value, end: step.end } : undefined;
    const pair = this.#pairs?.seen(key, this.#now);
    if (pair === undefined) return undefined;
    const encoding = ENCODINGS[pair.encoding] ?? "bytes";
    return { value: partsOfPair(pair.bytes).value, encoding, end: pair.end };
  }

  #endOf({ expiresAtMs, ttlMs, lease: id }: Mutation): EndSpec | undefined | Refusal {
    if (expiresAtMs > 0) return { kind: WALL_CLOCK, atMs: expiresAtMs, lease: undefined };
    if (ttlMs > 0) {
      return { kind: ELAPSED, atMs: endAfter(this.#now.elapsedMs, ttlMs), lease: undefined };
    }
    if (id === 0) return undefined;
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.isOver(this.#now)) return "noSuchLease";
    // No exception for admins: the lease's owner could then delete a key outside its scopes by revoking the lease.
    if (lease.owner !== this.#owner) return "notLeaseOwner";
    return { kind: LEASE, atMs: 0, lease };
  }
}

/** Reused for every operation, because the store copies what it takes. */
const writer = new ByteWriter(4_096);

function isCalculation({ kind }: Mutation): boolean {
  return kind === "sum" || kind === "min" || kind === "max";
}

const TEXT_PART = 0x02, PART_END = 0x00;
const encoder = new TextEncoder();

/** A key, followed by a versionstamp in the form of a tuple part. */
function versionstamped(key: Uint8Array, version: number): Uint8Array {
  const part = [TEXT_PART, ...encoder.encode(versionstampOf(version)), PART_END];
  const stamped = new Uint8Array(key.length + part.length);
  stamped.set(key);
  stamped.set(part, key.length);
  return stamped;
}

/**
 * A map whose keys are bytes, for the keys of one command. To make a string of each took a seventh of a large atomic.
 */
export class KeyMap<Value> {
  readonly #hashSeed: number;
  /** A key has the first free slot from its hash on. */
  readonly #slots = new Map<number, { readonly key: Uint8Array; readonly value: Value }>();

  /** @param hashSeed a number that clients do not know */
  constructor(hashSeed: number) {
    this.#hashSeed = hashSeed;
  }

  get(key: Uint8Array): Value | undefined {
    return this.#slots.get(this.#slotOf(key))?.value;
  }

  /** The key is not copied. */
  set(key: Uint8Array, value: Value): void {
    this.#slots.set(this.#slotOf(key), { key, value });
  }

  #slotOf(key: Uint8Array): number {
    for (let slot = keyHash(this.#hashSeed, key, 0, key.length) | 0;; slot++) {
      const known = this.#slots.get(slot);
      if (known === undefined || compareBytes(known.key, key) === 0) return slot;
    }
  }
}
