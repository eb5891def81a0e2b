/**
 * What the `width` part asks of an interface. `main.go` mirrors this file for etcd's API.
 *
 * @module
 */

/** The keys that are loaded start with this. */
export const PREFIX = "items/";
export const BATCH_SIZE = 100;
export const VALUE_BYTES = 256;
export const LARGE_VALUE_BYTES = 1_000_000;
export const LEASE_COUNT = 1_000;
export const QUEUE = "jobs";

/** One operation of the table in `bench/suite/width.ts`, at one size. */
export interface Task {
  readonly operation: string;
  /** How many items to handle. The operation resolves to how many had the right result. */
  readonly count: number;
  readonly inflight: number;
  /** How many keys the store has. */
  readonly keys: number;
  /** The revisions just before and just after the keys were loaded. */
  readonly emptyRevision: number;
  readonly loadedRevision: number;
  /** The leader's ports, as HOST:PORT. */
  readonly clientAddress: string;
  readonly httpAddress: string;
  /** Empty for the plain keys. */
  readonly database: string;
  readonly folder: string;
}

/** The operations that an interface has. */
export type Driver = Readonly<Record<string, (task: Task) => Promise<number>>>;

/** A name for the `n`-th key, such that the keys are written in no particular order. */
export function nameOf(n: number): string {
  return (Math.imul(n, 2654435761) >>> 0).toString(16).padStart(8, "0");
}

export function keyOf(n: number): string {
  return PREFIX + nameOf(n);
}

/** Calls `step` for each number below `count`, `inflight` at a time. Resolves to the sum of its results. */
export async function repeat(
  { count, inflight }: Pick<Task, "count" | "inflight">,
  step: (n: number) => Promise<boolean | number>,
): Promise<number> {
  let [next, sum] = [0, 0];
  await Promise.all(Array.from({ length: inflight }, async () => {
    while (next < count) {
      const result = await step(next++);
      sum += Number(result);
    }
  }));
  return sum;
}

/** Like `repeat`, for batches of numbers. `write` resolves to whether it wrote its batch. */
export function repeatInBatches(task: Task, write: (batch: number[]) => Promise<boolean>): Promise<number> {
  return repeat({ ...task, count: task.count / BATCH_SIZE }, async (n) => {
    const batch = Array.from({ length: BATCH_SIZE }, (_, i) => n * BATCH_SIZE + i);
    return await write(batch) ? BATCH_SIZE : 0;
  });
}

/** Counts the items that are right, and stops once there are `limit`. */
export async function countRight<Item>(
  items: AsyncIterable<Item>,
  isRight: (item: Item) => boolean,
  limit = Infinity,
): Promise<number> {
  let count = 0;
  for await (const item of items) if (isRight(item) && ++count === limit) break;
  return count;
}
