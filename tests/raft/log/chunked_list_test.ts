import { assertEquals } from "@std/assert";
import { ChunkedList } from "../../../src/raft/log/entry_list.ts";
import fc from "../../support/fast_check.ts";

Deno.test("ChunkedList behaves like an array, including at chunk boundaries", async () => {
  const step = fc.tuple(
    fc.constantFrom("push", "push", "set", "truncate", "dropFirst"),
    fc.constantFrom(0, 1, 4_095, 4_096, 4_097, 8_192),
  );
  await fc.assert(fc.property(fc.array(step, { maxLength: 15 }), (steps) => {
    const list = new ChunkedList<number>();
    const model: number[] = [];
    let next = 0;
    for (const [kind, wanted] of steps) {
      const count = Math.min(wanted, model.length);
      if (kind === "push") { for (let i = 0; i < wanted; i++) list.push(model[model.length] = next++); }
      if (kind === "set" && count < model.length) list.set(count, model[count] = next++);
      if (kind === "truncate") list.truncate(model.length = count);
      if (kind === "dropFirst") list.dropFirst(model.splice(0, count).length);
      assertEquals(model.findIndex((item, position) => list.at(position) !== item), -1);
      assertEquals([list.length, list.at(-1), list.at(model.length)], [model.length, undefined, undefined]);
    }
  }));
});
