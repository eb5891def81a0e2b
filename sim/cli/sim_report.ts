/**
 * Formats the campaign summaries and failure reports of `deno task sim`.
 *
 * @module
 */
import { type CampaignTotals, type FailedSeed, invariantTitle, type MutantResult } from "../mod.ts";
import { snakeCase } from "../../src/cli/formats/json.ts";
import { type Cell, type Screen, table } from "../../src/cli/terminal/table.ts";

const MAX_LISTED = 20;

export function tallyToJson(tally: CampaignTotals, wallMs: number): string {
  const { ok, unknown } = tally.operations;
  return JSON.stringify({
    seeds: tally.seeds,
    failed: tally.failed.length,
    failures: tally.failed.map(({ seed, failure }) => ({ seed, invariant: failure.invariant })),
    simulated_ms: Math.round(tally.simulatedMs),
    wall_ms: Math.round(wallMs),
    faults: faultsJson(tally),
    operations: ok + unknown,
    fenced_writes: tally.fencedWrites,
  }) + "\n";
}

/** Counts by fault kind. Disk faults, such as "disk shortWrite", are nested under `disk`. */
function faultsJson({ faults }: CampaignTotals): unknown {
  const disk: Record<string, number> = {};
  const others: Record<string, unknown> = { disk };
  for (const [kind, count] of Object.entries(faults)) {
    const [, diskFault] = /^disk (.+)$/.exec(kind) ?? [];
    if (diskFault === undefined) others[snakeCase(kind)] = count;
    else disk[snakeCase(diskFault)] = count;
  }
  return others;
}

export function formatSummary(tally: CampaignTotals, wallMs: number, screen: Screen): string {
  const { ok, unknown, retries } = tally.operations;
  const { accepted, rejected } = tally.fencedWrites;
  const wallSeconds = Math.max(wallMs, 1) / 1_000;
  const rows = [
    ["seeds", `${formatInteger(tally.seeds)}, ${formatInteger(tally.failed.length)} failed`],
    ["speed", `${(tally.seeds / wallSeconds).toFixed(1)} seeds per second`],
    [
      "time",
      `${duration(tally.simulatedMs)} simulated in ${duration(wallMs)}, ` +
      `${formatInteger(tally.simulatedMs / 1_000 / wallSeconds)} times as fast as real time`,
    ],
    ["events", formatInteger(tally.events)],
    [
      "operations",
      `${formatInteger(ok)} completed, ${formatInteger(unknown)} with an unknown outcome, ${
        formatInteger(retries)
      } retries`,
    ],
    [
      "fencing",
      `${formatInteger(accepted)} writes accepted, ${formatInteger(rejected)} rejected by the cluster`,
    ],
  ];
  const text = rows.map(([name = "", value]) => `${name.padEnd(12)}${value}\n`).join("");
  return `${text}\n${faultTable(tally, screen)}`;
}

export function failureReport(
  failed: FailedSeed,
  { faults, faultsBefore, runs }: {
    readonly faults: number;
    readonly faultsBefore: number;
    readonly runs: number;
  },
  report: readonly string[],
  replay: string,
): string {
  const size = runs === 0 ? "" : `; shrunk from ${faultsBefore} faults to ${faults} in ${runs} runs`;
  return [
    `seed ${failed.seed} violates ${invariantTitle(failed.failure.invariant)}${size}`,
    "",
    ...report,
    "",
    `To reproduce: ${replay}`,
    "",
  ].join("\n");
}

export function failedList(failed: readonly FailedSeed[], replay: (seed: number) => string): string {
  const lines = failed.slice(0, MAX_LISTED).map(({ seed, failure }) =>
    `seed ${seed} violates ${invariantTitle(failure.invariant)}: ${replay(seed)}`
  );
  if (failed.length > MAX_LISTED) lines.push(`… and ${failed.length - MAX_LISTED} more`);
  return lines.map((line) => line + "\n").join("");
}

export function mutantTable(results: readonly MutantResult[], screen: Screen): string {
  const rows = results.map((
    { mutant, killed, seeds },
  ): Cell[] => [
    mutant.name,
    killed?.failure.invariant ?? { text: "SURVIVES", style: "bad" },
    seeds,
  ]);
  return table(["mutant", "killed by", "seeds"], rows, screen);
}

function faultTable(tally: CampaignTotals, screen: Screen): string {
  const faults = Object.entries(tally.faults).filter(([, count]) => count > 0)
    .map(([kind, count]) => [FAULT_NAMES[kind] ?? kind, formatInteger(count)] as const)
    .sort(([a], [b]) => a < b ? -1 : 1);
  if (faults.length === 0) return "no faults were injected\n";
  const height = Math.ceil(faults.length / 2);
  const rows = faults.slice(0, height).map((left, row) => [...left, ...faults[height + row] ?? []]);
  // Splitting would repeat the first column next to unrelated counts.
  return table(["fault", "count", "fault", "count"], rows, {
    useColour: screen.useColour,
    columns: undefined,
  });
}

/** Display names that distinguish per-message faults from link faults. */
const FAULT_NAMES: Readonly<Record<string, string>> = {
  lost: "message lost",
  duplicated: "message duplicated",
  straggled: "message delayed",
  cutOff: "message cut off",
  clogged: "message clogged",
  intercepted: "message intercepted",
  crashVerifyingSnapshot: "crash in snapshot install, verifying",
  crashPublishingSnapshot: "crash in snapshot install, publishing",
  crashCompactingLog: "crash in snapshot install, compacting",
  distantRead: "follower read on a slow link",
  distantReadInPartition: "follower read on a slow link, partition",
  distantReadInMemberChange: "follower read on a slow link, member change",
};

function formatInteger(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

function duration(ms: number): string {
  const seconds = ms / 1_000;
  if (seconds < 120) return `${seconds.toFixed(1)} s`;
  const minutes = seconds / 60;
  if (minutes < 120) return `${minutes.toFixed(1)} min`;
  const hours = minutes / 60;
  return hours < 48 ? `${hours.toFixed(1)} h` : `${(hours / 24).toFixed(1)} days`;
}
