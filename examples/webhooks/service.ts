/**
 * A webhook service for many tenants. Each customer's events arrive in order, tenants take turns within their
 * limits, a 429 pauses only its tenant, and each delivery's outcome is recorded. Run any number of these
 * processes:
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
/** Short, because outcomes use the storage quota: this keeps 60,000 for a tenant at its rate limit. */
const OUTCOME_TTL_MS = 10 * MINUTE_MS;
/** The limits of the service, and those of each tenant. `queue.tenant(name).configure()` overrides them. */
const LIMITS = {
  concurrency: 200,
  tenantConcurrency: 10,
  tenantRateLimit: { max: 100, windowMs: 1_000 },
  tenantMaxJobs: 100_000,
};

/** Sets the limits of a queue that has none of them yet. From then on they are the operator's to change. */
export async function configure(client: Client, options?: CallOptions): Promise<void> {
  const queue = client.queue("webhooks");
  const isLimited = Object.entries(await queue.settings(options))
    .some(([name, value]) => name in LIMITS && value !== null);
  if (!isLimited) await queue.configure(LIMITS, options);
}

/**
 * Resolves to the key of the delivery's outcome, for `get()` or `waitForOutcome()`. Throws a
 * `QuotaExceededError` if the tenant has too many undelivered events.
 */
export async function publish(
  client: Client,
  tenant: string,
  customer: string,
  webhook: Webhook,
): Promise<string> {
  const key = `deliveries/${encodeURIComponent(tenant)}/${crypto.randomUUID()}`;
  await client.queue<Webhook>("webhooks").enqueue(webhook, {
    tenant,
    group: customer,
    backoffScheduleMs: BACKOFF_MS,
    outcome: { key, ttlMs: OUTCOME_TTL_MS },
  });
  return key;
}

/** Delivers events until `signal` is aborted. */
export function work(client: Client, signal: AbortSignal): Promise<void> {
  return client.queue<Webhook>("webhooks").listen((webhook, job) => deliver(client, webhook, job), {
    concurrency: 50,
    timeoutMs: 30_000,
    signal,
  });
}

/** Resolves to the result for the delivery's outcome. */
async function deliver(client: Client, { url, event }: Webhook, job: Job<Webhook>) {
  const { id, tenant = "", attempt, signal } = job;
  const response = await fetch(url, {
    method: "POST",
    // Delivery is at least once, so a receiver should ignore an id that it has seen.
    headers: { "content-type": "application/json", "webhook-id": id },
    body: JSON.stringify(event),
    redirect: "manual",
    signal,
  });
  await response.body?.cancel();
  if (response.status === 429) {
    const header = response.headers.get("retry-after") ?? ""; // seconds, or a date
    const askedMs = /^\d+$/.test(header) ? 1_000 * Number(header) : Date.parse(header) - Date.now();
    const forMs = Number.isNaN(askedMs) ? MINUTE_MS : Math.min(Math.max(askedMs, 1_000), MAX_PAUSE_MS);
    // If the cluster is down, only this event waits. The tenant's next 429 tries to pause it again.
    const delayMs = await client.queue("webhooks").tenant(tenant).pause({ forMs, signal, timeoutMs: 2_000 })
      .then(() => 0, () => forMs);
    throw new RetryLaterError({ delayMs }); // uses no attempt, and keeps its place among the customer's events
  }
  if (!response.ok) throw new Error(`the endpoint returned ${response.status}`);
  return { status: response.status, attempt };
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
