/**
 * Stands between a node and the log of the program that embeds it. A node logs from its timers and sockets, and an error
 * would end the whole process from there.
 *
 * @module
 */
import type { Log } from "../observability/console/mod.ts";

/** The same log, but it neither throws nor leaves a rejection unhandled. */
export function harmlessLog(log: Log): Log {
  return (line, details) => {
    try {
      const result: unknown = log(line, details);
      if (result instanceof Promise) result.catch(() => {});
    } catch {
      // There is nowhere left to tell it.
    }
  };
}
