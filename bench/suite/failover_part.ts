/**
 * Time from killing the leader to the next acknowledged write.
 *
 * @module
 */
import { measureFailovers } from "../failover.ts";
import { computePercentiles } from "../transfer.ts";
import type { Context, Measurement } from "./measurements.ts";

export async function measureFailover({ kills, log }: Context): Promise<Measurement[]> {
  log(`${kills} kills`);
  const { medianMs, p99Ms, maxMs } = computePercentiles(await measureFailovers(kills));
  return [
    {
      name: `leader killed (${kills} times) to the next write: median`,
      value: medianMs,
      unit: "ms",
      goal: { atMost: 250 },
    },
    {
      name: `leader killed (${kills} times) to the next write: p99`,
      value: p99Ms,
      unit: "ms",
      goal: { atMost: 500 },
    },
    { name: `leader killed (${kills} times) to the next write: max`, value: maxMs, unit: "ms" },
  ];
}
