/**
 * A webhook service for many tenants. Each customer's events arrive in order, tenants take turns within their
 * limits, a 429 pauses only its tenant, and the last attempt of each delivery is recorded. Run any number of
 * these processes:
 *
 *     deno run --allow-net --allow-env examples/webhooks/service.ts 127.0.0.1:9001
 */
import process from "node:process";
import {
  type CallOptions,
  type Client,
  createClient,
  type Job,
  RetryLaterError,
} from "@drafty/drafty/client";

export interface Webhook {
  /** Check a tenant's URL before you publish to it, or it can make this service call your internal hosts. */
  readonly url: string;
  readonly event: unknown;
}

const MINUTE_MS = 60_000;
/**
 * About a day in all. Then the job has failed, and blocks its customer's events until you retry or cancel it.
 */
const BACKOFF_MS = [1_000, 10_000, ...[1, 10, 60, 360, 960].map((minutes) => minutes * MINUTE_MS)];
const MAX_PAUSE_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * 60 * MINUTE_MS;
const RECORD_TTL_MS = 7 * DAY_MS;

/**
 * Sets the limits of the service, and those of each tenant. `queue.tenant(name).configure()` overrides them.
 */
export function configure(client: Client, options?: CallOptions): Promise<void> {
  return client.queue("webhooks").configure({
    concurrency: 200,
    tenantConcurrency: 10,
    tenantRateLimit: { max: 100, windowMs: 1_000 },
    tenantMaxJobs: 100_000,
  }, options);
}

/**
 * Resolves to the event's id. Throws a `QuotaExceededError` if the tenant has too many undelivered events.
 */
export async function publish(
  client: Client,
  tenant: string,
  customer: string,
  webhook: Webhook,
): Promise<string> {
  const options = { tenant, group: customer, backoffScheduleMs: BACKOFF_MS };
  return (await client.queue<Webhook>("webhooks").enqueue(webhook, options)).id;
}

/** Delivers events until `signal` is aborted. */
export function work(client: Client, signal: AbortSignal): Promise<void> {
  return client.queue<Webhook>("webhooks").listen((webhook, job) => deliver(client, webhook, job), {
    concurrency: 50,
    timeoutMs: 30_000,
    signal,
  });
}

async function deliver(client: Client, { url, event }: Webhook, job: Job<Webhook>): Promise<void> {
  const { id, tenant = "", attempt, signal } = job;
  const record = (outcome: { status: number } | { error: string }) =>
    client.put(
      `deliveries/${encodeURIComponent(tenant)}/${id}`,
      JSON.stringify({ ...outcome, attempt, time: new Date() }),
      { ttlMs: RECORD_TTL_MS },
    );
  const response = await fetch(url, {
    method: "POST",
    // Delivery is at least once, so a receiver should ignore an id that it has seen.
    headers: { "content-type": "application/json", "webhook-id": id },
    body: JSON.stringify(event),
    redirect: "manual",
    signal,
  }).catch(async (error) => {
    await record({ error: String(error) });
    throw error;
  });
  await response.body?.cancel();
  await record({ status: response.status });
  if (response.status === 429) {
    const header = response.headers.get("retry-after") ?? ""; // seconds, or a date
    const askedMs = /^\d+$/.test(header) ? 1_000 * Number(header) : Date.parse(header) - Date.now();
    const forMs = Number.isNaN(askedMs) ? MINUTE_MS : Math.min(Math.max(askedMs, 1_000), MAX_PAUSE_MS);
    await client.queue("webhooks").tenant(tenant).pause({ forMs, signal });
    throw new RetryLaterError({ delayMs: 0 }); // uses no attempt, and keeps its place among the customer's events
  }
  if (!response.ok) throw new Error(`the endpoint returned ${response.status}`);
}

if (import.meta.main) {
  const stop = new AbortController();
  for (const name of ["SIGTERM", "SIGINT"]) process.on(name, () => stop.abort());
  await using client = createClient(process.argv.slice(2));
  // Like the worker, this waits for a cluster that is down.
  await configure(client, { signal: stop.signal, timeoutMs: DAY_MS }).catch((error) => {
    if (!stop.signal.aborted) throw error;
  });
  await work(client, stop.signal);
}
