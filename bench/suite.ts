/**
 * `deno task bench`: runs the benchmark suite and publishes its results. See `docs/internals/benchmarks.md`.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { cpus } from "node:os";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "@std/cli/parse-args";
import { interrupts } from "../src/cli/commands/demo/local_cluster.ts";
import { readLines } from "../src/cli/terminal/lines.ts";
import { build } from "../tools/build.ts";
import { findFileSystem } from "./suite/host.ts";
import { type Report, run, type Settings } from "./suite/measurement.ts";
import { PARTS } from "./suite/parts.ts";
import { formatForTerminal, renderFiles } from "./suite/report.ts";
import { addSample, formatValue, type PartResult, type Results } from "./suite/results.ts";
import { addTargets } from "./suite/targets.ts";
import { bypassProxyForLoopback } from "../src/platform/net/proxies.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const RESULTS_PATH = "bench/results/latest.json";
const DEFAULTS = { rounds: 3, seconds: 1.5, keys: 100_000, megabytes: 850, pods: 15_000 };
/** Debian installs Go libraries in GOPATH layout, not as modules. */
const GO_ENVIRONMENT = { GOPATH: "/usr/share/gocode", GO111MODULE: "off" };
const PART_LINES = Object.entries(PARTS).map(([name, { title, optIn }]) =>
  `  ${name.padEnd(19)}${title}${optIn ? " (only if named)" : ""}`
);
const HELP = `Usage: deno task bench [NAME...] [OPTIONS]

Measures the named parts, and keeps the results of the others. The nodes keep their data in $TMPDIR.

  --etcd PATH        the etcd binary, with etcdctl next to it (default: etcd on the PATH)
  --baseline PATH    another drafty executable, to compare with in "etcd-api", "everyday", "kubernetes" and "queues"
  --rounds N         interleaved rounds (default: ${DEFAULTS.rounds})
  --seconds N        duration of each load, excluding its warm-up (default: ${DEFAULTS.seconds})
  --keys N           number of keys; also scales the jobs of "queues" (default: ${DEFAULTS.keys})
  --megabytes N      data size of the "large" part (default: ${DEFAULTS.megabytes})
  --pods N           number of pods in the "kubernetes" part (default: ${DEFAULTS.pods})
  --out DIR          write the results and documents here instead of into the checkout
  --render           regenerate the documents from ${RESULTS_PATH} without measuring

Parts:
${PART_LINES.join("\n")}

Examples:
  deno task bench --etcd /opt/etcd/etcd
  deno task bench etcd-api --rounds 1 --baseline ../before/drafty --out scratch
  deno task bench deno-kv queues --rounds 1 --out scratch`;

function exitWithUsage(message: string): never {
  console.error(`${message}; see deno task bench --help`);
  Deno.exit(2);
}

function log(text: string): void {
  console.error(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${text}`);
}

function parseSettings(flags: Record<string, unknown>, folder: string): Settings {
  const parseNumber = (name: keyof typeof DEFAULTS) => {
    const value = Number(flags[name] ?? DEFAULTS[name]);
    if (value > 0 && (name === "seconds" || Number.isInteger(value))) return value;
    exitWithUsage(
      `--${name} must be a positive ${name === "seconds" ? "number" : "integer"}, got ${flags[name]}`,
    );
  };
  const baseline = typeof flags.baseline === "string" ? resolve(flags.baseline) : undefined;
  if (baseline && !(existsSync(baseline) && Deno.statSync(baseline).isFile)) {
    exitWithUsage(`--baseline must be an executable from deno task build, got ${baseline}`);
  }
  const seconds = parseNumber("seconds");
  return {
    timing: { seconds, warmUpSeconds: seconds / 3 },
    rounds: parseNumber("rounds"),
    keys: parseNumber("keys"),
    megabytes: parseNumber("megabytes"),
    pods: parseNumber("pods"),
    programs: { drafty: `${folder}/drafty`, baseline, etcd: `${flags.etcd ?? "etcd"}` },
    folder,
  };
}

/** Builds the Go load generators. Resolves to etcd's version. */
async function prepareEtcd({ programs, folder }: Settings): Promise<string | undefined> {
  const version = /etcd Version: (\S+)/.exec(await run(programs.etcd, ["--version"]))?.[1];
  for (const name of ["etcd", "kubernetes", "width"]) {
    const output = `${folder}/${name}-load`;
    if (existsSync(output)) continue;
    await run("go", ["build", "-o", output, `${ROOT}bench/${name}/main.go`], GO_ENVIRONMENT);
  }
  return version;
}

async function describeRun({ rounds, timing, keys, folder }: Settings) {
  const git = (...args: string[]) => run("git", ["-C", ROOT, ...args]);
  const changes = await git("status", "--porcelain", "--", "*.ts", "*.go");
  return {
    date: new Date().toISOString().slice(0, 10),
    commit: await git("rev-parse", "--short=8", "HEAD") + (changes === "" ? "" : "-dirty"),
    host: `${cpus()[0]?.model}, ${navigator.hardwareConcurrency} cores, Deno ${Deno.version.deno}`,
    fileSystem: await findFileSystem(folder),
    method: `Options: \`--rounds ${rounds} --seconds ${timing.seconds} --keys ${keys}\`. ` +
      `Load average before the run: ${Deno.loadavg()[0]?.toFixed(1)}`,
  };
}

/** Runs a part in its own process group, so that a crash or hang leaves nothing behind to disturb the next. */
async function* runPart(name: string, settings: Settings): AsyncGenerator<Report> {
  const inherited = Object.entries(Deno.env.toObject()).filter(([name]) => !/^(DRAFTY|ETCD)_/.test(name));
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-all", `${ROOT}bench/suite/parts.ts`, name, JSON.stringify(settings)],
    clearEnv: true,
    env: { ...Object.fromEntries(inherited), TMPDIR: settings.folder },
    stdin: "null",
    stdout: "piped",
    detached: true,
  }).spawn();
  const killGroup = () => {
    try {
      Deno.kill(-child.pid, "SIGKILL");
    } catch {
      // Every process has already exited.
    }
  };
  const exited = child.status.finally(killGroup);
  // Capturing listeners run first, so the nodes are killed before their folder is removed.
  addEventListener("unload", killGroup, { capture: true });
  const limitSeconds = (PARTS[name]?.isLong ? 600 : 90) + 30 * settings.timing.seconds;
  let timer = setTimeout(killGroup, limitSeconds * 1_000);
  try {
    for await (const line of readLines(child.stdout)) {
      clearTimeout(timer);
      timer = setTimeout(killGroup, limitSeconds * 1_000);
      yield JSON.parse(line);
    }
    const { code, signal } = await exited;
    if (signal !== null) {
      yield { error: `killed by ${signal}; the limit per measurement is ${limitSeconds} s` };
    } else if (code !== 0) yield { error: `exited with code ${code}` };
  } finally {
    clearTimeout(timer);
    killGroup();
    removeEventListener("unload", killGroup, { capture: true });
  }
}

async function publish(results: Results, out: string): Promise<void> {
  const write = (path: string, text: string) => {
    Deno.mkdirSync(dirname(`${out}/${path}`), { recursive: true });
    Deno.writeTextFileSync(`${out}/${path}`, text);
  };
  // One line per row keeps the file short and its diffs readable.
  write(RESULTS_PATH, `${JSON.stringify(results, null, 2).replace(/\n {8,}|\n {6}(?=\})/g, " ")}\n`);
  const files = renderFiles(addTargets(results), (path) => Deno.readTextFileSync(ROOT + path));
  for (const [path, text] of Object.entries(files)) write(path, text);
  const documents = Object.keys(files).filter((path) => path.endsWith(".md")).map((path) => `${out}/${path}`);
  await run(Deno.execPath(), ["fmt", "--config", `${ROOT}deno.json`, ...documents]);
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, {
    string: ["etcd", "baseline", "out", ...Object.keys(DEFAULTS)],
    boolean: ["help", "render"],
    unknown: (argument: string) => !argument.startsWith("-") || exitWithUsage(`unknown argument ${argument}`),
  });
  if (flags.help) return console.log(HELP);
  const out = `${flags.out ?? ROOT.slice(0, -1)}`;
  const saved = `${out}/${RESULTS_PATH}`;
  const results: Results = existsSync(saved) ? JSON.parse(Deno.readTextFileSync(saved)) : {};
  if (flags.render) return await publish(results, out);
  const parts = flags._.length > 0
    ? flags._.map(String).map((name) =>
      [name, PARTS[name] ?? exitWithUsage(`unknown part "${name}"`)] as const
    )
    : Object.entries(PARTS).filter(([, { optIn }]) => !optIn);

  const folder = Deno.makeTempDirSync({ prefix: "drafty-bench-" });
  addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
  bypassProxyForLoopback();
  for (const signal of interrupts()) Deno.addSignalListener(signal, () => Deno.exit(130));
  const settings = parseSettings(flags, folder);
  const provenance = await describeRun(settings);
  if (!provenance.fileSystem.journaled && flags.out === undefined) {
    exitWithUsage(
      `${
        dirname(folder)
      } has no journal, which flatters writes: set TMPDIR to a journaled ext4 or XFS, or pass --out`,
    );
  }
  log("building drafty");
  const artifact = await build(settings.programs.drafty, log);

  const failed: string[] = [];
  for (const [name, { title, needsEtcd }] of parts) {
    log(`${name}: starting`);
    try {
      const etcdVersion = needsEtcd ? await prepareEtcd(settings) : undefined;
      const result: PartResult = { title, ...provenance, artifact, etcdVersion, rows: [], errors: [] };
      for await (const sample of runPart(name, settings)) {
        if ("progress" in sample) {
          log(`${name}: ${sample.progress}`);
          continue;
        }
        addSample(result, sample);
        if ("error" in sample) log(`${name} failed: ${sample.error}`);
        else if (!sample.metric.detail) {
          log(
            `${name}: ${sample.metric.name}: ${sample.side} ${formatValue(sample.value, sample.metric.unit)}`,
          );
        }
      }
      if (result.rows.length > 0) results[name] = result;
      console.log(`\n${formatForTerminal(addTargets({ [name]: result })[name]!)}\n`);
      await publish(results, out);
      if (result.errors.length > 0) failed.push(name);
    } catch (error) {
      log(`${name} failed: ${error}`);
      failed.push(name);
    }
  }
  log(`results are in ${out}/bench/results/latest.md`);
  if (failed.length === 0) return;
  log(`to repeat the failed parts, run deno task bench ${failed.join(" ")}`);
  Deno.exitCode = 1;
}

if (import.meta.main) await main();
