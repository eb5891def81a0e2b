/**
 * Bugs in graceful shutdown.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";

export const SHUTDOWN_MUTANTS: readonly Mutant[] = [
  {
    name: "stops-without-transfer",
    summary:
      "a leader shuts down without transferring leadership, so the cluster waits for an election timeout",
    origin: "thesis, 3.10",
    hooks: () => ({ send: (message) => message.type === "TimeoutNowRequest" ? undefined : message }),
    scenario: "leader-stops",
  },
  {
    name: "stop-means-not-applied",
    summary: "a stopping node reports all pending writes as not applied",
    origin: "one error for all pending writes, whether or not they are in the log",
    hooks: () => ({
      respond: ([first]) => first?.type === "ErrorResponse" ? [{ ...first, outcome: "notDone" }] : undefined,
    }),
    scenario: "stop-with-a-write",
  },
];
