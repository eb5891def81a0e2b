/**
 * Bugs in a node that is told to end.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";

export const STOP_MUTANTS: readonly Mutant[] = [
  {
    name: "stops-without-a-successor",
    summary: "a leader that is told to stop tells nobody to lead, and all wait for an election timeout",
    origin: "thesis, 3.10",
    hooks: () => ({ send: (message) => message.type === "TimeoutNowRequest" ? undefined : message }),
    scenario: "leader-stops",
  },
  {
    name: "stop-means-not-done",
    summary: "a node that gives up its waiting writes says of all that they were not done",
    origin: "one answer for all that wait, whether they are in the log or not",
    hooks: () => ({
      respond: ([first]) => first?.type === "ErrorResponse" ? [{ ...first, outcome: "notDone" }] : undefined,
    }),
    scenario: "stop-with-a-write",
  },
];
