/**
 * Says what holds tenants back, for `drafty queue` and `drafty explain`.
 *
 * @module
 */
import { ClientError, findQueues, type StoreCalls, type TenantStats } from "../../../calls/mod.ts";
import { formatCount } from "../../../text/mod.ts";
import { printable } from "../../formats/render.ts";

const MAX_NAMED_QUEUES = 5;
const MAX_NAMED_TENANTS = 5;

/** A time in RFC 3339 form, to the second. */
export function formatTime(time: Date): string {
  return time.toISOString().replace(/\.\d+/, "");
}

/** " until TIME" for a timed pause, and otherwise "". */
export function formatPauseEnd({ pausedUntil }: Pick<TenantStats, "pausedUntil">): string {
  return pausedUntil === undefined ? "" : ` until ${formatTime(pausedUntil)}`;
}

/** Such as "paused, full", or "" if nothing holds the tenant back. */
export function formatHolds(tenant: TenantStats): string {
  return [
    tenant.isPaused && `paused${formatPauseEnd(tenant)}`,
    tenant.isAtLimit && tenant.ready > 0 && "throttled",
    tenant.isFull && "full",
    tenant.blockedGroups > 0 && formatCount(tenant.blockedGroups, "blocked group"),
  ].filter(Boolean).join(", ");
}

/**
 * Names the largest held tenants, in a sentence for each of the first few queues that have any. It returns
 * what it has if the token cannot read all queues, or after `timeoutMs`.
 */
export async function nameHeldTenants(calls: StoreCalls, timeoutMs: number): Promise<string[]> {
  const options = { signal: AbortSignal.timeout(timeoutMs) };
  const sentences = [];
  try {
    for await (const queue of findQueues(calls, undefined, undefined, options)) {
      const held = await queue.tenants("held", MAX_NAMED_TENANTS + 1, options);
      if (held.length === 0) continue;
      const names = held.slice(0, MAX_NAMED_TENANTS).map((each) => `${each.name} (${formatHolds(each)})`);
      if (held.length > names.length) names.push("and more");
      const { name, database } = queue.keys;
      sentences.push(
        printable(`Tenants of queue ${name}${database && ` (--db ${database})`}: ${names.join(", ")}.`),
      );
      if (sentences.length === MAX_NAMED_QUEUES) break;
    }
  } catch (error) {
    if (!(error instanceof ClientError) && !options.signal.aborted) throw error;
  }
  return sentences;
}
