/**
 * Lock soak test: sixteen processes contend for one lock while nodes and lock holders are killed and paused,
 * and holders are released by force.
 *
 * ```sh
 * deno task stress locks --minutes 10 [--seed S] [--nodes 1|3|5|7]
 * ```
 *
 * Exit codes: 0 success, 1 violation, 2 usage error.
 *
 * @module
 */
import { type Cell, table } from "../../../src/cli/terminal/table.ts";
import { type ChaosSettings, exitOnSignals, parseSettings } from "./settings.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { type LockContentionResult, runLockContention } from "./lock_contention.ts";

const DEFAULT_MINUTES = 10;

async function main({ minutes, seed, nodeCount }: ChaosSettings): Promise<number> {
  console.log(`lock contention: ${nodeCount} nodes, ${minutes} min, seed ${seed}`);
  const startMs = performance.now();
  await using cluster = await NodeCluster.start({ nodeCount });
  const result = await runLockContention({
    cluster,
    seed,
    durationMs: minutes * 60_000,
    onProgress: (soFar) => console.log(progressLine(soFar, performance.now() - startMs)),
  });
  console.log(formatSummary(result));
  if (result.violations.length === 0) return 0;
  console.error(`VIOLATION with seed ${seed}:\n${result.violations.join("\n")}\n${cluster.lastLines()}`);
  return 1;
}

function progressLine(
  { grants, rejectedTokens, longestGapMs, faults }: LockContentionResult,
  ms: number,
): string {
  const faultCount = [...faults.values()].reduce((sum, count) => sum + count, 0);
  return `${(ms / 1_000).toFixed(0)} s: ${grants} grants, ${faultCount} faults, ` +
    `${rejectedTokens} tokens rejected, longest gap ${seconds(longestGapMs)}`;
}

function formatSummary(
  { grants, rejectedTokens, appliedWrites, rejectedWrites, longestGapMs, faults, violations }:
    LockContentionResult,
): string {
  const rows: Cell[][] = [];
  rows.push(["grants", grants], ["stale fencing tokens rejected", rejectedTokens]);
  rows.push(["fenced writes applied", appliedWrites], ["fenced writes rejected", rejectedWrites]);
  rows.push(["longest gap between grants", seconds(longestGapMs)]);
  for (const [name, count] of [...faults].sort(([a], [b]) => a < b ? -1 : 1)) {
    rows.push([`fault: ${name}`, count]);
  }
  rows.push(["violations", violations.length]);
  return table(["result", "value"], rows).trimEnd();
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

if (import.meta.main) {
  exitOnSignals();
  const settings = parseSettings(Deno.args, DEFAULT_MINUTES);
  if (settings === undefined) {
    console.error("usage: deno task stress locks [--minutes MINUTES] [--seed SEED] [--nodes 1|3|5|7]");
  }
  Deno.exit(settings === undefined ? 2 : await main(settings));
}
