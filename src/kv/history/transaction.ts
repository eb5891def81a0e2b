/**
 * If-then-else transactions with etcd's semantics. A plan first chooses the branches and validates them against the
 * initial state, so that executing it cannot fail.
 *
 * @module
 */
import {
  ByteWriter,
  compareBytes,
  type Comparison,
  type HistoryEntry,
  isSingleKey,
  MAX_KEY_BYTES,
  MAX_REVISION_BYTES,
  MAX_REVISION_KEYS,
  type Operation,
  type Transaction,
} from "../../../packraft/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import { type EntryStore, splitEntry } from "../engine/entry_store.ts";
import { type ExpirySpec, LEASE } from "../expiry/key_expiry.ts";
import type { MutationRejection } from "../numbers.ts";
import { computeEntryBytes, estimateHistoryBytes } from "../quota.ts";
import type { KeyValueState } from "../state.ts";
import type { History } from "./history.ts";

interface Step {
  readonly operation: Operation;
  /** The result of a nested transaction's comparisons. */
  readonly succeeded: boolean;
  /** What a put writes. */
  value: Uint8Array;
  encoding: number;
  expiry: ExpirySpec | undefined;
}

export function isValidTransaction({ operations }: Transaction): boolean {
  return operations.every(({ kind, from }) =>
    kind !== "put" || (from.length > 0 && from.length <= MAX_KEY_BYTES)
  );
}

export class TransactionPlan {
  /** An upper bound for the quota usage of the puts; 0 if there are none. */
  addedBytes = 0;
  /** The earliest position that a read needs; Infinity if there is no read. */
  readPosition = Infinity;
  readonly #state: KeyValueState;
  readonly #history: History;
  readonly #steps: Step[] = [];
  #succeeded = false;
  /** The keys compared or deleted, and the bytes compared or copied. */
  #keyCount = 0;
  #workBytes = 0;
  #attachedCount = 0;

  constructor(state: KeyValueState, history: History) {
    this.#state = state;
    this.#history = history;
  }

  /** Like etcd, reports an invalid put before an invalid read. `owner` is the identity that submitted it. */
  prepare(transaction: Transaction, owner: string): MutationRejection | undefined {
    this.#chooseBranches(transaction);
    let readRejection: MutationRejection | undefined;
    for (const step of this.#steps) {
      if (this.#isTooLarge) break;
      const { operation } = step;
      if (operation.kind === "read") readRejection ??= this.#prepareRead(operation);
      if (operation.kind === "delete") this.#prepareDelete(operation);
      const rejection = operation.kind === "put" ? this.#preparePut(step, owner) : undefined;
      if (rejection !== undefined) return rejection;
    }
    return this.#isTooLarge ? "revisionTooLarge" : readRejection;
  }

  /** Returns the outcomes of a HistoryResult. The database must be open if there are puts. */
  execute(): number[] {
    const { entries } = this.#history;
    const outcomes = [Number(this.#succeeded)];
    for (const step of this.#steps) outcomes.push(this.#executeStep(step, entries));
    return outcomes;
  }

  #executeStep(
    { operation, succeeded, value, encoding, expiry }: Step,
    entries: EntryStore | undefined,
  ): number {
    if (operation.kind === "nested") return Number(succeeded);
    if (operation.kind === "read") {
      return Number(operation.revision > 0 || (entries?.countIn(operation) ?? 0) > 0);
    }
    const { now } = this.#state;
    const position = this.#history.log.end;
    if (operation.kind === "delete") entries?.deleteRange(operation, Infinity, now);
    else {
      writer.reset();
      writer.bytes(operation.from);
      writer.bytes(value);
      const entry = writer.view();
      entries?.put(entry, hashBytes(entry), now.index, encoding, expiry);
    }
    return this.#history.log.end - position;
  }

  get #isTooLarge(): boolean {
    return this.#keyCount > MAX_REVISION_KEYS || this.#workBytes > MAX_REVISION_BYTES;
  }

  #chooseBranches({ comparisons, operations }: Transaction): void {
    const passes = (number: number) =>
      comparisons.every((each) => each.parent !== number || this.#compare(each));
    this.#succeeded = passes(0);
    // By transaction number; undefined for one that does not run.
    const results: (boolean | undefined)[] = [this.#succeeded];
    for (const operation of operations) {
      const runs = results[operation.parent] === operation.onSuccess;
      const succeeded = runs && operation.kind === "nested" && passes(results.length);
      if (operation.kind === "nested") results.push(runs ? succeeded : undefined);
      if (runs) {
        this.#steps.push({ operation, succeeded, value: operation.value, encoding: 0, expiry: undefined });
      }
    }
  }

  #compare(comparison: Comparison): boolean {
    const history = this.#history;
    if (isSingleKey(comparison)) return satisfies(history.get(comparison.from), comparison);
    const count = history.entries?.countIn(comparison) ?? 0;
    if (count === 0) return satisfies(undefined, comparison);
    // Testing whether a large range is empty is common, and its first key decides that.
    const passes = (limit: number) =>
      (history.entries?.firstIn(comparison, limit, Infinity) ?? [])
        .every(({ bytes }) => satisfies(history.get(entryKey(bytes)), comparison));
    if (!passes(1)) return false;
    this.#keyCount += count;
    this.#workBytes += count * comparison.value.length;
    return !this.#isTooLarge && passes(count);
  }

  #prepareRead({ revision }: Operation): MutationRejection | undefined {
    const { log } = this.#history;
    this.readPosition = Math.min(
      this.readPosition,
      revision === 0 ? log.end : log.positionAfter("revision", revision),
    );
    return this.#history.checkRevision(revision);
  }

  #prepareDelete(range: Operation): void {
    const { entries } = this.#history;
    this.#keyCount += entries?.countIn(range) ?? 0;
    if (!this.#isTooLarge) this.#workBytes += entries?.measureRange(range, () => false) ?? 0;
  }

  #preparePut(step: Step, owner: string): MutationRejection | undefined {
    const { from: key, lease: alias, keepValue, keepLease } = step.operation;
    const old = this.#history.entries?.peek(key);
    if (old === undefined && (keepValue || keepLease)) return "keyNotFound";
    if (old !== undefined && keepValue) {
      step.value = splitEntry(old.bytes).value.slice();
      step.encoding = old.encoding;
    }
    if (keepLease) step.expiry = old?.expiry;
    else if (alias !== 0n) {
      const lease = this.#state.leases.getByAlias(alias);
      if (lease === undefined || lease.isExpired(this.#state.now)) return "noSuchLease";
      if (lease.owner !== owner) return "notLeaseOwner";
      if (old?.expiry?.lease !== lease && lease.keyCount + ++this.#attachedCount > MAX_REVISION_KEYS) {
        return "leaseFull";
      }
      step.expiry = { kind: LEASE, atMs: 0, lease };
    }
    this.#workBytes += old?.bytes.length ?? 0;
    this.addedBytes += computeEntryBytes(key.length + step.value.length, step.expiry !== undefined) +
      estimateHistoryBytes(key.length);
  }
}

/** Safe to reuse, because the store copies its input. */
const writer = new ByteWriter(4_096);

/** A missing key has no value to compare, and 0 for every other target. */
function satisfies(
  entry: HistoryEntry | undefined,
  { target, operator, operand, value }: Comparison,
): boolean {
  let order: number;
  if (target !== "value") order = Number(BigInt(entry?.[target] ?? 0) - operand);
  else if (entry === undefined) return false;
  else order = compareBytes(entry.value, value);
  return { equal: order === 0, notEqual: order !== 0, greater: order > 0, less: order < 0 }[operator];
}
