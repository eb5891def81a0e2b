import { assertEquals, assertThrows } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { encodeTupleKey, type KeyPart } from "../../../src/client/mod.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import { keyText, typedKey, typedKeys } from "../../../src/cli/formats/key_syntax.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/key_syntax.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();

function given(values: Record<string, string> = {}, ...flags: string[]) {
  return { flags: new Set(flags), values: new Map(Object.entries(values)) };
}

Deno.test("a key is its text among the plain keys; one that begins with [ is a tuple in a database", () => {
  assertEquals(typedKey(given(), "colour"), { space: "", bytes: encoder.encode("colour") });
  const tuple = encodeTupleKey(["users", 1]);
  assertEquals(typedKey(given(), '["users",1]'), { space: "default", bytes: tuple });
  assertEquals(typedKey(given({ db: "shop" }), '["users",1]'), { space: "shop", bytes: tuple });
  assertEquals(typedKey(given({}, "native"), "[x"), { space: "", bytes: encoder.encode("[x") });
  assertEquals(typedKey(given({}, "escaped"), "[\\xff"), { space: "", bytes: new Uint8Array([0x5b, 0xff]) });
});

Deno.test("every tuple can be typed as it is shown", () => {
  const part = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.double(),
    fc.bigInt(),
    fc.boolean(),
    fc.uint8Array({ maxLength: 8 }),
  );
  fc.assert(fc.property(fc.array<KeyPart>(part, { maxLength: 4 }), (parts) => {
    const bytes = encodeTupleKey(parts);
    const shown = keyText("default", bytes);
    assertEquals(typedKey(given(), shown).bytes, bytes, shown);
    assertEquals(/[\p{Cc}]/u.test(shown), false, "nothing in it moves a cursor");
  }));
});

Deno.test("what is no key is refused with what would be one", () => {
  const cases = [
    ["invalid-json", given(), '["users"'],
    ["null-part", given(), "[null]"],
    ["invalid-hex", given(), '[{"hex":"0"}]'],
    ["unsafe-integer", given(), "[9007199254740993]"],
    ["plain-key-in-database", given({ db: "shop" }), "colour"],
    ["conflicting-options", given({ db: "shop" }, "native"), "colour"],
  ] as const;
  for (const [name, options, word] of cases) {
    golden(name, assertThrows(() => typedKey(options, word), UsageError).message);
  }
  golden("mixed-databases", assertThrows(() => typedKeys(given(), ["a", '["a"]']), UsageError).message);
});

Deno.test("a key in a database that is no tuple is shown as its bytes", () => {
  assertEquals(keyText("default", Uint8Array.of(0x77, 1)), '{"no_tuple":"7701"}');
});
