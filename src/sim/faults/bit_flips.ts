/**
 * Damage to the files of a simulated node: one bit is flipped.
 *
 * @module
 */
import type { SimDisk } from "../../platform/virtual/disk.ts";
import type { Random } from "../../platform/virtual/random.ts";
import { DATA_PATH } from "../host.ts";

/** Where a bit is flipped in the newest segment of the log, or in the snapshot. */
export interface FlipTarget {
  readonly kind: "log" | "snapshot";
  readonly offsetOf: (durableBytes: number) => number;
}

/** Flips a durable bit: at the target, or anywhere. Returns false if there is none. */
export function flipBit(disk: SimDisk, random: Random, target?: FlipTarget): boolean {
  const paths = disk.paths().filter((name) => name.startsWith(`${DATA_PATH}/`) && name.endsWith(".pack"));
  if (target === undefined) return paths.length > 0 && disk.flipRandomBit(random.pick(paths)) !== undefined;
  const path = paths.findLast((name) => name.startsWith(`${DATA_PATH}/${target.kind}-`));
  if (path === undefined) throw new RangeError(`there is no ${target.kind} to damage`);
  disk.flipBit(path, target.offsetOf(disk.durableBytes(path)?.length ?? 0));
  return true;
}
