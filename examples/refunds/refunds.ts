/**
 * Refunds each order whose job fails for good or is cancelled, even if no worker was there to see it. Start
 * `drafty dev`, and try it:
 *
 *     deno run --allow-net examples/refunds/refunds.ts 127.0.0.1:9001
 *
 * One transaction enqueues the order, and a settlement that starts when the order has ended.
 */
import {
  type Client,
  connect,
  type ListenOptions,
  NonRetryableError,
  type OutcomeValue,
  RetryLaterError,
} from "@drafty/drafty/client";

const DAY_MS = 86_400_000;
/** About a day in all, to outlast an outage of the payment service. */
const backoffScheduleMs = Array.from({ length: 17 }, (_, retry) => 1_000 * 2 ** retry);

/** Enqueues an order. Resolves to false if it is pending, or has ended in the last 30 days. */
export async function placeOrder(client: Client, order: string): Promise<boolean> {
  const key = `orders/${order}`;
  const { ok } = await client.atomic().check(key, null)
    .enqueue("orders", order, { outcome: { key, ttlMs: 30 * DAY_MS } })
    .enqueue("settlements", order, { after: { keys: [key], timeoutMs: DAY_MS }, backoffScheduleMs })
    .commit();
  return ok;
}

/** Calls `refund` for each order that can no longer complete. A crash can repeat it, so make it idempotent. */
export function settleOrders(
  client: Client,
  refund: (order: string) => unknown,
  options?: ListenOptions<string>,
): Promise<void> {
  const orders = client.queue("orders");

  async function readOutcome(order: string): Promise<OutcomeValue> {
    const entry = await client.get<OutcomeValue>(`orders/${order}`);
    if (entry === undefined) throw new NonRetryableError(`order ${order} has no outcome; settle it by hand`);
    return entry.json();
  }

  return client.queue<string>("settlements").listen(async (order) => {
    const first = await readOutcome(order);
    if (first.state === "completed") return;
    // An operator can retry a failed job, so its outcome is final only once the job is gone.
    await orders.cancel(first.id, { state: "failed" });
    const isGone = await orders.get(first.id) === undefined;
    const { state } = await readOutcome(order);
    if (!isGone || state === "pending") throw new RetryLaterError({ delayMs: 600_000 });
    if (state !== "completed") await refund(order);
  }, options);
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  const refunded = Promise.withResolvers<string>();
  void settleOrders(client, refunded.resolve);
  void client.queue("orders").listen(() => Promise.reject(new NonRetryableError("out of stock")));
  await placeOrder(client, crypto.randomUUID());
  console.log(`refunded order ${await refunded.promise}`);
}
