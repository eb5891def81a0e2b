import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { Fifo } from "../../../packraft/mod.ts";

Deno.test("Fifo matches an array under random pushes and shifts", async () => {
  const step = fc.record({ pushed: fc.nat({ max: 100 }), taken: fc.nat({ max: 100 }) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const fifo = new Fifo<number>();
      const model: number[] = [];
      let next = 0;
      for (const { pushed, taken } of steps) {
        for (let i = 0; i < pushed; i++) {
          fifo.push(next);
          model.push(next++);
        }
        for (let i = 0; i < taken; i++) assertEquals(fifo.shift(), model.shift());
        assertEquals([fifo.length, fifo.first, fifo.last], [model.length, model[0], model.at(-1)]);
      }
    }),
    { numRuns: 200 },
  );
});

Deno.test("Fifo is empty and usable after clear()", () => {
  const fifo = new Fifo<string>();
  for (let i = 0; i < 100; i++) fifo.push(`old ${i}`);
  for (let i = 0; i < 20; i++) fifo.shift();
  fifo.clear();
  assertEquals([fifo.length, fifo.first, fifo.last, fifo.shift()], [0, undefined, undefined, undefined]);
  fifo.push("new");
  assertEquals([fifo.length, fifo.shift(), fifo.length], [1, "new", 0]);
});

Deno.test("Fifo handles a million items with half of them queued", () => {
  const fifo = new Fifo<number>();
  const half = 500_000;
  for (let i = 0; i < half; i++) fifo.push(i);
  let isInOrder = true;
  for (let i = half; i < 2 * half; i++) {
    fifo.push(i);
    isInOrder &&= fifo.shift() === i - half;
  }
  assertEquals([isInOrder, fifo.length, fifo.first], [true, half, half]);
});
