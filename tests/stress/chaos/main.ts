/**
 * Chaos soak test: runs rounds of client load and faults against real processes and checks each round's
 * history. Every few rounds it stops the cluster, compares the logs on disk and starts a new cluster.
 *
 * ```sh
 * deno task stress chaos --minutes 30 [--seed S] [--nodes 1|3|5|7]
 * ```
 *
 * Exit codes: 0 success, 1 violation (the seed and history are saved to a file), 2 usage error.
 *
 * @module
 */
import { type Cell, table } from "../../../src/cli/terminal/table.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { type RoundResult, runRound } from "./round.ts";
import { stopAndVerify } from "../../support/processes/agreement.ts";
import { type ChaosSettings, exitOnSignals, parseSettings } from "./settings.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { straceProblem } from "../../support/processes/strace.ts";

const DEFAULT_MINUTES = 30;
const ROUND_MS = 25_000;
/** A few minutes: long enough for the logs to grow, short enough to compare them quickly. */
const ROUNDS_PER_CLUSTER = 8;
const USAGE = "usage: deno task stress chaos [--minutes MINUTES] [--seed SEED] [--nodes 1|3|5|7]";

class Totals {
  rounds = 0;
  clusters = 0;
  acknowledged = 0;
  violations = 0;
  stalenessChecks = 0;
  readonly operations = { ok: 0, unknown: 0, failed: 0 };
  readonly faults = new Map<string, number>();

  add({ operations, stalenessChecks, faults }: RoundResult): void {
    this.rounds++;
    this.stalenessChecks += stalenessChecks;
    this.operations.ok += operations.ok;
    this.operations.unknown += operations.unknown;
    this.operations.failed += operations.failed;
    for (const [name, count] of faults) this.faults.set(name, (this.faults.get(name) ?? 0) + count);
  }

  toString(): string {
    const rows: Cell[][] = [];
    const { ok, unknown, failed } = this.operations;
    rows.push(["rounds", this.rounds], ["clusters", this.clusters]);
    rows.push(["operations ok", ok], ["operations with unknown outcome", unknown]);
    rows.push(["operations failed without effect", failed]);
    rows.push(["staleness bounds checked", this.stalenessChecks]);
    rows.push(["acknowledged writes found in every log", this.acknowledged]);
    for (const [name, count] of [...this.faults].sort(([a], [b]) => a < b ? -1 : 1)) {
      rows.push([`fault: ${name}`, count]);
    }
    rows.push(["violations", this.violations]);
    return table(["result", "value"], rows).trimEnd();
  }
}

async function main(): Promise<number> {
  const settings = parseSettings(Deno.args, DEFAULT_MINUTES);
  if (settings === undefined) {
    console.error(USAGE);
    return 2;
  }
  const problem = await straceProblem();
  const straceNote = problem === undefined ? "" : ` (system call faults disabled: ${problem})`;
  console.log(
    `chaos: ${settings.nodeCount} nodes, ${settings.minutes} min, seed ${settings.seed}${straceNote}`,
  );
  const totals = new Totals();
  const endMs = performance.now() + settings.minutes * 60_000;
  while (performance.now() < endMs && totals.violations === 0) {
    await runCluster(settings, totals, endMs, problem === undefined);
  }
  console.log(totals.toString());
  return totals.violations === 0 ? 0 : 1;
}

/** Runs rounds on a new cluster. Stops at the first violation, which later rounds would obscure. */
async function runCluster(
  { seed, nodeCount }: ChaosSettings,
  totals: Totals,
  endMs: number,
  hasStrace: boolean,
): Promise<void> {
  await using cluster = await NodeCluster.start({ nodeCount, hasLinks: true });
  totals.clusters++;
  const acknowledged: Acknowledged[] = [];
  let problems: readonly string[] = [];
  let last: RoundResult | undefined;
  for (let round = 1; round <= ROUNDS_PER_CLUSTER && problems.length === 0; round++) {
    const leftMs = endMs - performance.now();
    if (leftMs < 1_000) break;
    const startMs = performance.now();
    const roundSeed = seed + totals.rounds;
    const options = { cluster, seed: roundSeed, hasStrace, acknowledged };
    last = await runRound({ ...options, name: `${round}`, durationMs: Math.min(ROUND_MS, leftMs) });
    totals.add(last);
    problems = last.violations;
    console.log(roundLine(totals.rounds, roundSeed, last, performance.now() - startMs));
  }
  if (problems.length === 0) {
    problems = await stopAndVerify(cluster, acknowledged);
    totals.acknowledged += acknowledged.length;
  }
  if (problems.length === 0) return;
  totals.violations += problems.length;
  const lastSeed = seed + totals.rounds - 1;
  console.error(`VIOLATION with seed ${lastSeed}:\n${problems.join("\n")}\n${cluster.lastLines()}`);
  const path = Deno.makeTempFileSync({ prefix: `drafty-chaos-seed-${lastSeed}-`, suffix: ".json" });
  Deno.writeTextFileSync(
    path,
    JSON.stringify({ seed: lastSeed, nodeCount, problems, history: last?.history }),
  );
  console.error(`saved the last round's history to ${path}`);
}

function roundLine(round: number, seed: number, { operations, faults, violations }: RoundResult, ms: number) {
  const faultCount = [...faults.values()].reduce((sum, count) => sum + count, 0);
  return `round ${round} (seed ${seed}, ${(ms / 1_000).toFixed(1)} s): ` +
    `${operations.ok} ok, ${operations.unknown} unknown, ${operations.failed} failed, ` +
    `${faultCount} faults, ${violations.length} violations`;
}

if (import.meta.main) {
  exitOnSignals();
  Deno.exit(await main());
}
