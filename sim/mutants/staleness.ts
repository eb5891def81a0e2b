/**
 * Bugs in the staleness bound that stale reads report.
 *
 * @module
 */
import { NO_METADATA } from "../../packraft/mod.ts";
import type { Mutant } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

export const STALENESS_MUTANTS: readonly Mutant[] = [
  {
    name: "staleness-ignores-delay",
    summary: "staleness is measured from when the leader's message is handled, ignoring its delay",
    origin: "drafty before cluster identities: a follower paused for 2 s reported 0 to 158 ms",
    rules: { currentSince: (_requestedMs, nowMs) => nowMs },
    settings: { ...BUSY_CLIENTS, faults: { pause: 15 } },
  },
  {
    name: "staleness-unconfirmed",
    summary: "a deposed leader keeps reporting itself and its followers as current",
    origin: "etcd #20418; the paused leader",
    rules: { mayConfirmFreshness: () => true },
    settings: { ...BUSY_CLIENTS, faults: { pause: 15, partition: 40 } },
  },
  {
    name: "leader-calls-itself-current",
    summary: "any node acting as leader reports zero staleness",
    origin: "drafty before cluster identities",
    hooks: () => ({
      serveLocally: (request, replica) => {
        if (request.type !== "GetRequest" || request.mode !== "stale") return undefined;
        if (replica.view().role !== "leader") return undefined;
        const value = replica.store.get(request.key);
        const age = { appliedIndex: replica.store.lastApplied, isAgeKnown: true, ageMs: 0 };
        return {
          type: "GetResponse",
          ...NO_METADATA,
          found: value !== undefined,
          value: value ?? new Uint8Array(),
          ...age,
        };
      },
    }),
    settings: { ...BUSY_CLIENTS, faults: { pause: 15, partition: 40 } },
  },
  {
    name: "staleness-uses-election-clock",
    summary: "staleness uses the election clock, which can run slow, jump back or stop during suspend",
    origin: "CLOCK_MONOTONIC, which does not count suspended time",
    hasOneClock: true,
    settings: { ...BUSY_CLIENTS, faults: { clockDrift: 30, clockStep: 20, partition: 20 } },
  },
  {
    name: "clock-origin-reused",
    summary: "a restarted node accepts a response meant for its previous process",
    origin: "clocks that count from the start of the process",
    reusesClockOrigin: true,
    settings: { ...BUSY_CLIENTS, faults: { kill: 30 }, network: { straggle: 0.3, straggleUpToMs: 3_000 } },
  },
];
