/**
 * Bugs in how old a node says that its state may be, to reads that ask nobody.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

export const AGE_MUTANTS: readonly Mutant[] = [
  {
    name: "ages-from-handling",
    summary: "a state is called current when the leader's message is handled, however long that waited",
    origin: "drafty before cluster identities: a follower stopped for 2 s said 0 to 158 ms",
    rules: { currentSince: (_askedMs, nowMs) => nowMs },
    settings: { ...BUSY_CLIENTS, faults: { pause: 15 } },
  },
  {
    name: "ages-unconfirmed",
    summary: "a leader that was deposed and does not know it tells others, and itself, that they are current",
    origin: "etcd #20418; the paused leader",
    rules: { mayTellAge: () => true },
    settings: { ...BUSY_CLIENTS, faults: { pause: 15, partition: 40 } },
  },
  {
    name: "leader-calls-itself-current",
    summary: "whoever takes itself for the leader says that nothing is newer than what it has",
    origin: "drafty before cluster identities",
    hooks: () => ({
      answer: (request, replica) => {
        if (request.type !== "GetRequest" || request.mode !== "stale") return undefined;
        if (replica.view().role !== "leader") return undefined;
        const value = replica.store.get(request.key);
        const age = { appliedIndex: replica.store.lastApplied, isAgeKnown: true, ageMs: 0 };
        return { type: "GetResponse", found: value !== undefined, value: value ?? new Uint8Array(), ...age };
      },
    }),
    settings: { ...BUSY_CLIENTS, faults: { pause: 15, partition: 40 } },
  },
  {
    name: "ages-by-a-clock-that-stops",
    summary: "ages go by the clock of elections, which may run slow, be set back, or sleep with the machine",
    origin: "CLOCK_MONOTONIC, which does not count suspended time",
    hasOneClock: true,
    settings: { ...BUSY_CLIENTS, faults: { clockDrift: 30, clockStep: 20, partition: 20 } },
  },
  {
    name: "answers-to-an-earlier-life",
    summary:
      "a node that has started again takes the answer to a question of its earlier life for one to its own",
    origin: "clocks that count from the start of the process",
    clocksBeginAlike: true,
    settings: { ...BUSY_CLIENTS, faults: { kill: 30 }, network: { straggle: 0.3, straggleUpToMs: 3_000 } },
  },
];
