/**
 * Validates a transaction as etcd does, flattens it for the store, and builds its response from the store's
 * result.
 *
 * A response can contain whole ranges, but a command's result is limited to 1,024 bytes. The store therefore
 * returns only the transaction's position in the undo log and a number per operation, and the keys are read
 * from history afterwards. For example, a transaction at position 100 deletes three keys with `prevKv` and
 * then reads a range. `ResponseBuilder` asks for the previous values at position 100, and for the range at
 * 103.
 *
 * @module
 */
import {
  type Comparison,
  type HistoryResult,
  type KeyRange,
  MAX_COMMAND_BYTES,
  MAX_KEY_BYTES,
  MAX_TRANSACTION_STEPS,
  MAX_VALUE_BYTES,
  type Operation,
} from "../../../packraft/mod.ts";
import {
  checkKey,
  EMPTY,
  historyError,
  MAX_BRANCH_OPERATIONS,
  type RangeRequest,
  type RangeResponse,
  toKeyRange,
  toUnsigned,
} from "../../calls/mod.ts";
import type { PutRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse } from "./requests.ts";

/** An upper bound for the encoded size of a step's other fields, and of the transaction's header. */
const STEP_BYTES = 80;
const NO_RANGE: KeyRange = { from: EMPTY, before: EMPTY };

export class FlatTransaction {
  readonly comparisons: Comparison[] = [];
  readonly operations: Operation[] = [];
  /** An upper bound for the transaction's encoded size. */
  #sizeBytes = STEP_BYTES;
  hasWrites = false;
  /**
   * Whether any operation is not a serializable range read. If so, a transaction without writes needs a
   * linearizable read.
   */
  needsQuorum = false;
  #valueBytes = 0;
  #nestedCount = 0;

  /**
   * Validates an etcd transaction and flattens it into lists of comparisons and operations.
   *
   * @throws RejectedError
   */
  constructor(request: TxnRequest) {
    this.#addTransaction(request, 0, MAX_BRANCH_OPERATIONS);
    for (const branch of [request.success, request.failure]) {
      if (branch?.some(({ txn }, at) => at > 0 || txn)) collectWrites(branch);
    }
    if (this.#valueBytes > MAX_VALUE_BYTES || this.#sizeBytes > MAX_COMMAND_BYTES) {
      throw historyError("requestTooLarge", this.#sizeBytes);
    }
  }

  #addTransaction(
    { compare = [], success = [], failure = [] }: TxnRequest,
    parent: number,
    maxCount: number,
  ): void {
    const count = Math.max(compare.length, success.length, failure.length);
    if (count > maxCount) throw historyError("tooManyOperations", count);
    for (const comparison of compare) {
      const { target, operator, operand = 0n, value = EMPTY } = comparison;
      const { from, before } = toKeyRange(comparison);
      this.#push(this.comparisons, { parent, from, before, target, operator, operand, value });
    }
    for (const request of success) this.#addOperation(request, parent, true, maxCount - count);
    for (const request of failure) this.#addOperation(request, parent, false, maxCount - count);
  }

  #addOperation(
    { range, put, deleteRange, txn }: RequestOp,
    parent: number,
    onSuccess: boolean,
    maxCount: number,
  ): void {
    const add = (kind: Operation["kind"], { from, before }: KeyRange, fields?: PutRequest) =>
      this.#push(this.operations, {
        kind,
        parent,
        onSuccess,
        from,
        before,
        value: fields?.value ?? EMPTY,
        lease: fields?.lease ?? 0n,
        keepValue: fields?.ignoreValue ?? false,
        keepLease: fields?.ignoreLease ?? false,
        revision: toUnsigned(range?.revision),
      });
    const write = put ?? deleteRange;
    this.hasWrites ||= write !== undefined;
    this.needsQuorum ||= range?.serializable !== true;
    if (write?.prevKv) add("read", toKeyRange(write));
    if (range) add("read", toKeyRange(range));
    else if (deleteRange) add("delete", toKeyRange(deleteRange));
    else if (put) {
      add("put", { from: checkKey(put.key), before: EMPTY }, put);
      if (put.ignoreValue && put.value?.length) throw historyError("valueProvided");
      if (put.ignoreLease && put.lease) throw historyError("leaseProvided");
    } else if (txn) {
      add("nested", NO_RANGE);
      this.#addTransaction(txn, ++this.#nestedCount, maxCount);
    } else throw historyError("keyNotFound"); // etcd's error for an empty operation
  }

  #push<Step extends Comparison | Operation>(steps: Step[], step: Step): void {
    if (steps.push(step) > MAX_TRANSACTION_STEPS) throw historyError("tooManySteps");
    this.#valueBytes += step.value.length;
    this.#sizeBytes += STEP_BYTES + step.from.length + step.before.length + step.value.length;
  }
}

/**
 * Collects the keys that a branch puts and the ranges that it deletes, and throws if the branch may write a
 * key twice. It lets the same cases through as etcd: an unbounded delete overlaps nothing, and a nested
 * delete does not overlap the puts of earlier nested transactions.
 */
function collectWrites(
  branch: readonly RequestOp[] = [],
): { puts: Set<string>; deletes: [string, string][] } {
  const puts = new Set<string>();
  const deletes = branch.flatMap(({ deleteRange }) => deleteRange ?? [])
    .map((
      { key, rangeEnd },
    ): [string, string] => [toText(key), rangeEnd?.length ? toText(rangeEnd) : `${toText(key)}\0`]);
  const addPuts = (keys: readonly string[]) => {
    for (const key of keys) {
      if (puts.has(key) || deletes.some(([from, before]) => key >= from && key < before)) {
        throw historyError("duplicateKey");
      }
    }
    for (const key of keys) puts.add(key);
  };
  for (const { txn } of branch) {
    if (txn === undefined) continue;
    const success = collectWrites(txn.success);
    const failure = collectWrites(txn.failure);
    // Add both branches in one call, so that they may put the same key: only one of them runs.
    addPuts([...success.puts, ...failure.puts]);
    deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const { put } of branch) if (put !== undefined) addPuts([toText(put.key)]);
  return { puts, deletes };
}

/**
 * Converts a key to a string with one character per byte, because strings are compared natively. Comparing
 * hundreds of long keys pairwise as bytes would block the event loop.
 */
function toText(key: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, null, key.subarray(0, MAX_KEY_BYTES + 1));
}

/** A part of a response that must still be read from history. */
export interface PendingRead<Kv> {
  readonly kind: "range" | "put" | "deleteRange";
  readonly request: RangeRequest;
  readonly position: number;
  readonly fill: (response: RangeResponse<Kv>) => void;
}

/**
 * Builds etcd's response to a transaction from the store's result, following the branches that the store
 * took. `response` is complete once every one of `reads` has been filled.
 */
export class ResponseBuilder<Kv> {
  readonly reads: PendingRead<Kv>[] = [];
  readonly response: TxnResponse<Kv>;
  readonly #result: HistoryResult;
  /**
   * The responses to the operations that precede the transaction's first change. They report the revision
   * from before the transaction.
   */
  readonly #early: { revision: number }[] = [];
  #outcomeIndex = 0;
  #changeCount = 0;

  constructor(request: TxnRequest, result: HistoryResult) {
    this.#result = result;
    this.response = this.#buildTransaction(request, result.revision);
    if (this.#changeCount > 0) { for (const response of this.#early) response.revision--; }
  }

  #buildTransaction({ success = [], failure = [] }: TxnRequest, revision: number): TxnResponse<Kv> {
    const succeeded = this.#nextOutcome() === 1;
    return {
      revision,
      succeeded,
      responses: (succeeded ? success : failure).map((each) => this.#buildOperation(each)),
    };
  }

  #buildOperation({ range, put, deleteRange, txn = {} }: RequestOp): ResponseOp<Kv> {
    const { revision } = this.#result;
    if (range) {
      const response = { revision, kvs: [], more: false, count: 0 };
      this.#read("range", range, ({ kvs, more, count }) => Object.assign(response, { kvs, more, count }));
      if (this.#changeCount === 0) this.#early.push(response);
      return { range: response };
    }
    if (deleteRange) {
      const response = { revision, deleted: 0, prevKvs: [] };
      if (deleteRange.prevKv) {
        this.#read("deleteRange", deleteRange, ({ kvs }) => Object.assign(response, { prevKvs: kvs }));
      }
      response.deleted = this.#nextOutcome();
      this.#changeCount += response.deleted;
      if (this.#changeCount === 0) this.#early.push(response);
      return { deleteRange: response };
    }
    if (put) {
      const response = { revision, prevKv: undefined };
      if (put.prevKv) this.#read("put", put, ({ kvs }) => Object.assign(response, { prevKv: kvs[0] }));
      this.#changeCount += this.#nextOutcome();
      return { put: response };
    }
    return { txn: this.#buildTransaction(txn, 0) };
  }

  #read(kind: PendingRead<Kv>["kind"], request: RangeRequest, fill: PendingRead<Kv>["fill"]): void {
    if (this.#nextOutcome() > 0) {
      this.reads.push({ kind, request, position: this.#result.position + this.#changeCount, fill });
    }
  }

  #nextOutcome(): number {
    return this.#result.outcomes[this.#outcomeIndex++] ?? 0;
  }
}
