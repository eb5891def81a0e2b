/**
 * Sixteen processes fight for one lock for as long as wanted, while nodes and whoever holds it are killed and stopped.
 *
 *     deno task chaos:locks --minutes 10 [--seed S] [--nodes 1|3|5|7]
 *
 * Exit codes: 0 no violation, 1 a violation, 2 usage.
 *
 * @module
 */
import Table from "cli-table3";
import { type ChaosSettings, endWithSignals, settingsOf } from "./settings.ts";
import { TestCluster } from "./cluster.ts";
import { fightForLock, type LockFightResult } from "./lock_contention.ts";

async function main({ minutes, seed, nodeCount }: ChaosSettings): Promise<number> {
  console.log(`a fight for a lock: ${nodeCount} nodes, ${minutes} min, seed ${seed}`);
  const startMs = performance.now();
  await using cluster = await TestCluster.start({ nodeCount });
  const result = await fightForLock({
    cluster,
    seed,
    durationMs: minutes * 60_000,
    onProgress: (soFar) => console.log(progressLine(soFar, performance.now() - startMs)),
  });
  console.log(summaryOf(result));
  if (result.violations.length === 0) return 0;
  console.error(`VIOLATION with seed ${seed}:\n${result.violations.join("\n")}\n${cluster.lastLines()}`);
  return 1;
}

function progressLine({ grants, refusedTokens, longestGapMs, faults }: LockFightResult, ms: number): string {
  const faultCount = [...faults.values()].reduce((sum, count) => sum + count, 0);
  return `${(ms / 1_000).toFixed(0)} s: ${grants} grants, ${faultCount} faults, ` +
    `${refusedTokens} tokens refused, longest gap ${seconds(longestGapMs)}`;
}

function summaryOf({ grants, refusedTokens, longestGapMs, faults, violations }: LockFightResult): string {
  const table = new Table({ style: { head: [], border: [] }, colAligns: ["left", "right"] });
  table.push(["grants", grants], ["tokens refused, for a greater one had come", refusedTokens]);
  table.push(["longest time from one grant to the next", seconds(longestGapMs)]);
  for (const [name, count] of [...faults].sort(([a], [b]) => a < b ? -1 : 1)) {
    table.push([`fault: ${name}`, count]);
  }
  table.push(["violations", violations.length]);
  return table.toString();
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

if (import.meta.main) {
  endWithSignals();
  const settings = settingsOf(Deno.args);
  if (settings === undefined) {
    console.error("usage: locks.ts --minutes MINUTES [--seed SEED] [--nodes 1|3|5|7]");
  }
  Deno.exit(settings === undefined ? 2 : await main(settings));
}
