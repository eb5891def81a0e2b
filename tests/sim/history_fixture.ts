import type { Operation } from "../../sim/linearizability/history.ts";
import { Random } from "../../sim/platform/random.ts";

type CallOptions = { readonly client?: number; readonly key?: string };

let nextId = 1;

function call(invokedAt: number, returnedAt: number | undefined, options: CallOptions) {
  const id = nextId++;
  return { id, client: options.client ?? id, key: options.key ?? "k", invokedAt, returnedAt };
}

/** Without `returnedAt`, the outcome is unknown. */
export function put(
  input: string,
  invokedAt: number,
  returnedAt?: number,
  options: CallOptions = {},
): Operation {
  return { ...call(invokedAt, returnedAt, options), kind: "put", input };
}

export function get(
  output: string | undefined,
  invokedAt: number,
  returnedAt?: number,
  options: CallOptions = {},
): Operation {
  return { ...call(invokedAt, returnedAt, options), kind: "get", output };
}

export function del(
  output: boolean | undefined,
  invokedAt: number,
  returnedAt?: number,
  options: CallOptions = {},
): Operation {
  return { ...call(invokedAt, returnedAt, options), kind: "delete", output };
}

/** Whether `order` respects real-time precedence and produces every observed result. */
export function isValidOrder(order: readonly Operation[]): boolean {
  let value: string | undefined;
  return order.every((operation, i) => {
    if (order.slice(i + 1).some((later) => precedes(later, operation))) return false;
    const result = operation.kind === "get"
      ? value
      : operation.kind === "delete"
      ? value !== undefined
      : null;
    if (operation.kind === "put") value = operation.input;
    if (operation.kind === "delete") value = undefined;
    return operation.kind === "put" || operation.returnedAt === undefined || operation.output === result;
  });
}

/**
 * Brute-force reference: tries every order and every subset of the unknown operations. For tiny histories
 * only.
 */
export function isLinearizableByBruteForce(
  operations: readonly Operation[],
  order: readonly Operation[] = [],
): boolean {
  const left = operations.filter((operation) => !order.includes(operation));
  if (left.every(({ returnedAt }) => returnedAt === undefined)) return true;
  return left.some((operation) => {
    const longer = [...order, operation];
    return isValidOrder(longer) && isLinearizableByBruteForce(operations, longer);
  });
}

function precedes(first: Operation, second: Operation): boolean {
  return first.returnedAt !== undefined && first.returnedAt < second.invokedAt;
}

export interface HistoryShape {
  readonly operations: number;
  readonly clients: number;
  readonly keys: number;
  /** The fraction of writes that get no response. Half of them may take effect later. */
  readonly unknown: number;
  /** The number of distinct values; unlimited by default. */
  readonly values?: number;
}

/**
 * Generates a linearizable history. Each client runs one operation at a time; invocations, effects and
 * responses are interleaved randomly.
 */
export function generateHistory(seed: number, shape: HistoryShape): Operation[] {
  const random = new Random(seed, "history");
  const registers = new Map<string, string>();
  const done: Operation[] = [];
  const late: (() => void)[] = [];
  const running = new Map<number, { step: () => boolean }>();
  let event = 0;
  let started = 0;
  const begin = (client: number) => {
    const options = { client, key: `k${random.below(shape.keys)}` };
    const invokedAt = ++event;
    const count = started++;
    const roll = random.next();
    const value = `v${shape.values === undefined ? count : random.below(shape.values)}`;
    const isUnknown = roll >= 0.45 && random.chance(shape.unknown);
    let result: Operation | undefined;
    const takeEffect = () => {
      const old = registers.get(options.key);
      if (roll < 0.45) {
        result = get(old, invokedAt, 0, options);
      } else if (roll < 0.85) {
        registers.set(options.key, value);
        result = put(value, invokedAt, 0, options);
      } else {
        registers.delete(options.key);
        result = del(old !== undefined, invokedAt, 0, options);
      }
    };
    const step = () => {
      if (isUnknown) {
        done.push(
          roll < 0.85
            ? put(value, invokedAt, undefined, options)
            : del(undefined, invokedAt, undefined, options),
        );
        if (random.chance(0.5)) late.push(takeEffect);
        return true;
      }
      if (result === undefined) {
        takeEffect();
        return false;
      }
      done.push({ ...result, returnedAt: ++event });
      return true;
    };
    running.set(client, { step });
  };
  while (started < shape.operations || running.size > 0) {
    if (late.length > 0 && random.chance(0.05)) late.splice(random.below(late.length), 1)[0]?.();
    const client = random.below(shape.clients);
    const operation = running.get(client);
    if (operation === undefined) {
      if (started < shape.operations) begin(client);
    } else if (operation.step()) running.delete(client);
  }
  return done;
}
