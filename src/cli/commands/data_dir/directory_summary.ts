/**
 * Summarises a data directory in the lines that people need for a decision.
 *
 * @module
 */
import type { Survivor } from "../../../replica/mod.ts";
import { describeDamage, type Inspection } from "../../../storage/mod.ts";
import { counted, duration } from "../../../diagnostics/explain/phrases.ts";
import { sizeOf } from "../../formats/render.ts";

/** The owner of the directory, its content, its age and its damage. */
export function summaryOf({ inspection, clusterId, node, store }: Survivor, nowMs: number): string {
  const { path, writtenMs, copied, damage: [damage] } = inspection;
  const { itemCount, name } = store.machine;
  const what = itemCount === undefined
    ? `the state machine "${name}"`
    : `${counted(itemCount, "pair")}, ${sizeOf(store.approximateBytes)}`;
  const uid = inspection.clusterUid;
  const lines = [
    `${path}: node ${node} of cluster "${clusterId}"${uid === "" ? "" : ` (uid ${uid})`}`,
    `  ${what}`,
    `  ${extentOf(inspection)}`,
  ];
  if (writtenMs > 0) {
    const age = duration(Math.max(0, nowMs - writtenMs));
    lines.push(`  written last ${age} ago, at ${new Date(writtenMs).toISOString()}`);
  }
  if (copied !== undefined) lines.push(`  copied or put back: ${copied}`);
  if (damage !== undefined) lines.push(`  damaged: ${describeDamage(damage)}`);
  return lines.map((line) => line + "\n").join("");
}

/** How far a log goes. Of two logs, the one whose last entry has the higher term is ahead, however short it is. */
export function extentOf({ lastIndex, lastTerm, commitIndex }: Inspection): string {
  const committed = commitIndex === 0 ? "none of them" : `up to ${commitIndex}`;
  return `entries up to ${lastIndex} of term ${lastTerm}, ${committed} known to be committed`;
}
