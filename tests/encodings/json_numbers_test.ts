/** Which numbers of a JSON text would change, and where they are. */
import { assertEquals } from "@std/assert";
import { describeChangedNumber } from "../../src/encodings/mod.ts";
import fc from "../support/fast_check.ts";

Deno.test("whatever JavaScript prints is accepted again", async () => {
  await fc.assert(fc.property(fc.jsonValue(), fc.bigInt(-(2n ** 75n), 2n ** 75n), (value, integer) => {
    assertEquals(describeChangedNumber(JSON.stringify([value, Number(integer), `"${integer}`])), undefined);
  }));
});

Deno.test("a changed number is reported with its path", () => {
  for (
    const [json, expected] of [
      ["-9007199254740993", "-9007199254740993 would become -9007199254740992"],
      ["[1000000000000000000000]", "1000000000000000000000 at [0] would become 1e+21"],
      ['{"a":[1,2], "b c" : [true,"],\\\\",{}, -1E+400]}', '-1E+400 at ["b c"][3] would become -Infinity'],
    ] as const
  ) {
    assertEquals(describeChangedNumber(json), `the number ${expected}`);
  }
});
