/**
 * `deno task test`: runs the tests that a person waits for, in about three minutes on two cores. `deno task test:all`
 * runs every test, for machines. Both end with one line that counts them: `N passed, N failed`.
 *
 * @module
 */
import { DenoVersionError, requireDenoVersion } from "../src/platform/deno/deno_version.ts";
import { build } from "./build.ts";
import { type Job, type Outcome, runJobs } from "./test_lanes.ts";

const IS_ALL = Deno.args.includes("--all");
const UPDATE_GOLDEN = Deno.args.includes("--update-golden");
if (UPDATE_GOLDEN) Deno.env.set("DRAFTY_UPDATE_GOLDEN", "1");
const PROCESSORS = navigator.hardwareConcurrency;
const SEEDED = "--preload=./tools/property_seed.ts";
const SEEDS = { DRAFTY_SEEDS: Deno.env.get("DRAFTY_SEEDS") ?? (IS_ALL ? "600" : "20") };
/** The slowest file takes a minute, and the slowest job of many files five. */
const FILE_LIMIT_MS = 6 * 60_000;
const FOLDERS_LIMIT_MS = 25 * 60_000;

/** Campaigns, every bug put back, failures made small, and what is the same again when it is run twice. */
const LONG_SIMULATIONS = [
  "campaign_test.ts",
  "damaged_numbers_test.ts",
  "determinism_test.ts",
  "kept_seeds_test.ts",
  "link_graphs_test.ts",
  "mutants_test.ts",
  "role_requests_test.ts",
  "scenario_mutants_test.ts",
  "scenario_seeds_test.ts",
  "shrink_test.ts",
  "sim_command_test.ts",
  "sim_jobs_test.ts",
  "report_test.ts",
];
/** They put bugs back, and together take about as long as the other simulations. */
const WITH_MUTANTS = [
  "mutants_test.ts",
  "scenario_mutants_test.ts",
  "shrink_test.ts",
  "sim_command_test.ts",
  "report_test.ts",
];
/** Thousands of broken frames, of schedules and of crashes, and waits for certificates and for a process. */
const LONG_PARTS = [
  "tests/client/routing/caller_test.ts",
  "tests/client/transport/tls_test.ts",
  "tests/packraft/changed_bytes_test.ts",
  "tests/packraft/fuzz_test.ts",
  "tests/raft/membership/membership_property_test.ts",
  "tests/raft/rejoin/restored_cluster_property_test.ts",
  "tests/replica/kept_memory_test.ts",
  "tests/storage/damage_test.ts",
  "tests/storage/history_test.ts",
  "tests/tidy/test_lanes_test.ts",
];
/** They start many nodes one after the other, or wait for many time limits. */
const LONG_WAITS = [
  "bench_command_test.ts",
  "end_to_end_test.ts",
  "explain_test.ts",
  "listen_test.ts",
  "making_test.ts",
  "offline_test.ts",
  "peer_link_test.ts",
  "service_test.ts",
  "store_commands_test.ts",
];
/** The classroom is one-shot in any case; the others are not about messages between nodes, or ignore the setting. */
const NOT_ONE_SHOT = [
  "alerts_test.ts",
  "ancestors_test.ts",
  "classroom_demo_test.ts",
  "classroom_test.ts",
  "counter_test.ts",
  "http_memory_test.ts",
  "kv_connect_test.ts",
  "library_test.ts",
  "locks_test.ts",
  "memory_test.ts",
  "open_kv_test.ts",
  "readme_test.ts",
  "tls_rolling_test.ts",
  "tour_test.ts",
  "typed_tls_test.ts",
  "uncaught_errors_test.ts",
  "watches_test.ts",
  "wrong_clocks_test.ts",
];
/** One of each kind: a leader dies, a read is served anywhere. */
const SHORT_PROCESS_TESTS = ["failover_test.ts", "reads_test.ts"];
/** What they measure is how long clients have to wait: they run alone. */
const TIMED = [
  "tests/chaos/system_call_test.ts",
  "tests/end_to_end/membership_test.ts",
  "tests/end_to_end/rolling_restart_test.ts",
];
/** They start nodes, or watch clocks and sockets: most of their time they wait. */
const WAITING_FOLDERS = ["tests/node", "tests/http", "tests/platform"];
/** No test of these needs a permission. So `test:all` runs them once, without any, and lets none be skipped. */
const PURE_FOLDERS = ["tests/state_machine", "tests/packraft", "tests/raft", "tests/storage"];
/** They wait too, and each file gets a process: the program changes the one that it runs in. */
const PROGRAM_FOLDERS = ["tests/cli", "tests/fixtures", "tests/packaging"];

interface Stage {
  readonly name: string;
  readonly jobs: readonly Job[];
  readonly lanes: number;
}

try {
  requireDenoVersion(); // on an older one, tests wait in vain for minutes
} catch (error) {
  if (!(error instanceof DenoVersionError)) throw error;
  console.error(error.message);
  Deno.exit(1);
}
/** For the tests of whole clusters (`tests/chaos/program.ts`). Those of the command line run the source. */
const BUNDLED = IS_ALL ? await bundle() : {};

/** First the tests that only compute, then those that wait. */
const STAGES: readonly Stage[] = [
  {
    name: "the parts",
    jobs: [
      ...(IS_ALL ? [] : [groupJob("tests/sim", testsIn("tests/sim", LONG_SIMULATIONS), SEEDS)]),
      ...computingFolders().map((folder) =>
        IS_ALL && !UPDATE_GOLDEN && PURE_FOLDERS.includes(folder)
          ? pureJob(folder)
          : groupJob(folder, testsIn(folder).filter((path) => IS_ALL || !LONG_PARTS.includes(path)))
      ),
      testJob("the examples in comments", ["--doc", "packraft", "src"]),
    ],
    lanes: PROCESSORS + 1,
  },
  // Some tests of the parts wait for clocks. The long simulations would slow them.
  ...(IS_ALL
    ? [{
      name: "the simulator",
      // Few engines: each has to compile the simulator anew.
      jobs: [
        groupJob("tests/sim, with bugs put back", simTests(WITH_MUTANTS)),
        groupJob("tests/sim", testsIn("tests/sim", [...WITH_MUTANTS, "seeds_test.ts"])),
        groupJob("tests/sim, the campaign", ["tests/sim/seeds_test.ts"], SEEDS),
      ],
      lanes: PROCESSORS + 1,
    }]
    : []),
  {
    name: "real processes",
    jobs: [
      ...(IS_ALL
        ? [{ name: "types", args: ["task", "check"], limitMs: FOLDERS_LIMIT_MS }, ...withoutPermissions()]
        : []),
      ...WAITING_FOLDERS.map((folder) => ({
        ...groupJob(folder, testsIn(folder, IS_ALL ? [] : LONG_WAITS)),
        limitMs: FILE_LIMIT_MS,
      })),
      ...largestFirst([
        ...PROGRAM_FOLDERS.flatMap((folder) => testsIn(folder, IS_ALL ? [] : LONG_WAITS)),
        ...(IS_ALL
          ? [...testsIn("tests/browser"), ...testsIn("tests/end_to_end"), ...testsIn("tests/chaos")].filter((
            path,
          ) => !TIMED.includes(path))
          : SHORT_PROCESS_TESTS.map((name) => `tests/end_to_end/${name}`)),
      ]).map((path) => processJob(path)),
      ...(IS_ALL
        ? largestFirst(testsIn("tests/end_to_end", NOT_ONE_SHOT)).filter((path) => !TIMED.includes(path))
          .map(oneShot)
        : []),
    ],
    // The short tests mostly wait. Those of whole clusters also need the processors.
    lanes: PROCESSORS + (IS_ALL ? 1 : 2),
  },
  ...(IS_ALL
    ? [{
      name: "how long clients wait",
      jobs: [
        ...TIMED.map((path) => processJob(path)),
        ...TIMED.filter((path) => path.startsWith("tests/end_to_end/")).map(oneShot),
      ],
      lanes: 1,
    }]
    : []),
];

const outcomes: Outcome[] = [];
for (const { name, jobs, lanes } of STAGES) {
  console.log(`\n== ${name}`);
  outcomes.push(...await runJobs(jobs, lanes));
}
report(outcomes);
Deno.exit(outcomes.every(({ isGood }) => isGood) ? 0 : 1);

/** Failures are said again at the end, where whoever has only the last lines finds them. */
function report(outcomes: readonly Outcome[]): void {
  const sum = (count: "passed" | "failed" | "ignored") =>
    outcomes.filter(({ job }) => count === "failed" || job.isRepeat !== true).reduce(
      (sum, outcome) => sum + outcome[count],
      0,
    );
  const slowest = outcomes.toSorted((one, other) => other.seconds - one.seconds).slice(0, 8);
  for (const { job, failures, isGood } of outcomes) if (!isGood) console.log(`\n${job.name}\n${failures}`);
  console.log(
    `\nslowest: ${slowest.map(({ job, seconds }) => `${job.name} ${seconds.toFixed(0)} s`).join(", ")}`,
  );
  if (sum("ignored") > 0) console.log(`${sum("ignored")} skipped; each says why above`);
  console.log(`${(performance.now() / 60_000).toFixed(1)} minutes`);
  console.log(`\n${sum("passed")} passed, ${sum("failed")} failed`);
}

/** `deno task check` checks the types once for all, and not each of these. Deno's own KV is there to compare with. */
function testJob(name: string, args: readonly string[], env?: Job["env"]): Job {
  const flags = ["--allow-all", "--no-prompt", "--no-check", "--unstable-kv", SEEDED];
  const limitMs = args.length === 1 ? FILE_LIMIT_MS : FOLDERS_LIMIT_MS;
  return { name, args: ["test", ...flags, ...args], limitMs, ...(env && { env }) };
}

function groupJob(name: string, paths: readonly string[], env?: Job["env"]): Job {
  return testJob(name, asGroup(paths), env);
}

function asGroup(paths: readonly string[]): string[] {
  return [...paths.map((path) => `--preload=./${path}`), "tools/test_group.ts"];
}

/** Bare `deno test` has to pass too: a test that lacks a permission is skipped. Long simulations are not run again. */
function withoutPermissions(): Job[] {
  const long = simTests([...LONG_SIMULATIONS, "scenarios_test.ts", "seeds_test.ts"]);
  const elsewhere = [...long, ...PURE_FOLDERS.flatMap((folder) => testsIn(folder))];
  const parts = {
    "tests": asGroup(testsIn("tests").filter((path) => !elsewhere.includes(path))),
    "all other folders": ["--ignore=tests"],
  };
  return Object.entries(parts).map(([name, args]) => ({
    ...jobWithoutPermissions(name, args),
    isRepeat: true,
  }));
}

/** It may only read the variables that choose other inputs, or more of them. */
function pureJob(folder: string): Job {
  return {
    ...jobWithoutPermissions(folder, ["--allow-env=DRAFTY_*", ...asGroup(testsIn(folder))]),
    mayNotSkip: true,
  };
}

function jobWithoutPermissions(name: string, args: readonly string[]): Job {
  return {
    name: `${name}, without permissions`,
    limitMs: FOLDERS_LIMIT_MS,
    args: ["test", "--no-prompt", "--no-check", SEEDED, ...args],
  };
}

function processJob(path: string, name = path, env: Job["env"] = {}): Job {
  const isFromSource = PROGRAM_FOLDERS.some((folder) => path.startsWith(`${folder}/`));
  return testJob(name, [path], isFromSource ? env : { ...env, ...BUNDLED });
}

/** The variable that names the bundle. If there is none, all tests still run, and those of packaging say what is wrong. */
async function bundle(): Promise<Job["env"]> {
  const path = `${Deno.cwd()}/build/drafty_for_tests.js`;
  try {
    await Deno.mkdir("build", { recursive: true });
    await build(path);
    return { DRAFTY_TEST_PROGRAM: path };
  } catch (error) {
    console.log(`clusters start from the source, which is slower: ${error}`);
    return {};
  }
}

function oneShot(path: string): Job {
  const name = `${path}, with a connection for each message between nodes`;
  return processJob(path, name, { DRAFTY_TEST_LINGER_MS: "0" });
}

/** What takes long to read tends to take long to run; and what takes long should not begin last. */
function largestFirst(paths: readonly string[]): string[] {
  const sizes = new Map(paths.map((path) => [path, Deno.statSync(path).size]));
  return paths.toSorted((one, other) => (sizes.get(other) ?? 0) - (sizes.get(one) ?? 0));
}

function computingFolders(): string[] {
  const others = [
    "tests/browser",
    "tests/end_to_end",
    "tests/chaos",
    "tests/sim",
    ...WAITING_FOLDERS,
    ...PROGRAM_FOLDERS,
  ];
  return [...Deno.readDirSync("tests")].map(({ name }) => `tests/${name}`)
    .filter((path) => !others.includes(path)).sort();
}

function testsIn(folder: string, without: readonly string[] = []): string[] {
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory }) =>
    isDirectory
      ? testsIn(`${folder}/${name}`, without)
      : name.endsWith("_test.ts") && !without.includes(name)
      ? [`${folder}/${name}`]
      : []
  ).sort();
}

function simTests(names: readonly string[]): string[] {
  return testsIn("tests/sim").filter((path) => names.some((name) => path.endsWith(`/${name}`)));
}
