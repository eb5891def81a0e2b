/** The main campaign: many seeds with all faults enabled. `DRAFTY_SEEDS` sets the number of seeds. */
import { assert, assertEquals } from "@std/assert";
import { type Captured, permitted } from "../support/cli/capture.ts";
import { runSim, simCommand } from "./command_line.ts";

const { isAllowed, named } = await permitted("run", "read");
const DEFAULT_SEEDS = 150;
const FIRST_SEED = 1;
/**
 * Smaller campaigns run in-process, because a new process takes longer to compile the simulator than to run
 * them.
 */
const MIN_PARALLEL_SEEDS = 100;
/** Half the cores, because every process compiles the simulator again, and other tests run at the same time. */
const PROCESS_COUNT = Math.ceil(navigator.hardwareConcurrency / 2);

/** Each must occur at least once for the campaign to be meaningful. */
const FAULT_KINDS = [
  "partition",
  "cut",
  "clog",
  "kill",
  "power_cut",
  "cut_in_operation",
  "pause",
  "slow_apply",
  "clock_step",
  "clock_drift",
  "disk_stall",
  "disk_error",
  "disk_full",
  "bit_flip",
  "file_loss",
  "wipe",
  "add_member",
  "remove_member",
  "move_member",
  "transfer",
  "back_up",
  "restore",
  "wrong_owner",
  "other_directory",
  "move_cluster",
  "flag_left",
  "impostor",
  "wrong_directory",
  "new_state",
  "slow_disk",
  "slow_link",
  "low_bandwidth",
  "busy_host",
  "disk.interrupted_sync",
  "lost",
  "duplicated",
  "straggled",
  "disk.lose_sector",
  "disk.lose_tail",
  "disk.short_write",
  "disk.sync_error",
];

interface Report {
  readonly seeds: number;
  readonly failures: readonly { readonly seed: number; readonly invariant: string }[];
  readonly simulated_ms: number;
  readonly wall_ms: number;
  /** Counts by kind, with disk-level faults nested under `disk`. */
  readonly faults: { readonly disk: Readonly<Record<string, number>> } & Readonly<Record<string, unknown>>;
  readonly operations: number;
  readonly fenced_writes: { readonly accepted: number; readonly rejected: number };
}

const seeds = await seedCount();

Deno.test({
  name: named(`deno task sim finds no violation in ${seeds} seeds`),
  ignore: !isAllowed,
  fn: async () => {
    const report = await runCampaign(seeds);
    const { disk, ...others } = report.faults;
    const ofDisks = Object.entries(disk).map(([kind, count]) => [`disk.${kind}`, count] as const);
    const faults = Object.fromEntries([...Object.entries(others), ...ofDisks]);
    const seconds = report.wall_ms / 1_000;
    const simulatedSeconds = report.simulated_ms / 1_000;
    console.log(
      `${seeds} seeds in ${seconds.toFixed(1)} s: ${(seeds / seconds).toFixed(1)} seeds/s, ` +
        `${(simulatedSeconds / 3_600).toFixed(1)} h simulated, ` +
        `${Math.round(simulatedSeconds / seconds)} times real time, ${report.operations} operations`,
    );
    console.log(
      Object.entries(faults).filter(([, count]) => Number(count) > 0).map(([kind, n]) => `${kind} ${n}`)
        .join(", "),
    );

    const failures = report.failures.map(({ seed, invariant }) =>
      `${invariant}: deno task sim --seed ${seed}`
    );
    assertEquals(failures, []);
    assertEquals(report.seeds, seeds);
    if (seeds >= DEFAULT_SEEDS) assertEquals(FAULT_KINDS.filter((kind) => !faults[kind]), []);
    if (seeds >= DEFAULT_SEEDS) assert(report.fenced_writes.rejected > 0, "no fenced write was rejected");
    assert(report.operations > seeds);
  },
});

async function seedCount(): Promise<number> {
  const state = (await Deno.permissions.query({ name: "env", variable: "DRAFTY_SEEDS" })).state;
  const given = state === "granted" ? Deno.env.get("DRAFTY_SEEDS") : undefined;
  const count = Number(given ?? DEFAULT_SEEDS);
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new RangeError(`DRAFTY_SEEDS must be a positive integer, got ${given}`);
  }
  return count;
}

async function runCampaign(count: number): Promise<Report> {
  const args = ["--seed", `${FIRST_SEED}`, "--seeds", `${count}`, "--json"];
  const isParallel = count >= MIN_PARALLEL_SEEDS && PROCESS_COUNT > 1;
  const { exitCode, out, err } = await (isParallel ? runInParallel(args) : runSim(...args));
  assert(exitCode <= 1, err);
  return JSON.parse(out) as Report;
}

async function runInParallel(args: readonly string[]): Promise<Captured> {
  const { code, stdout, stderr } = await simCommand(...args, "--jobs", `${PROCESS_COUNT}`)
    .output();
  const decoder = new TextDecoder();
  return { exitCode: code, out: decoder.decode(stdout), err: decoder.decode(stderr) };
}
