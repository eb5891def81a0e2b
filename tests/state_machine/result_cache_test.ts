import { assertEquals } from "@std/assert";
import fc from "../../tools/fast_check.ts";
import { KeptResults } from "../../src/state_machine/result_cache.ts";

function entriesOf(results: KeptResults<string>): [number, string][] {
  const entries: [number, string][] = [];
  results.forEach((sequence, result) => entries.push([sequence, result]));
  return entries;
}

Deno.test("KeptResults is a map in the order of its keys, and a copy of it stays as it was", () => {
  const steps = fc.array(fc.oneof(fc.nat(60), fc.constant("shift" as const)), {
    maxLength: 200,
    size: "max",
  });
  fc.assert(fc.property(steps, (steps) => {
    const results = new KeptResults<string>();
    let model: [number, string][] = [];
    for (const [turn, step] of steps.entries()) {
      const [copy, before] = [results.copy(), [...model]];
      if (step === "shift") assertEquals(results.shift(), model.shift()?.[1]);
      else {
        assertEquals(results.get(step), new Map(model).get(step));
        if (results.get(step) !== undefined) continue;
        results.add(step, `${turn}`);
        model.push([step, `${turn}`]);
        model = model.toSorted(([a], [b]) => a - b);
      }
      assertEquals([entriesOf(results), results.size, results.lowest], [
        model,
        model.length,
        model[0]?.[0] ?? Infinity,
      ]);
      assertEquals(entriesOf(copy), before);
    }
  }));
});
