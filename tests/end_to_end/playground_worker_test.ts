/** Needs its own process, because the worker must be the first to load packraft, as it is in a browser. */
import { assertEquals } from "@std/assert";

Deno.test("the playground's worker never tries to generate code", async () => {
  const original = globalThis.Function;
  let attempts = 0;
  globalThis.Function = new Proxy(original, {
    construct(target, args) {
      attempts++;
      return Reflect.construct(target, args);
    },
  });
  try {
    await import("../../sim/playground/worker.ts");
    const { record } = await import("../../sim/playground/record.ts");
    await record("", 1_000);
  } finally {
    globalThis.Function = original;
  }
  assertEquals(attempts, 0);
});
