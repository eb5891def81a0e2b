/**
 * A storm: a run in which a few families of faults strike many times as often as `settings.ts` ever draws.
 *
 * Some bugs need three or four faults of one family within a second or two. At the usual rates, campaigns of 20,000 seeds
 * did not meet them.
 *
 * @module
 */
import { Random } from "../../platform/virtual/mod.ts";
import { type FaultRates, NO_FAULTS, type SettingsOverride } from "../settings.ts";

type Family = readonly (keyof FaultRates)[];

const MEMBERS: Family = ["addMember", "removeMember", "moveMember", "transfer"];
/** Faults that meet in the same code. */
const FAMILIES: readonly Family[] = [
  MEMBERS,
  ["putBack", "otherDirectory", "moveCluster", "flagLeft", "wipe", "bitFlip"],
  ["kill", "stop", "powerCut", "cutInOperation"],
  ["diskStall", "diskError", "diskFull", "slowApply"],
  ["partition", "oneWay", "clog", "pause"],
  ["clockStep", "clockDrift", "newState", "transfer"],
  ["impostor", "wrongDirectory", "inquiry"],
];
const RATES_PER_MINUTE = [10, 30, 100, 200];

/** What the storm of `seed` changes of that seed's settings. */
export function stormOf(seed: number): SettingsOverride {
  const random = new Random(seed, "storm");
  const families = random.shuffled(FAMILIES).slice(0, 1 + random.below(3));
  if (random.chance(0.4)) families.push(MEMBERS);
  const rates: Partial<Record<keyof FaultRates, number>> = {};
  for (const name of families.flat()) if (random.chance(0.7)) rates[name] = random.pick(RATES_PER_MINUTE);
  // A cluster that suffers nothing else gets more done between two strikes, and so reaches other states.
  const faults = random.chance(0.5) ? { ...NO_FAULTS, ...rates } : rates;
  return {
    faults,
    ...(rates.addMember === undefined ? {} : { spares: 2 }),
    ...(random.chance(0.5) ? { network: { loss: 0, meanDelayMs: 1 } } : {}),
    safetyMs: random.between(10_000, 30_000),
  };
}
