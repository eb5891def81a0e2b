import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { RequestTable } from "../../../src/client/transport/request_table.ts";

Deno.test("RequestTable behaves like a Map, including for long-lived requests", () => {
  // Each step adds requests and removes some by offset from the newest, so old ones linger as watches do.
  const steps = fc.array(
    fc.record({ addCount: fc.nat(400), removals: fc.array(fc.nat(3_000), { maxLength: 300 }) }),
  );
  fc.assert(
    fc.property(steps, (steps) => {
      const table = new RequestTable<{ readonly number: number }>();
      const model = new Map<number, { readonly number: number }>();
      let last = 0;
      for (const { addCount, removals } of steps) {
        for (let i = 0; i < addCount; i++) {
          const request = { number: ++last };
          table.add(request);
          model.set(last, request);
        }
        for (const offset of removals) {
          const number = last - offset;
          const request = model.get(number);
          assertEquals(table.get(number), request);
          if (request === undefined) continue;
          table.delete(request);
          table.delete(request); // idempotent
          model.delete(number);
        }
        assertEquals(table.size, model.size);
      }
      assertEquals(table.all(), [...model.values()]);
      table.clear();
      assertEquals([table.size, table.all().length, table.get(last)], [0, 0, undefined]);
    }),
    { numRuns: 50 },
  );
});
