/**
 * Models each operation on a key by the register value it requires and the value it writes.
 *
 * Values are interned as numbers. Values that no get returned are indistinguishable, so they share one number
 * to shrink the search space.
 *
 * @module
 */
import type { Operation } from "./history.ts";

/** Reserved value numbers. Values returned by gets are numbered from 2. */
export const MISSING = 0;
const UNREAD = 1;
/** Sentinels for `needs` and `writes`. */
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
  /** In call order. */
  readonly completed: CompletedOperation[];
  /** Writes with an unknown outcome, indexed by value and in call order. */
  readonly unknown: Operation[][];
}

/**
 * Omits gets without a response, which constrain nothing. Throws a RangeError if an operation returned before
 * it was called, which indicates a recording bug.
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
