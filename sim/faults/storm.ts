/**
 * A storm is a run in which a few fault families occur far more often than `settings.ts` allows.
 *
 * Some bugs need three or four related faults within a second or two. At normal rates, campaigns of 20,000
 * seeds missed them.
 *
 * @module
 */
import { Random } from "../platform/mod.ts";
import { type FaultRates, NO_FAULTS, type SettingsOverride } from "../settings.ts";

type Family = readonly (keyof FaultRates)[];

const MEMBERS: Family = ["addMember", "removeMember", "moveMember", "transfer"];
/** Groups of faults that exercise the same code. */
const FAMILIES: readonly Family[] = [
  MEMBERS,
  ["restore", "otherDirectory", "moveCluster", "flagLeft", "wipe", "bitFlip"],
  ["kill", "stop", "powerCut", "cutInOperation"],
  ["diskStall", "diskError", "syncErrors", "diskFull", "wrongOwner", "slowApply"],
  ["partition", "oneWay", "clog", "pause"],
  ["clockStep", "clockDrift", "newState", "transfer"],
  ["impostor", "wrongDirectory", "inquiry"],
];
const RATES_PER_MINUTE = [10, 30, 100, 200];

/** Generates the settings overrides for the storm of `seed`. */
export function generateStorm(seed: number): SettingsOverride {
  const random = new Random(seed, "storm");
  const families = random.shuffled(FAMILIES).slice(0, 1 + random.below(3));
  if (random.chance(0.4)) families.push(MEMBERS);
  const rates: Partial<Record<keyof FaultRates, number>> = {};
  for (const name of families.flat()) if (random.chance(0.7)) rates[name] = random.pick(RATES_PER_MINUTE);
  // Without background faults the cluster makes more progress between faults and reaches different states.
  const faults = random.chance(0.5) ? { ...NO_FAULTS, ...rates } : rates;
  return {
    faults,
    ...(rates.addMember === undefined ? {} : { spares: 2 }),
    ...(random.chance(0.5) ? { network: { loss: 0, meanDelayMs: 1 } } : {}),
    safetyMs: random.between(10_000, 30_000),
  };
}
