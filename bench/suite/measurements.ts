/**
 * Types and helpers for the measurements that each part of the suite reports.
 *
 * @module
 */
import {
  type HostLimits,
  type LoadResult,
  minWriteLatencyMs,
} from "../../src/cli/commands/bench/load/mod.ts";

export type Unit = "/s" | "ms" | "µs" | "MB" | "×" | "count";

export interface Measurement {
  /** Identifies the measurement across rounds. */
  readonly name: string;
  readonly value: number;
  readonly unit: Unit;
  readonly goal?: Goal;
}

export interface Goal {
  readonly atLeast?: number;
  readonly atMost?: number;
}

export interface Context {
  /** Duration of each load. */
  readonly seconds: number;
  /** Zero-based. */
  readonly round: number;
  /** Data set size for the keys, memory and recovery parts. */
  readonly entries: number;
  /** Data set size for range reads. */
  readonly keys: number;
  /** Number of failovers to measure. */
  readonly kills: number;
  readonly seeds: number;
  /** Reports progress. */
  log(text: string): void;
}

export interface Part {
  readonly name: string;
  readonly description: string;
  /** Set for parts that take their own repeated samples. */
  readonly firstRoundOnly?: boolean;
  /** Resolves to the reason to skip this part, if any. */
  readonly problem?: () => Promise<string | undefined>;
  readonly run: (context: Context) => Promise<Measurement[]>;
}

/** With `limits`, also reports p50 relative to the host's minimum write latency. */
export function summarizeLoad(prefix: string, load: LoadResult, limits?: HostLimits): Measurement[] {
  const p50Ms = load.latencies.percentileMs(0.5);
  const measurements: Measurement[] = [
    { name: `${prefix}: throughput`, value: load.perSecond, unit: "/s" },
    { name: `${prefix}: p50`, value: p50Ms, unit: "ms" },
    { name: `${prefix}: p99`, value: load.latencies.percentileMs(0.99), unit: "ms" },
    { name: `${prefix}: max`, value: load.latencies.maxMs, unit: "ms" },
    { name: `${prefix}: errors`, value: load.errors, unit: "count", goal: { atMost: 0 } },
  ];
  if (limits !== undefined) {
    measurements.push({
      name: `${prefix}: p50 / limit`,
      value: p50Ms / minWriteLatencyMs(limits),
      unit: "×",
    });
  }
  return measurements;
}

export function summarizeLimits(limits: HostLimits): Measurement[] {
  return [
    { name: "append and fdatasync", value: limits.fsyncMs, unit: "ms" },
    { name: "loopback round trip", value: limits.roundTripMs, unit: "ms" },
  ];
}

/** Returns undefined if there is no goal. */
export function isMet(value: number, goal: Goal | undefined): boolean | undefined {
  if (goal === undefined) return undefined;
  return value >= (goal.atLeast ?? -Infinity) && value <= (goal.atMost ?? Infinity);
}

/** For example, "put, 16 in flight". */
export function loadName(work: string, inflight: number): string {
  return `${work}, ${inflight.toLocaleString("en-US")} in flight`;
}
