import { assertEquals } from "@std/assert";
import fc from "../support/fast_check.ts";
import { ResultCache } from "../../src/state_machine/result_cache.ts";

function entriesOf(results: ResultCache<string>): [number, string][] {
  const entries: [number, string][] = [];
  results.forEach((sequence, result) => entries.push([sequence, result]));
  return entries;
}

Deno.test("ResultCache behaves like a sorted map, and its copies are independent", async () => {
  const steps = fc.array(fc.oneof(fc.nat(60), fc.constant("shift" as const)), {
    maxLength: 200,
    size: "max",
  });
  await fc.assert(fc.property(steps, (steps) => {
    const results = new ResultCache<string>();
    let model: [number, string][] = [];
    for (const [i, step] of steps.entries()) {
      const copy = results.copy();
      const before = [...model];
      if (step === "shift") assertEquals(results.shift(), model.shift()?.[1]);
      else {
        assertEquals(results.get(step), new Map(model).get(step));
        if (results.get(step) !== undefined) continue;
        results.add(step, `${i}`);
        model.push([step, `${i}`]);
        model = model.toSorted(([a], [b]) => a - b);
      }
      assertEquals(
        [entriesOf(results), results.size, results.lowest],
        [model, model.length, model[0]?.[0] ?? Infinity],
      );
      assertEquals(entriesOf(copy), before);
    }
  }));
});
