/**
 * `deno task stress availability`. The method is in `docs/internals/benchmarks.md`.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "@std/cli/parse-args";
import { interrupts } from "../../../src/cli/commands/demo/local_cluster.ts";
import { build } from "../../../tools/build.ts";
import { run } from "../../../bench/suite/measurement.ts";
import { buildSlowFsync } from "../../support/processes/slow_disk.ts";
import { FULL_TIMING, ROWS, runRow } from "./rows.ts";
import { type SystemName, SYSTEMS } from "./systems.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const RESULTS_PATH = "bench/results/availability.json";
const DOCUMENT_PATH = "bench/results/availability.md";
const LOG_FOLDER = "build/availability";
const SYSTEM_NAMES = Object.keys(SYSTEMS) as SystemName[];
const HELP = `Usage: deno task stress availability [OPTIONS]

Runs each row on three real processes. Exits with status 1 if drafty misses a requirement.
All rows take about six minutes per system, and need an idle host.
drafty's logs are saved in ${LOG_FOLDER}.

  --only ROW[,...]  run the rows whose names start with one of these
  --system NAME     drafty or etcd (default: both)
  --drafty PATH     another drafty.ts, bundle or executable (default: this checkout)
  --etcd PATH       the etcd binary (default: etcd on the PATH)
  --publish         update these rows in ${DOCUMENT_PATH}, and keep the others

Rows:
${Object.entries(ROWS).map(([name, { condition }]) => `  ${name.padEnd(18)}${condition}`).join("\n")}

Examples:
  deno task stress availability --etcd /opt/etcd/etcd --publish
  deno task stress availability --system drafty --only leader,rtt-150ms`;

/** By "SYSTEM ROW". */
type Results = Record<string, { verdict: string; text: string; source: string }>;

function exitWithUsage(message: string): never {
  console.error(`${message}; see deno task stress availability --help`);
  Deno.exit(2);
}

function log(text: string): void {
  console.error(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${text}`);
}

function select<Name extends string>(option: string, names: Name[], prefixes: unknown = ""): Name[] {
  const selected = `${prefixes}`.split(",").flatMap((prefix) => {
    const matches = names.filter((name) => name.startsWith(prefix));
    return matches.length > 0
      ? matches
      : exitWithUsage(`${option} must be one of ${names.join(", ")}, got "${prefix}"`);
  });
  return [...new Set(selected)];
}

async function prepare(system: SystemName, path: string | undefined, folder: string) {
  if (system === "etcd") {
    const program = path ?? "etcd";
    const output = await run(program, ["--version"])
      .catch(() => exitWithUsage(`cannot run ${program}; use --etcd PATH or --system drafty`));
    return { system, program, version: /etcd Version: (\S+)/.exec(output)?.[1] };
  }
  if (path !== undefined) {
    if (!existsSync(path)) {
      exitWithUsage(`--drafty must be an existing file, got ${path}`);
    }
    return { system, program: path, version: "(another build)" };
  }
  const program = `${folder}/drafty`;
  await build(program, console.error);
  const git = (...args: string[]) => run("git", ["-C", ROOT, ...args]);
  const isDirty = await git("status", "--porcelain", "--", "*.ts") !== "";
  return {
    system,
    program,
    version: await git("rev-parse", "--short=8", "HEAD") + (isDirty ? "-dirty" : ""),
  };
}

async function publish(measured: Results): Promise<void> {
  const resultsPath = ROOT + RESULTS_PATH;
  const documentPath = ROOT + DOCUMENT_PATH;
  const results: Results = {
    ...existsSync(resultsPath) && JSON.parse(Deno.readTextFileSync(resultsPath)),
    ...measured,
  };
  const rows = Object.entries(ROWS).map(([name, { condition, requirement }]) => {
    const cells = SYSTEM_NAMES.map((system) => results[`${system} ${name}`])
      .map((result) => result ? `**${result.verdict}**: ${result.text}` : "not measured");
    return [condition, requirement, ...cells];
  });
  const header = ["Condition", "Requirement", ...SYSTEM_NAMES];
  const table = [header, header.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join(
    "\n",
  );
  const sources = [...new Set(Object.values(results).map(({ source }) => source))].sort();
  const document = Deno.readTextFileSync(documentPath).replace(
    /(?<=<!-- availability -->).*?(?=<!-- \/availability -->)/s,
    () => `\n\n${table}\n\nOne run per row of ${sources.join(" and ")}.\n\n`,
  );
  Deno.writeTextFileSync(resultsPath, JSON.stringify(results, null, 2));
  Deno.writeTextFileSync(documentPath, document);
  await run(Deno.execPath(), ["fmt", "--config", `${ROOT}deno.json`, resultsPath, documentPath]);
  log(`updated ${DOCUMENT_PATH} and ${RESULTS_PATH}`);
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, {
    string: ["only", "system", ...SYSTEM_NAMES],
    boolean: ["help", "publish"],
    unknown: (argument: string) => exitWithUsage(`unknown argument ${argument}`),
  });
  if (flags.help) return console.log(HELP);
  const rows = select("--only", Object.keys(ROWS), flags.only);
  const systems = select("--system", SYSTEM_NAMES, flags.system);

  const folder = Deno.makeTempDirSync({ prefix: "drafty-availability-" });
  addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
  for (const signal of interrupts()) Deno.addSignalListener(signal, () => Deno.exit(130));
  Deno.mkdirSync(ROOT + LOG_FOLDER, { recursive: true });
  log("building");
  await buildSlowFsync(folder);
  const programs = await Promise.all(
    systems.map((system) => prepare(system, flags[system] as string | undefined, folder)),
  );
  const runs = rows.flatMap((name) => programs.map((program) => ({ ...program, name, row: ROWS[name]! })));
  const conditions = `${new Date().toISOString().slice(0, 10)}, ${navigator.hardwareConcurrency} cores`;

  const results: Results = {};
  // One at a time: on two cores, concurrent clusters starve each other into elections.
  for (const [index, { system, program, version, name, row }] of runs.entries()) {
    const title = `${system} ${name}`;
    log(`${title}: starting (${index + 1} of ${runs.length}, load average ${Deno.loadavg()[0]?.toFixed(1)})`);
    const timer = setInterval(() => log(`${title}: still running`), 30_000);
    const { ok, text, details, logs } = await runRow(row, system, { ...FULL_TIMING, program, folder });
    clearInterval(timer);
    const verdict = ok ? "pass" : row.isTarget ? "miss" : "fail";
    log([`${title}: ${verdict}: ${text}`, ...details].join("\n          "));
    results[title] = { verdict, text, source: `${system} ${version} (${conditions})` };
    if (system !== "drafty") continue;
    Deno.writeTextFileSync(`${ROOT}${LOG_FOLDER}/${name}.log`, `${logs}\n`);
    if (verdict === "fail") Deno.exitCode = 1;
  }

  for (const { name, system } of runs) {
    const { verdict, text } = results[`${system} ${name}`]!;
    console.log(`${name.padEnd(17)}${system.padEnd(8)}${verdict.toUpperCase()}  ${text}`);
  }
  if (flags.publish) await publish(results);
}

await main();
Deno.exit(); // a row that was abandoned may still have timers
