/**
 * Rate-limits repeated log messages, so that remote input cannot flood the log.
 *
 * @module
 */
import type { Log, LogDetails } from "./log.ts";

/**
 * How many kinds of message are throttled separately. Kinds can contain node ids, which senders control, so
 * their number must be bounded.
 */
const MAX_KINDS = 256;
/**
 * The kind that all new kinds of message share while the table is full of recently logged ones. Evicting
 * those would defeat the throttling.
 */
const OVERFLOW_KIND = "others";

/**
 * Logs at most one message per kind and interval, along with the number suppressed since the previous one.
 */
export class ThrottledLog {
  readonly #log: Log;
  readonly #intervalMs: number;
  readonly #now: () => number;
  readonly #seen = new Map<string, { lastLoggedMs: number; suppressed: number }>();

  constructor(log: Log, now: () => number, intervalMs = 10_000) {
    this.#log = log;
    this.#now = now;
    this.#intervalMs = intervalMs;
  }

  warn(
    kind: string,
    line: string,
    details: LogDetails = { level: "warn", fields: { warning: kind } },
  ): void {
    this.tryAcquire(kind)?.(line, details);
  }

  /**
   * Counts an occurrence and returns a log function, or undefined if suppressed, so that callers can skip
   * formatting.
   */
  tryAcquire(requestedKind: string): Log | undefined {
    const nowMs = this.#now();
    const kind = this.#seen.has(requestedKind) || this.#hasCapacity(nowMs) ? requestedKind : OVERFLOW_KIND;
    const seen = this.#seen.get(kind);
    if (seen !== undefined && nowMs - seen.lastLoggedMs < this.#intervalMs) {
      seen.suppressed++;
      return undefined;
    }
    const suppressed = seen?.suppressed ?? 0;
    this.#seen.delete(kind);
    this.#seen.set(kind, { lastLoggedMs: nowMs, suppressed: 0 });
    for (const oldest of this.#seen.keys()) {
      if (this.#seen.size <= MAX_KINDS) break;
      this.#seen.delete(oldest);
    }
    return (line, details) =>
      this.#log(suppressed > 0 ? `${line} (${suppressed} similar suppressed)` : line, details);
  }

  #hasCapacity(nowMs: number): boolean {
    if (this.#seen.size < MAX_KINDS) return true;
    const [oldest] = this.#seen.values();
    return nowMs - (oldest?.lastLoggedMs ?? 0) >= this.#intervalMs;
  }
}
