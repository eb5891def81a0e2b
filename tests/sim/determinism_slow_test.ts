/** A seed reproduces its run byte for byte, within and across processes. For scenarios, see `scenario_seeds_test.ts`. */
import { assertEquals, assertNotEquals } from "@std/assert";
import { formatTrace } from "../../sim/report/report.ts";
import { type RunResult, runSeed } from "../../sim/run.ts";
import { permitted } from "../support/cli/capture.ts";
import { slowTest } from "../support/slow.ts";
import { simCommand } from "./command_line.ts";

const { isAllowed, named } = await permitted("run", "read", "write");

const SEEDS = Array.from({ length: 12 }, (_, at) => at + 1);
const firstRuns = new Map<number, Promise<RunResult>>();

/** Returns the run that every test compares its own runs of `seed` with. */
function getFirstRun(seed: number): Promise<RunResult> {
  return firstRuns.getOrInsertComputed(seed, () => runSeed({ seed }));
}

slowTest("runSeed() is deterministic", async () => {
  for (const seed of SEEDS) {
    const first = await getFirstRun(seed);
    const second = await runSeed({ seed });
    assertEquals(second.traceHash, first.traceHash, `deno task sim --seed ${seed}`);
    assertEquals(second, first);
  }
});

slowTest("recording a trace does not change the run, and the trace text is deterministic", async () => {
  const silent = await getFirstRun(3);
  // From one call site, because a line can carry an error, whose stack names the caller.
  const recorded = [];
  for (let i = 0; i < 2; i++) recorded.push(await runSeed({ seed: 3, recordTrace: true }));
  const [first, second] = recorded;
  assertEquals(first!.traceHash, silent.traceHash);
  assertEquals(second!.lines, first!.lines);
});

slowTest("different seeds produce different traces", async () => {
  const hashes = await Array.fromAsync(SEEDS, async (seed) => (await getFirstRun(seed)).traceHash);
  assertEquals(new Set(hashes).size, hashes.length);
});

slowTest("omitting one fault changes the trace", async () => {
  const whole = await getFirstRun(2);
  const { settings: override, plan } = whole;
  assertEquals((await runSeed({ seed: 2, override, plan })).traceHash, whole.traceHash);
  // Omit a power cut: an operator action might have had no effect.
  const cut = plan.findIndex(({ fault }) => fault.kind === "powerCut");
  const without = plan.filter((_, at) => at !== cut);
  assertNotEquals((await runSeed({ seed: 2, override, plan: without })).traceHash, whole.traceHash);
});

Deno.test({
  name: named("deno task sim --trace writes the same trace in a new process as in this one"),
  ignore: !isAllowed,
  fn: async () => {
    const directory = await Deno.makeTempDir();
    try {
      // Processes differ in hash seeds, memory addresses and wall-clock time.
      const written = await traceOf(8, `${directory}/trace.txt`);
      const { lines } = await runSeed({ seed: 8, recordTrace: true });
      const { traceHash } = await getFirstRun(8);
      assertEquals(written, [...formatTrace(lines), `trace hash ${traceHash}\n`].join("\n"));
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});

async function traceOf(seed: number, path: string): Promise<string> {
  const { success, stderr } = await simCommand("--seed", `${seed}`, "--trace", path, "--json").output();
  assertEquals(success, true, new TextDecoder().decode(stderr));
  return await Deno.readTextFile(path);
}
