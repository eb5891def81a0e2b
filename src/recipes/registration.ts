/**
 * The loop behind `register()`. A key on a lease disappears when its process crashes, as it should. But a
 * lease is also lost for good in a long outage, a partition or a freeze. So the loop checks once a second
 * that the key is on a live lease, and otherwise puts it on a new one.
 *
 * @module
 */
import { printable } from "../../packraft/printable.ts";
import { type Client, ClientClosedError, ClientError, type Lease } from "../client/public.ts";
import type { Clock } from "./clock.ts";
import { checkOptionNames } from "./options.ts";

const CHECK_INTERVAL_MS = 1_000;

/** The options of `register()`. */
export interface Registration {
  /** Unique to this process, such as `services/api/${crypto.randomUUID()}`. */
  key: string;
  /** The key's value: what other processes need to know about this one, such as its address. */
  value: string;
  /** Abort it to deregister. Without it, the key stays until its lease expires after the client is closed. */
  signal?: AbortSignal;
  /** How long the key outlives a crashed process. Default: 10 seconds. */
  ttlMs?: number;
  /** Receives a line when the key is written, and when it cannot be checked. Default: `console.error`. */
  log?: (line: string) => void;
}

export async function keepRegistered(
  client: Client,
  registration: Registration,
  clock: Pick<Clock, "sleep">,
): Promise<void> {
  checkOptionNames("register", registration, ["key", "value", "signal", "ttlMs", "log"]);
  const { key, value, signal, ttlMs, log = console.error } = registration;
  const report = (line: string) => log(printable(line));
  let lease: Lease | undefined;
  // Leases that were lost but may still have the key attached. They are not revoked right away, because that
  // would delete the key until it is put on the new lease.
  const lostLeases: Lease[] = [];
  // The error codes logged during the current outage. Remembering only the last code would not prevent
  // repeats, because different errors can alternate.
  const problems = new Set<string>();
  try {
    while (!signal?.aborted) {
      try {
        if (lease === undefined || lease.signal.aborted) {
          const next = await client.lease({ ttlMs, signal });
          if (lease !== undefined) lostLeases.push(lease);
          lease = next;
        }
        if ((await client.get(key, { signal }))?.leaseId !== lease.id) {
          await client.put(key, value, { lease, signal });
          report(`registered ${key}`);
        } else if (problems.size > 0) {
          report(`${key} is still registered`);
        }
        lostLeases.length = 0; // the key is on the new lease, so the old ones can just expire
        problems.clear();
      } catch (error) {
        if (signal?.aborted || error instanceof ClientClosedError) return;
        if (!canRetry(error)) throw error;
        if (!problems.has(error.code)) report(`cannot confirm ${key}, retrying: ${error.message}`);
        problems.add(error.code);
      }
      await clock.sleep(CHECK_INTERVAL_MS, signal);
    }
  } finally {
    await Promise.all([lease, ...lostLeases].map((each) => each?.revoke()));
  }
}

/**
 * Whether registering can succeed later despite this error: an outage, a session evicted during an outage, a
 * full disk or store, or a lease that has just expired.
 */
function canRetry(error: unknown): error is ClientError {
  if (!(error instanceof ClientError)) return false;
  const isOutage = error.fault === "cluster" || error.fault === "machine" || error.code === "sessionLost";
  return isOutage || error.code === "quotaExceeded" || error.reason === "noSuchLease";
}
