/** Each test has a process of its own, because only a process's first timers avoid `setTimeout`. */
import { assertEquals, assertLess } from "@std/assert";
import { testOnProcesses } from "../support/registration.ts";

const MODULE = import.meta.resolve("../../src/cli/light_timer.ts");

/** Resolves to the output of a program that calls `startLightTimer`. It must exit by itself. */
async function run(program: string): Promise<string> {
  const code = `import { startLightTimer } from "${MODULE}"; ${program}`;
  const args = ["eval", "--quiet", "--no-config", "--v8-flags=--expose-gc", code];
  const signal = AbortSignal.timeout(60_000);
  const { success, stdout } = await new Deno.Command(Deno.execPath(), { args, signal, stderr: "inherit" })
    .output();
  assertEquals(success, true);
  return new TextDecoder().decode(stdout);
}

for (const [name, earlierTimers] of [["first", 0], ["later", 1_000]] as const) {
  testOnProcesses(
    `a process's ${name} timers keep it alive until they have run or are cancelled`,
    async () => {
      const output = await run(`
      for (let i = 0; i < ${earlierTimers}; i++) startLightTimer(1, () => {})();
      startLightTimer(1, () => console.log("cancelled"))();
      startLightTimer(3_600_000, () => console.log("cancelled"))();
      startLightTimer(20.5, () => startLightTimer(0, () => console.log("ran")));
      gc();`);
      assertEquals(output, "ran\n");
    },
  );
}

testOnProcesses("cancelling a long timer every second for a day does not grow the heap", async () => {
  const grownBytes = await run(`
    const measure = (count) => {
      for (let i = 0; i < count; i++) startLightTimer(86_400_000, () => {})();
      gc();
      return Deno.memoryUsage().heapUsed;
    };
    const before = measure(1_000);
    console.log(String(measure(86_400) - before));`);
  assertLess(Number(grownBytes), 1_000_000);
});
