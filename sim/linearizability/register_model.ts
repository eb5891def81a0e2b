/**
 * Models each operation on a key by the register value it requires and the value it writes.
 *
 * Values are interned as numbers. Values that no get returned are indistinguishable, so they share one number
 * to shrink the search space.
 *
 * @module
 */
import type { Operation } from "./history.ts";

/**
 * The value number that stands for a missing key. `UNREAD` stands for every value that no get returned, and
 * values returned by gets are numbered from 2.
 */
export const MISSING = 0;
const UNREAD = 1;
/**
 * The `needs` of an operation that accepts any register state, such as a put. `NEEDS_ANY_VALUE` and
 * `WRITES_NOTHING` are the other sentinels for `needs` and `writes`.
 */
export const NEEDS_NOTHING = -1;
export const NEEDS_ANY_VALUE = -2;
export const WRITES_NOTHING = -1;

export interface CompletedOperation {
  readonly operation: Operation;
  readonly invokedAt: number;
  readonly returnedAt: number;
  readonly needs: number;
  readonly writes: number;
}

export interface RegisterModel {
  /** The operations that have a response, in call order. */
  readonly completed: CompletedOperation[];
  /**
   * The writes with an unknown outcome, indexed by the number of the value that they write. Each list is in
   * call order.
   */
  readonly unknown: Operation[][];
}

/**
 * Converts the operations on one key into the form that the search uses. Omits gets without a response, which
 * constrain nothing. Throws a RangeError if an operation returned before it was called, which indicates a
 * recording bug.
 */
export function createRegisterModel(operations: readonly Operation[]): RegisterModel {
  const inOrder = [...operations].sort((a, b) => a.invokedAt - b.invokedAt);
  const numbers = numbersOfReadValues(inOrder);
  const unknown: Operation[][] = Array.from({ length: UNREAD + 1 + numbers.size }, () => []);
  for (const operation of inOrder) {
    if (operation.returnedAt === undefined) unknown[writtenBy(operation, numbers)]?.push(operation);
  }
  return { completed: inOrder.flatMap((operation) => toCompleted(operation, numbers)), unknown };
}

function numbersOfReadValues(operations: readonly Operation[]): Map<string, number> {
  const numbers = new Map<string, number>();
  for (const operation of operations) {
    if (operation.kind !== "get" || operation.output === undefined) continue;
    if (!numbers.has(operation.output)) numbers.set(operation.output, UNREAD + 1 + numbers.size);
  }
  return numbers;
}

/** Returns one element, or none if the operation has no response. */
function toCompleted(operation: Operation, numbers: ReadonlyMap<string, number>): CompletedOperation[] {
  const { invokedAt, returnedAt } = operation;
  if (returnedAt === undefined) return [];
  if (returnedAt < invokedAt) {
    throw new RangeError(
      `operation ${operation.id}: returned at ${returnedAt}, before its call at ${invokedAt}`,
    );
  }
  const writes = writtenBy(operation, numbers);
  return [{ operation, invokedAt, returnedAt, needs: neededBy(operation, numbers), writes }];
}

function neededBy(operation: Operation, numbers: ReadonlyMap<string, number>): number {
  switch (operation.kind) {
    case "put":
      return NEEDS_NOTHING;
    case "delete":
      return operation.output === true ? NEEDS_ANY_VALUE : MISSING;
    case "get":
      return operation.output === undefined ? MISSING : numbers.get(operation.output) ?? UNREAD;
  }
}

function writtenBy(operation: Operation, numbers: ReadonlyMap<string, number>): number {
  switch (operation.kind) {
    case "put":
      return numbers.get(operation.input) ?? UNREAD;
    case "delete":
      return MISSING;
    case "get":
      return WRITES_NOTHING;
  }
}
