/**
 * The linearizability checker: could each operation have taken effect atomically between its invocation and
 * its response?
 *
 * Keys are checked independently, since a history is linearizable if and only if each object's subhistory is
 * (Herlihy and Wing 1990; Horn and Kroening's P-compositionality). This splits one search, exponential in the
 * total concurrency, into many short ones. See `register_search.ts` for the per-key search.
 *
 * A violation is reported as the shortest failing prefix. Linearizability is prefix-closed, so a binary
 * search over the responses finds the first bad one. Operations still pending at the end of a prefix have an
 * unknown outcome.
 *
 * A search that exhausts its step budget is "undecided", which never counts as a pass.
 *
 * Sources: M. Herlihy, J. Wing, "Linearizability", TOPLAS 12 (1990); A. Horn, D. Kroening, "Faster
 * linearizability checking via P-compositionality", FORTE 2015.
 *
 * @module
 */
import type { Operation } from "./history.ts";
import { searchOrder } from "./register_search.ts";

/**
 * The default number of placements that the search may try for one key. It is enough for any simulator
 * history. Exhausting it takes a few seconds and on the order of 100 MiB.
 */
const DEFAULT_MAX_STEPS = 500_000;
/** Maximum number of operations in each section of a violation message. */
const MAX_LISTED = 12;
const MAX_VALUE_CHARS = 60;

export interface LinearizabilityOptions {
  /**
   * The search's step budget for one key: how many times it may try an operation as the next in the order.
   */
  readonly maxSteps?: number;
}

export interface NotLinearizable {
  readonly outcome: "violation";
  readonly key: string;
  /**
   * A valid order of the operations, covering every response before those in `unexplained`. It may include
   * operations that were still pending at that point, which are listed without a response.
   */
  readonly explained: readonly Operation[];
  /**
   * The first operation that cannot be linearized. If the search's step budget ran out before that operation
   * was identified, all candidates in response order.
   */
  readonly unexplained: readonly Operation[];
  /** Other operations that were in flight at the first bad response. */
  readonly open: readonly Operation[];
}

export interface Undecided {
  readonly outcome: "undecided";
  readonly key: string;
  /** How many operations the key has. */
  readonly operations: number;
  readonly maxSteps: number;
}

export type Verdict =
  | { readonly outcome: "linearizable"; readonly steps: number }
  | NotLinearizable
  | Undecided;

/**
 * Checks a history in which all keys are initially missing. A violation takes precedence over an undecided
 * key. Operations may be in any order but must have unique ids.
 */
export function checkLinearizability(
  operations: readonly Operation[],
  options: LinearizabilityOptions = {},
): Verdict {
  const maxSteps = options.maxSteps ?? DEFAULT_MAX_STEPS;
  let undecided: Undecided | undefined;
  let steps = 0;
  for (const [key, keyOperations] of byKey(operations)) {
    const result = searchOrder(keyOperations, maxSteps);
    steps += result.steps;
    if (result.outcome === "violation") return explainViolation(key, keyOperations, maxSteps);
    if (result.outcome === "undecided") {
      undecided ??= { outcome: "undecided", key, operations: keyOperations.length, maxSteps };
    }
  }
  return undecided ?? { outcome: "linearizable", steps };
}

/** Formats a violation or an undecided result. */
export function describeViolation(verdict: NotLinearizable | Undecided): string {
  if (verdict.outcome === "undecided") {
    return `linearizability of the ${verdict.operations} operations on key ${quote(verdict.key)} is ` +
      `undecided: the search reached its step limit of ${verdict.maxSteps}`;
  }
  const { key, explained, unexplained, open } = verdict;
  const lines = [`the operations on key ${quote(key)} are not linearizable`];
  lines.push(
    unexplained.length === 1 ? "First inconsistent response:" : "One of these responses is inconsistent:",
  );
  lines.push(...formatOperations(unexplained));
  if (explained.length > 0) {
    lines.push("Valid order of the earlier operations (key initially missing):");
    lines.push(...formatOperations(explained));
  }
  if (open.length > 0) lines.push("Other operations in flight:", ...formatOperations(open));
  return lines.join("\n");
}

function byKey(operations: readonly Operation[]): Map<string, Operation[]> {
  const keys = new Map<string, Operation[]>();
  for (const operation of operations) {
    const keyOperations = keys.get(operation.key);
    if (keyOperations === undefined) keys.set(operation.key, [operation]);
    else keyOperations.push(operation);
  }
  return keys;
}

function explainViolation(
  key: string,
  operations: readonly Operation[],
  maxSteps: number,
): NotLinearizable {
  const responses = operations.flatMap((operation) =>
    operation.returnedAt === undefined ? [] : [{ operation, returnedAt: operation.returnedAt }]
  ).sort((a, b) => a.returnedAt - b.returnedAt);
  const prefixOf = (responseCount: number) => {
    const last = responses[responseCount - 1];
    return last === undefined ? [] : cutAfter(operations, last.returnedAt);
  };
  let fitting = 0; // longest prefix known to be linearizable
  let failing = responses.length; // shortest prefix known not to be
  let explained: readonly Operation[] = [];
  while (failing - fitting > 1) {
    const middle = (fitting + failing) >>> 1;
    const result = searchOrder(prefixOf(middle), maxSteps);
    if (result.outcome === "undecided") break;
    if (result.outcome === "linearizable") {
      fitting = middle;
      explained = result.order;
    } else {
      failing = middle;
    }
  }
  const unexplained = responses.slice(fitting, failing).map(({ operation }) => operation);
  const reported = new Set([...explained, ...unexplained].map(({ id }) => id));
  const open = prefixOf(failing).filter((operation) =>
    operation.returnedAt === undefined && !reported.has(operation.id)
  );
  return { outcome: "violation", key, explained, unexplained, open };
}

/** The history as of `event`: later invocations are dropped and later responses are still pending. */
function cutAfter(operations: readonly Operation[], event: number): Operation[] {
  return operations.filter(({ invokedAt }) => invokedAt <= event).map((operation) => {
    if (operation.returnedAt === undefined || operation.returnedAt <= event) return operation;
    return operation.kind === "put"
      ? { ...operation, returnedAt: undefined }
      : { ...operation, output: undefined, returnedAt: undefined };
  });
}

/** Formats the last operations of a list, one per line. */
function formatOperations(operations: readonly Operation[]): string[] {
  const left = operations.length - MAX_LISTED;
  const lines = operations.slice(-MAX_LISTED).map((operation) => `  ${formatOperation(operation)}`);
  return left > 0 ? [`  (${left} earlier ones)`, ...lines] : lines;
}

function formatOperation(operation: Operation): string {
  const { client, invokedAt, returnedAt } = operation;
  const span = returnedAt === undefined
    ? `called at step ${invokedAt}, no response`
    : `called at step ${invokedAt}, returned at step ${returnedAt}`;
  return `client ${client} ${formatAction(operation)} (${span})`;
}

function formatAction(operation: Operation): string {
  const isCompleted = operation.returnedAt !== undefined;
  switch (operation.kind) {
    case "put":
      return `put ${quote(operation.input)}`;
    case "get":
      if (!isCompleted) return "requested the value";
      return operation.output === undefined ? "got nothing: missing" : `got ${quote(operation.output)}`;
    case "delete":
      if (!isCompleted) return "deleted";
      return operation.output === true ? "deleted and found a value" : "deleted and found nothing";
  }
}

function quote(text: string): string {
  const isLong = text.length > MAX_VALUE_CHARS;
  return isLong
    ? `${JSON.stringify(text.slice(0, MAX_VALUE_CHARS))}... (${text.length} characters)`
    : JSON.stringify(text);
}
