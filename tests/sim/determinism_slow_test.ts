/** A seed reproduces its run byte for byte, within and across processes. */
import { assertEquals, assertNotEquals } from "@std/assert";
import { runSeed } from "../../sim/run.ts";
import { runScenario, SCENARIOS } from "../../sim/scenarios/mod.ts";
import { permitted } from "../support/cli/capture.ts";
import { slowTest } from "../support/slow.ts";
import { simCommand } from "./command_line.ts";

const { isAllowed, named } = await permitted("run", "read", "write");

slowTest("runSeed() is deterministic", async () => {
  for (let seed = 1; seed <= 12; seed++) {
    const first = await runSeed({ seed });
    const second = await runSeed({ seed });
    assertEquals(second.traceHash, first.traceHash, `deno task sim --seed ${seed}`);
    assertEquals(second, first);
  }
});

slowTest("recording a trace does not change the run, and the trace text is deterministic", async () => {
  const silent = await runSeed({ seed: 3 });
  // From one call site, because a line can carry an error, whose stack names the caller.
  const recorded = [];
  for (let i = 0; i < 2; i++) recorded.push(await runSeed({ seed: 3, recordTrace: true }));
  const [first, second] = recorded;
  assertEquals(first!.traceHash, silent.traceHash);
  assertEquals(second!.lines, first!.lines);
});

slowTest("different seeds produce different traces", async () => {
  const hashes = await Array.fromAsync(
    { length: 12 },
    async (_, seed) => (await runSeed({ seed, override: { safetyMs: 3_000 } })).traceHash,
  );
  assertEquals(new Set(hashes).size, hashes.length);
});

slowTest("omitting one fault changes the trace", async () => {
  const whole = await runSeed({ seed: 2 });
  const { settings: override, plan } = whole;
  assertEquals((await runSeed({ seed: 2, override, plan })).traceHash, whole.traceHash);
  // Omit a power cut: an operator action might have had no effect.
  const cut = plan.findIndex(({ fault }) => fault.kind === "powerCut");
  const without = plan.filter((_, at) => at !== cut);
  assertNotEquals((await runSeed({ seed: 2, override, plan: without })).traceHash, whole.traceHash);
});

slowTest("runScenario() is deterministic", () => {
  for (const scenario of SCENARIOS) {
    assertEquals(runScenario(scenario, 7).traceHash, runScenario(scenario, 7).traceHash, scenario.name);
  }
});

Deno.test({
  name: named("deno task sim --trace writes the same bytes in two processes"),
  ignore: !isAllowed,
  fn: async () => {
    const directory = await Deno.makeTempDir();
    try {
      // Processes differ in hash seeds, memory addresses and wall-clock time.
      const traces = await Promise.all([1, 2].map((i) => traceOf(8, `${directory}/${i}.txt`)));
      assertEquals(traces[1], traces[0]);
      const { traceHash } = await runSeed({ seed: 8 });
      assertEquals(traces[0]?.trimEnd().split("\n").at(-1), `trace hash ${traceHash}`);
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
