/**
 * Restart times from the log and from a snapshot, and write latency during a snapshot.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import { measureRecovery } from "../recovery.ts";
import type { Context, Goal, Measurement } from "./measurements.ts";

const RUNS = 3;
const LIMIT_MS = 180_000;
const PARTS = ["a", "b", "d"];
const BEFORE = "puts before a snapshot: p99";
const DURING = "puts during a snapshot on all nodes: p99";
const GOALS: Readonly<Record<string, Goal>> = {
  "restart of a follower from the log: first ping": { atMost: 3_000 },
  "restart of a follower from the log: all applied": { atMost: 5_000 },
  "restart of a follower from the snapshot: first ping": { atMost: 800 },
};

export async function measureRestarts({ entries, log }: Context): Promise<Measurement[]> {
  const measured = await measureRecovery(
    { parts: new Set(PARTS), entries, runs: RUNS, limitMs: LIMIT_MS, isInOrder: false },
    log,
  );
  const values = Map.groupBy(measured, ({ what }) => what);
  const measurements = [...values].flatMap(([name, runs]): Measurement[] => {
    const [first] = runs;
    if (first === undefined) return [];
    const goal = GOALS[name];
    const value = lowerMedian(runs.map((run) => run.value));
    return [{ name, value, unit: first.unit === "writes" ? "count" : first.unit, ...(goal && { goal }) }];
  });
  const of = (name: string) => measurements.find((measurement) => measurement.name === name)?.value ?? NaN;
  const moved = of(DURING) - of(BEFORE);
  return [...measurements, {
    name: "put p99 increase during a snapshot",
    value: moved,
    unit: "ms",
    goal: { atMost: 10 },
  }];
}
