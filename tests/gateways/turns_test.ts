import { assertEquals, assertRejects } from "@std/assert";
import { Turns } from "../../src/gateways/kv_connect/turns.ts";

Deno.test("so many have their turn at once, the others in their order, also after one that fails", async () => {
  const turns = new Turns(2);
  const begun: number[] = [];
  const ends = Array.from({ length: 5 }, () => Promise.withResolvers<number>());
  const results = ends.map(({ promise }, i) =>
    turns.run(() => {
      begun.push(i);
      return promise;
    })
  );
  assertEquals(begun, [0, 1]);
  ends[1]?.reject(new Error("gone"));
  await assertRejects(() => results[1] ?? Promise.resolve(), Error, "gone");
  await Promise.resolve();
  assertEquals(begun, [0, 1, 2]);
  for (const i of [0, 2, 3, 4]) ends[i]?.resolve(i);
  assertEquals(await Promise.all([0, 2, 3, 4].map((i) => results[i])), [0, 2, 3, 4]);
  assertEquals(begun, [0, 1, 2, 3, 4]);
});
