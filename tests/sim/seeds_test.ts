/**
 * The gate: many seeds with all faults, on all processors, and nothing may break. `DRAFTY_SEEDS` says how many.
 */
import { assert, assertEquals } from "@std/assert";
import { runSeed } from "../../src/sim/run.ts";
import { permitted } from "../cli/capture.ts";

const { isAllowed, named } = await permitted("run", "read");
const PROGRAM_PATH = new URL("../../drafty.ts", import.meta.url).pathname;
const DEFAULT_SEEDS = 300;
const FIRST_SEED = 1;

/** What must have happened at least once, or the run proves nothing. */
const FAULT_KINDS = [
  "partition",
  "cut",
  "clog",
  "kill",
  "power_cut",
  "cut_in_operation",
  "pause",
  "clock_step",
  "clock_drift",
  "disk_stall",
  "disk_error",
  "disk_full",
  "bit_flip",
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

/** Seeds that failed once, and why. */
const KEPT_SEEDS: Readonly<Record<number, string>> = {
  511996866: "a member registered again starts before that is committed, and ends as one that was removed",
  1362204517: "the same with five nodes",
  1225001141: "entries come and are replaced within one turn, and the checker heard of that too late",
  1225008634: "an old question of one of two voters began a life that nobody could commit",
  1225009318: "a member that is about to leave is told of its next life, and left all the same",
  1225012043: "one late message of a stranger ended one of two voters",
  1226007847: "a member is registered again while its old process runs, and nobody started the new one",
  1227001523: "a segment got its name after a slow sync, and looked as if it had been put back",
  1227003365: "a cluster is moved right after a removal, and the removed node was kept from answering",
  1228014229: "two leaders each took a node for alive for a moment, and it ended as one that runs elsewhere",
  1228016451: "a sync failed while a write was taken back, and the log looked as if it had been put back",
  1229016943: "the answer to a registration is lost, and the simulated operator did not start the member",
  1229017499: "a late question makes one of three begin anew, and the simulator took a second one away",
  1250007187: "the same while a second one moves: the operator has to start that one at its old address",
  1250018399:
    "a node with a full disk went on after the cluster was moved, and the simulator took it for sound",
  1270003974: "a leader removes itself and ends before the others know of the commit; then all are moved",
  1280001703: "two of three begin and commit nothing, and the simulator took the third for one that can vote",
  1280010252:
    "one of two voters is put back to before a learner became a voter, and went on without asking that one",
};

for (const [seed, story] of Object.entries(KEPT_SEEDS)) {
  Deno.test(`drafty sim --seed ${seed} holds: ${story}`, () => {
    assertEquals(runSeed({ seed: Number(seed) }).failure, undefined);
  });
}

const seeds = await seedCount();

Deno.test({
  name: named(`drafty sim holds all promises on ${seeds} seeds`),
  ignore: !isAllowed,
  fn: async () => {
    const report = await reportOf(seeds, navigator.hardwareConcurrency);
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
  const report = await reportOf(Math.ceil(seeds / 5), navigator.hardwareConcurrency, "--library");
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

async function reportOf(count: number, jobs: number, ...more: string[]): Promise<Report> {
  const options = ["--seed", `${FIRST_SEED}`, "--seeds", `${count}`, "--jobs", `${jobs}`, "--json"];
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--no-prompt", "--allow-all", PROGRAM_PATH, "sim", ...options, ...more],
  }).output();
  const decoder = new TextDecoder();
  assert(code <= 1, decoder.decode(stderr));
  return JSON.parse(decoder.decode(stdout)) as Report;
}
