import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { RequestTable } from "../../../src/client/transport/connection.ts";

Deno.test("a table of requests is a map by number, also for those that wait while thousands come and go", () => {
  // How many requests come, and which of those that wait is over then: the oldest are over last, as watches are.
  const steps = fc.array(fc.record({ come: fc.nat(400), over: fc.array(fc.nat(3_000), { maxLength: 300 }) }));
  fc.assert(
    fc.property(steps, (steps) => {
      const table = new RequestTable<{ readonly number: number }>();
      const model = new Map<number, { readonly number: number }>();
      let last = 0;
      for (const { come, over } of steps) {
        for (let i = 0; i < come; i++) {
          const request = { number: ++last };
          table.add(request);
          model.set(last, request);
        }
        for (const back of over) {
          const number = last - back;
          const request = model.get(number);
          assertEquals(table.get(number), request);
          if (request === undefined) continue;
          table.delete(request);
          table.delete(request); // the second time nothing is there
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
