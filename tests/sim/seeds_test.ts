/**
 * The gate: many seeds with all faults, and nothing may break. `DRAFTY_SEEDS` says how many.
 */
import { assert, assertEquals } from "@std/assert";
import { PROGRAM_PATH } from "../chaos/program.ts";
import { type Captured, permitted, run } from "../cli/capture.ts";

const { isAllowed, named } = await permitted("run", "read");
const DEFAULT_SEEDS = 300;
const FIRST_SEED = 1;
/** Fewer seeds run in this process. A new one takes longer to compile the simulator than to run them. */
const SHARED_FROM_SEEDS = 100;

/** What must have happened at least once, or the run proves nothing. */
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
  "put_back",
  "other_directory",
  "move_cluster",
  "flag_left",
  "impostor",
  "wrong_directory",
  "new_state",
  "lost",
  "duplicated",
  "straggled",
  "disk.lose_sector",
  "disk.lose_tail",
  "disk.short_write",
];

interface Report {
  readonly seeds: number;
  readonly failures: readonly { readonly seed: number; readonly invariant: string }[];
  readonly simulated_ms: number;
  readonly wall_ms: number;
  /** By kind; those of the disks themselves apart. */
  readonly faults: { readonly disk: Readonly<Record<string, number>> } & Readonly<Record<string, unknown>>;
  readonly operations: number;
}

const seeds = await seedCount();

Deno.test({
  name: named(`drafty sim holds all promises on ${seeds} seeds`),
  ignore: !isAllowed,
  fn: async () => {
    const report = await reportOf(seeds);
    const { disk, ...others } = report.faults;
    const ofDisks = Object.entries(disk).map(([kind, count]) => [`disk.${kind}`, count] as const);
    const faults = Object.fromEntries([...Object.entries(others), ...ofDisks]);
    const [seconds, simulatedSeconds] = [report.wall_ms / 1_000, report.simulated_ms / 1_000];
    console.log(
      `${seeds} seeds in ${seconds.toFixed(1)} s: ${(seeds / seconds).toFixed(1)} seeds/s, ` +
        `${(simulatedSeconds / 3_600).toFixed(1)} h simulated, ` +
        `${Math.round(simulatedSeconds / seconds)} times real time, ${report.operations} operations`,
    );
    console.log(
      Object.entries(faults).filter(([, count]) => Number(count) > 0).map(([kind, n]) => `${kind} ${n}`)
        .join(", "),
    );

    const told = report.failures.map(({ seed, invariant }) => `${invariant}: drafty sim --seed ${seed}`);
    assertEquals(told, []);
    assertEquals(report.seeds, seeds);
    if (seeds >= DEFAULT_SEEDS) assertEquals(FAULT_KINDS.filter((kind) => !faults[kind]), []);
    assert(report.operations > seeds);
  },
});

Deno.test(named("drafty sim --library holds them on a fifth as many"), { ignore: !isAllowed }, async () => {
  const report = await reportOf(Math.ceil(seeds / 5), "--library");
  assertEquals(
    report.failures.map(({ seed, invariant }) => `${invariant}: drafty sim --library --seed ${seed}`),
    [],
  );
  assert(report.operations > report.seeds);
});

async function seedCount(): Promise<number> {
  const state = (await Deno.permissions.query({ name: "env", variable: "DRAFTY_SEEDS" })).state;
  const given = state === "granted" ? Deno.env.get("DRAFTY_SEEDS") : undefined;
  const count = Number(given ?? DEFAULT_SEEDS);
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new RangeError(`DRAFTY_SEEDS=${given} is not a number of seeds`);
  }
  return count;
}

async function reportOf(count: number, ...more: string[]): Promise<Report> {
  const args = ["sim", "--seed", `${FIRST_SEED}`, "--seeds", `${count}`, "--json", ...more];
  const { exitCode, out, err } = await (count < SHARED_FROM_SEEDS ? run(...args) : runOnAllProcessors(args));
  assert(exitCode <= 1, err);
  return JSON.parse(out) as Report;
}

async function runOnAllProcessors(args: readonly string[]): Promise<Captured> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--no-prompt",
      "--allow-all",
      PROGRAM_PATH,
      ...args,
      "--jobs",
      `${navigator.hardwareConcurrency}`,
    ],
  }).output();
  const decoder = new TextDecoder();
  return { exitCode: code, out: decoder.decode(stdout), err: decoder.decode(stderr) };
}
