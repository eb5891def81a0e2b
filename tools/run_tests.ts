/**
 * The test runner. `deno task test` runs the quick suite, in about three minutes on two cores, and `deno task
 * test:all` runs everything. The last line of output is `N passed, N failed`.
 *
 * @module
 */
import { DenoVersionError, requireDenoVersion } from "../src/platform/deno/deno_version.ts";
import { build } from "./build.ts";
import { type Job, type Outcome, runJobs } from "./test_lanes.ts";

const IS_ALL = Deno.args.includes("--all");
const UPDATE_GOLDEN = Deno.args.includes("--update-golden");
if (UPDATE_GOLDEN) Deno.env.set("DRAFTY_UPDATE_GOLDEN", "1");
const CORES = navigator.hardwareConcurrency;
const SEEDS = { DRAFTY_SEEDS: Deno.env.get("DRAFTY_SEEDS") ?? (IS_ALL ? "600" : "20") };
/** The slowest file takes about one minute, and the slowest group five. */
const FILE_TIMEOUT_MS = 6 * 60_000;
const GROUP_TIMEOUT_MS = 25 * 60_000;

/** Simulator tests that only `test:all` runs. */
const LONG_SIMULATIONS = [
  "campaign_test.ts",
  "damaged_numbers_test.ts",
  "determinism_test.ts",
  "regression_seeds_test.ts",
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
/** These inject mutants, and together take about as long as the other simulations. */
const WITH_MUTANTS = [
  "mutants_test.ts",
  "scenario_mutants_test.ts",
  "shrink_test.ts",
  "sim_command_test.ts",
  "report_test.ts",
];
/** Unit tests that only `test:all` runs: fuzzing, large property tests and long waits. */
const SLOW_UNIT_TESTS = [
  "tests/client/routing/caller_test.ts",
  "tests/client/transport/tls_test.ts",
  "tests/packraft/changed_bytes_test.ts",
  "tests/packraft/fuzz_test.ts",
  "tests/raft/membership/membership_property_test.ts",
  "tests/raft/rejoin/restored_cluster_property_test.ts",
  "tests/replica/retained_memory_test.ts",
  "tests/spec/spec_test.ts",
  "tests/storage/damage_test.ts",
  "tests/storage/history_test.ts",
  "tests/tidy/test_lanes_test.ts",
];
/** Integration tests that only `test:all` runs: they start many nodes or wait for many timeouts. */
const SLOW_INTEGRATION_TESTS = [
  "bench_command_test.ts",
  "deployment_test.ts",
  "end_to_end_test.ts",
  "etcd_comparison_test.ts",
  "explain_test.ts",
  "listen_test.ts",
  "generation_test.ts",
  "npm_test.ts",
  "offline_test.ts",
  "operations_test.ts",
  "peer_link_test.ts",
  "service_test.ts",
  "store_commands_test.ts",
];
/** Not repeated in one-shot mode: they already use it, ignore the setting, or do not test peer traffic. */
const NOT_ONE_SHOT = [
  "alerts_test.ts",
  "ancestors_test.ts",
  "backup_test.ts",
  "classroom_demo_test.ts",
  "classroom_test.ts",
  "counter_test.ts",
  "http_clients_test.ts",
  "etcd_clients_test.ts",
  "etcd_migration_test.ts",
  "http_memory_test.ts",
  "kv_connect_test.ts",
  "library_test.ts",
  "locks_test.ts",
  "memory_test.ts",
  "open_kv_test.ts",
  "quickstart_test.ts",
  "readme_test.ts",
  "setup_test.ts",
  "tls_rolling_test.ts",
  "tour_test.ts",
  "cli_tls_test.ts",
  "uncaught_errors_test.ts",
  "watches_test.ts",
  "clock_skew_test.ts",
];
/** The end-to-end tests in the quick suite. */
const SHORT_PROCESS_TESTS = ["failover_test.ts", "reads_test.ts"];
/** These assert on latency, so they run alone. */
const LATENCY_TESTS = [
  "tests/chaos/system_call_test.ts",
  "tests/end_to_end/membership_test.ts",
  "tests/end_to_end/rolling_restart_test.ts",
];
/** These spend most of their time waiting for nodes, timers and sockets. */
const IO_FOLDERS = ["tests/node", "tests/http", "tests/platform"];
/** These need no permissions, so `test:all` runs them once, without any, and fails on a skipped test. */
const PURE_FOLDERS = ["tests/state_machine", "tests/packraft", "tests/raft", "tests/storage"];
/** Each file gets its own process, because the CLI changes process-wide state. */
const CLI_FOLDERS = ["tests/cli", "tests/fixtures", "tests/packaging"];

interface Stage {
  readonly name: string;
  readonly jobs: readonly Job[];
  readonly lanes: number;
}

try {
  requireDenoVersion(); // on an older Deno, tests hang for minutes
} catch (error) {
  if (!(error instanceof DenoVersionError)) throw error;
  console.error(error.message);
  Deno.exit(1);
}
requireTests(["tests/sim"], [...LONG_SIMULATIONS, ...WITH_MUTANTS, "scenarios_test.ts", "seeds_test.ts"]);
requireTests(["tests/end_to_end"], [...NOT_ONE_SHOT, ...SHORT_PROCESS_TESTS]);
requireTests([...IO_FOLDERS, ...CLI_FOLDERS], SLOW_INTEGRATION_TESTS);
requireTests(["tests"], [...SLOW_UNIT_TESTS, ...LATENCY_TESTS]);

/** Cluster tests start nodes from a bundle (`tests/chaos/program.ts`). CLI tests run the source. */
const BUNDLED = IS_ALL ? await bundle() : {};

/** CPU-bound tests run first, then I/O-bound ones. */
const STAGES: readonly Stage[] = [
  {
    name: "unit tests",
    jobs: [
      ...(IS_ALL ? [] : [groupJob("tests/sim", findTests("tests/sim", LONG_SIMULATIONS), SEEDS)]),
      ...unitTestFolders().map((folder) =>
        IS_ALL && !UPDATE_GOLDEN && PURE_FOLDERS.includes(folder)
          ? pureJob(folder)
          : groupJob(folder, findTests(folder).filter((path) => IS_ALL || !SLOW_UNIT_TESTS.includes(path)))
      ),
      testJob("doc examples", ["--doc", "packraft", "src"]),
    ],
    lanes: CORES + 1,
  },
  // A separate stage, because long simulations would starve unit tests that use real timers.
  ...(IS_ALL
    ? [{
      name: "simulator",
      // Few processes, because each has to JIT-compile the simulator.
      jobs: [
        groupJob("tests/sim, mutants", simTests(WITH_MUTANTS)),
        groupJob("tests/sim", findTests("tests/sim", [...WITH_MUTANTS, "seeds_test.ts"])),
        groupJob("tests/sim, campaign", ["tests/sim/seeds_test.ts"], SEEDS),
      ],
      lanes: CORES + 1,
    }]
    : []),
  {
    name: "integration tests",
    jobs: [
      ...(IS_ALL
        ? [{ name: "types", args: ["task", "check"], timeoutMs: GROUP_TIMEOUT_MS }, ...withoutPermissions()]
        : []),
      ...IO_FOLDERS.map((folder) => ({
        ...groupJob(folder, findTests(folder, IS_ALL ? [] : SLOW_INTEGRATION_TESTS)),
        timeoutMs: FILE_TIMEOUT_MS,
      })),
      ...largestFirst([
        ...CLI_FOLDERS.flatMap((folder) => findTests(folder, IS_ALL ? [] : SLOW_INTEGRATION_TESTS)),
        ...(IS_ALL
          ? [...findTests("tests/browser"), ...findTests("tests/end_to_end"), ...findTests("tests/chaos")]
            .filter((
              path,
            ) => !LATENCY_TESTS.includes(path))
          : SHORT_PROCESS_TESTS.map((name) => `tests/end_to_end/${name}`)),
      ]).map((path) => processJob(path)),
      ...(IS_ALL
        ? largestFirst(findTests("tests/end_to_end", NOT_ONE_SHOT)).filter((path) =>
          !LATENCY_TESTS.includes(path)
        )
          .map(oneShot)
        : []),
    ],
    // The quick tests mostly wait, whereas cluster tests also need CPU.
    lanes: CORES + (IS_ALL ? 1 : 2),
  },
  ...(IS_ALL
    ? [{
      name: "latency tests",
      jobs: [
        ...LATENCY_TESTS.map((path) => processJob(path)),
        ...LATENCY_TESTS.filter((path) => path.startsWith("tests/end_to_end/")).map(oneShot),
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
Deno.exit(outcomes.every(({ ok }) => ok) ? 0 : 1);

/** Exits if a listed test does not exist. Otherwise renaming a test would silently change how it is run. */
function requireTests(folders: readonly string[], names: readonly string[]): void {
  const paths = folders.flatMap((folder) => findTests(folder));
  const missing = names.filter((name) => !paths.some((path) => `/${path}`.endsWith(`/${name}`)));
  if (missing.length === 0) return;
  console.error(`${missing.join(", ")} not found in ${folders.join(", ")}; update tools/run_tests.ts`);
  Deno.exit(1);
}

/** Repeats failures at the end, so that they appear in the tail of a CI log. */
function report(outcomes: readonly Outcome[]): void {
  const sum = (count: "passed" | "failed" | "ignored") =>
    outcomes.filter(({ job }) => count === "failed" || job.isRepeat !== true).reduce(
      (sum, outcome) => sum + outcome[count],
      0,
    );
  const slowest = outcomes.toSorted((one, other) => other.seconds - one.seconds).slice(0, 8);
  for (const { job, failures, ok } of outcomes) if (!ok) console.log(`\n${job.name}\n${failures}`);
  console.log(
    `\nslowest: ${slowest.map(({ job, seconds }) => `${job.name} ${seconds.toFixed(0)} s`).join(", ")}`,
  );
  if (sum("ignored") > 0) console.log(`${sum("ignored")} skipped; see above for the reasons`);
  console.log(`${(performance.now() / 60_000).toFixed(1)} minutes`);
  console.log(`\n${sum("passed")} passed, ${sum("failed")} failed`);
}

/** Leaves type checking to `deno task check`. Enables Deno KV for differential tests. */
function testJob(name: string, args: readonly string[], env?: Job["env"]): Job {
  const flags = ["--allow-all", "--no-prompt", "--no-check", "--unstable-kv"];
  const timeoutMs = args.length === 1 ? FILE_TIMEOUT_MS : GROUP_TIMEOUT_MS;
  return { name, args: ["test", ...flags, ...args], timeoutMs, ...(env && { env }) };
}

function groupJob(name: string, paths: readonly string[], env?: Job["env"]): Job {
  return testJob(name, asGroup(paths), env);
}

function asGroup(paths: readonly string[]): string[] {
  return [...paths.map((path) => `--preload=./${path}`), "tools/test_group.ts"];
}

/** Checks that bare `deno test` passes, skipping tests that lack a permission. Omits long simulations. */
function withoutPermissions(): Job[] {
  const long = simTests([...LONG_SIMULATIONS, "scenarios_test.ts", "seeds_test.ts"]);
  const elsewhere = [...long, ...PURE_FOLDERS.flatMap((folder) => findTests(folder))];
  const parts = {
    "tests": asGroup(findTests("tests").filter((path) => !elsewhere.includes(path))),
    "all other folders": ["--ignore=tests"],
  };
  return Object.entries(parts).map(([name, args]) => ({
    ...jobWithoutPermissions(name, args),
    isRepeat: true,
  }));
}

/** Grants access only to the variables that select seeds and run counts. */
function pureJob(folder: string): Job {
  return {
    ...jobWithoutPermissions(folder, ["--allow-env=DRAFTY_*", ...asGroup(findTests(folder))]),
    failOnSkip: true,
  };
}

function jobWithoutPermissions(name: string, args: readonly string[]): Job {
  return {
    name: `${name}, without permissions`,
    timeoutMs: GROUP_TIMEOUT_MS,
    args: ["test", "--no-prompt", "--no-check", ...args],
  };
}

function processJob(path: string, name = path, env: Job["env"] = {}): Job {
  const isFromSource = CLI_FOLDERS.some((folder) => path.startsWith(`${folder}/`));
  return testJob(name, [path], isFromSource ? env : { ...env, ...BUNDLED });
}

/**
 * Returns the environment that selects the bundle. If bundling fails, tests run from source and the packaging
 * tests report the cause.
 */
async function bundle(): Promise<Job["env"]> {
  const path = `${Deno.cwd()}/build/drafty_for_tests.js`;
  try {
    await Deno.mkdir("build", { recursive: true });
    await build(path);
    return { DRAFTY_TEST_PROGRAM: path };
  } catch (error) {
    console.log(`bundling failed, so clusters will start from source: ${error}`);
    return {};
  }
}

function oneShot(path: string): Job {
  const name = `${path}, one-shot peer connections`;
  return processJob(path, name, { DRAFTY_TEST_LINGER_MS: "0" });
}

/** File size approximates run time, and slow files should start first. */
function largestFirst(paths: readonly string[]): string[] {
  const sizes = new Map(paths.map((path) => [path, Deno.statSync(path).size]));
  return paths.toSorted((one, other) => (sizes.get(other) ?? 0) - (sizes.get(one) ?? 0));
}

function unitTestFolders(): string[] {
  const others = [
    "tests/browser",
    "tests/end_to_end",
    "tests/chaos",
    "tests/sim",
    ...IO_FOLDERS,
    ...CLI_FOLDERS,
  ];
  return [...Deno.readDirSync("tests")].map(({ name }) => `tests/${name}`)
    .filter((path) => !others.includes(path)).sort();
}

function findTests(folder: string, without: readonly string[] = []): string[] {
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory }) =>
    isDirectory
      ? findTests(`${folder}/${name}`, without)
      : name.endsWith("_test.ts") && !without.includes(name)
      ? [`${folder}/${name}`]
      : []
  ).sort();
}

function simTests(names: readonly string[]): string[] {
  return findTests("tests/sim").filter((path) => names.some((name) => path.endsWith(`/${name}`)));
}
