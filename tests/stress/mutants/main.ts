/**
 * Mutation testing for code that the simulator's mutants do not reach: `deno task stress mutants [TOPIC...]`.
 *
 * Each `tests/stress/mutants/TOPIC.ts` lists realistic bugs as source edits. The runner applies one edit at a time to a
 * temporary copy of the checkout and expects the named test file to fail.
 *
 * @module
 */
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** A bug to inject. Paths are relative to the repository root. */
export interface SourceMutant {
  readonly name: string;
  readonly file: string;
  /** Must occur exactly once in `file`. */
  readonly find: string;
  readonly replace: string;
  /** The test file that must fail. */
  readonly test: string;
}

const ROOT = new URL("../../../", import.meta.url);
const NOT_COPIED = [".git", "build", "data", "drafty"];
const TEST_TIMEOUT_MS = 5 * 60_000;

/** Loads the mutants of the given topics, or of all topics if there are none. */
export async function loadMutants(topics: readonly string[] = []): Promise<SourceMutant[]> {
  const folder = new URL("tests/stress/mutants/", ROOT);
  const files = topics.length > 0
    ? topics.map((topic) => `${topic}.ts`)
    : [...Deno.readDirSync(folder)].map(({ name }) => name).filter((name) => name !== "main.ts");
  const modules = await Promise.all(files.sort().map((name) => import(new URL(name, folder).href)));
  return modules.flatMap((module) => module.default);
}

/** Returns the mutated text of the mutant's file. Throws if the edit no longer applies. */
export function mutate({ name, file, find, replace }: SourceMutant): string {
  const parts = Deno.readTextFileSync(new URL(file, ROOT)).split(find);
  if (parts.length === 2) return parts.join(replace);
  throw new Error(`mutant "${name}": "find" occurs ${parts.length - 1} times in ${file}, expected once`);
}

/** A mutant that does not load or that hangs is "inconclusive": no assertion has caught it. */
async function runTest(checkout: string, test: string): Promise<"passed" | "failed" | "inconclusive"> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "--allow-all", "--no-check", "--fail-fast", test],
    cwd: checkout,
    env: { NO_COLOR: "1" },
    signal: AbortSignal.timeout(TEST_TIMEOUT_MS),
  }).output();
  if (success) return "passed";
  return /FAILED \(\d/.test(new TextDecoder().decode(stdout)) ? "failed" : "inconclusive";
}

async function countCaught(mutants: readonly SourceMutant[], checkout: string): Promise<number> {
  let caught = 0;
  for (const [test, group] of Map.groupBy(mutants, ({ test }) => test)) {
    if (await runTest(checkout, test) !== "passed") {
      console.log(`${test} fails without a mutant; fix it first`);
      continue;
    }
    for (const mutant of group) {
      const path = `${checkout}/${mutant.file}`;
      Deno.writeTextFileSync(path, mutate(mutant));
      const result = await runTest(checkout, test);
      Deno.copyFileSync(new URL(mutant.file, ROOT), path);
      if (result === "failed") caught++;
      const label = { failed: "caught", passed: "SURVIVED", inconclusive: "INCONCLUSIVE" }[result];
      console.log(`${label}: ${mutant.name} (${test})`);
    }
  }
  return caught;
}

if (import.meta.main) {
  const mutants = await loadMutants(Deno.args);
  const checkout = Deno.makeTempDirSync({ prefix: "drafty-mutants-" });
  try {
    for (const { name } of Deno.readDirSync(ROOT)) {
      if (NOT_COPIED.includes(name)) continue;
      cpSync(fileURLToPath(ROOT) + name, `${checkout}/${name}`, { recursive: true });
    }
    const caught = await countCaught(mutants, checkout);
    console.log(`\n${caught} of ${mutants.length} mutants caught`);
    if (caught < mutants.length) Deno.exitCode = 1;
  } finally {
    Deno.removeSync(checkout, { recursive: true });
  }
}
