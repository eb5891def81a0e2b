import { type Client, ClientClosedError, ClientError, connect, type Lease } from "@drafty/drafty/client";

export interface Registration {
  /** Unique to this process, such as `services/api/${crypto.randomUUID()}`. */
  key: string;
  /** What the others need to know, such as an address. */
  value: string;
  /** Abort it to deregister. */
  signal: AbortSignal;
  /** How long the key outlives a crashed process. Default: 10 seconds. */
  ttlMs?: number;
  log?: (line: string) => void;
  /** For tests that run on virtual time. */
  sleep?: (ms: number, signal: AbortSignal) => Promise<void>;
}

/** Keeps a key in the store until `signal` is aborted, and then removes it. */
export async function register(client: Client, registration: Registration) {
  const { key, value, signal, ttlMs, log = console.error, sleep = sleepUnlessAborted } = registration;
  let lease: Lease | undefined;
  // A lost lease may still hold the key, so revoking it right away would make the key flicker.
  const lostLeases: Lease[] = [];
  // The errors of one outage can alternate, so each code is printed only once.
  const problems = new Set<string>();
  try {
    while (!signal.aborted) {
      try {
        if (lease === undefined || lease.signal.aborted) {
          const next = await client.lease({ ttlMs, signal });
          if (lease !== undefined) lostLeases.push(lease);
          lease = next;
        }
        if ((await client.get(key, { signal }))?.leaseId !== lease.id) {
          await client.put(key, value, { lease, signal });
          log(`registered ${key}`);
        } else if (problems.size > 0) {
          log(`${key} is still registered`);
        }
        lostLeases.length = 0; // they have no key now, and will expire
        problems.clear();
      } catch (error) {
        if (signal.aborted || error instanceof ClientClosedError) return;
        if (!canRetry(error)) throw error;
        if (!problems.has(error.code)) log(`cannot confirm ${key}, retrying: ${error.message}`);
        problems.add(error.code);
      }
      await sleep(1_000, signal);
    }
  } finally {
    await Promise.all([lease, ...lostLeases].map((each) => each?.revoke()));
  }
}

/** Yields the values of all registered processes once they have loaded, and again after each change. */
export async function* discover(client: Client, prefix: string, signal?: AbortSignal) {
  const values = new Map<string, string>();
  using watcher = client.watch({ prefix }, { initial: true, signal });
  for await (const { events } of watcher.batches()) {
    for (const { kind, keyText, text } of events) {
      if (kind === "set") values.set(keyText, text);
      else values.delete(keyText);
    }
    yield [...values.values()];
  }
}

/** An outage, a session evicted during one, a full disk or store, or a lease that has just expired. */
function canRetry(error: unknown): error is ClientError {
  if (!(error instanceof ClientError)) return false;
  const isOutage = error.fault === "cluster" || error.fault === "machine" || error.code === "sessionLost";
  return isOutage || error.code === "quotaExceeded" || error.reason === "noSuchLease";
}

function sleepUnlessAborted(ms: number, signal: AbortSignal) {
  return new Promise<void>((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", end);
  });
}

if (import.meta.main) {
  await using client = await connect(Deno.args);
  const stop = new AbortController();
  const { signal } = stop;
  Deno.addSignalListener("SIGINT", () => stop.abort());
  const key = `services/api/${crypto.randomUUID()}`;
  const follow = async () => {
    for await (const instances of discover(client, "services/api/", signal)) console.log(instances);
  };
  await Promise.all([register(client, { key, value: `pid ${Deno.pid}`, signal }), follow()]);
}
