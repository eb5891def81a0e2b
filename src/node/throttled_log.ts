/**
 * The log of a node, and how often it repeats a message.
 *
 * @module
 */
import type { Log, LogDetails } from "../observability/console/mod.ts";

/** The limit for remembered kinds: kinds contain node ids, and anyone may claim to be any node. */
const MAX_KINDS = 256;
/** Further kinds count as this one while all others are fresh. Else each would push one out, and be logged as new. */
const OTHER_KINDS = "others";

/**
 * Logs the first trouble of each kind at once. It counts the others, and logs one summary for each interval: a flood
 * from outside must not flood the log.
 */
export class TroubleLog {
  readonly #log: Log;
  readonly #intervalMs: number;
  readonly #now: () => number;
  readonly #seen = new Map<string, { saidMs: number; unsaid: number }>();

  constructor(log: Log, now: () => number, intervalMs = 10_000) {
    this.#log = log;
    this.#now = now;
    this.#intervalMs = intervalMs;
  }

  /** Logs `line`, or counts it. Troubles of the same `kind` count together. */
  say(kind: string, line: string, details: LogDetails = { level: "warn", fields: { trouble: kind } }): void {
    this.logFor(kind)?.(line, details);
  }

  /** Counts a trouble. Returns where to log it, if it is to be logged: in a flood nobody has to make the lines. */
  logFor(ownKind: string): Log | undefined {
    const nowMs = this.#now();
    const kind = this.#seen.has(ownKind) || this.#hasRoom(nowMs) ? ownKind : OTHER_KINDS;
    const seen = this.#seen.get(kind);
    if (seen !== undefined && nowMs - seen.saidMs < this.#intervalMs) {
      seen.unsaid++;
      return undefined;
    }
    const unsaid = seen?.unsaid ?? 0;
    this.#seen.delete(kind);
    this.#seen.set(kind, { saidMs: nowMs, unsaid: 0 });
    for (const oldest of this.#seen.keys()) {
      if (this.#seen.size <= MAX_KINDS) break;
      this.#seen.delete(oldest);
    }
    return (line, details) =>
      this.#log(unsaid > 0 ? `${line} (and ${unsaid} more like it before)` : line, details);
  }

  #hasRoom(nowMs: number): boolean {
    if (this.#seen.size < MAX_KINDS) return true;
    const [oldest] = this.#seen.values();
    return nowMs - (oldest?.saidMs ?? 0) >= this.#intervalMs;
  }
}
