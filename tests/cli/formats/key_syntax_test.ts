import { assertEquals, assertThrows } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { encodeTupleKey, type KeyPart } from "../../../src/client/mod.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import { formatKey, parseKey, parseKeys } from "../../../src/cli/formats/key_syntax.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/key_syntax.golden" with { type: "text" };
import { slowTest } from "../../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();

function createArgs(values: Record<string, string> = {}, ...flags: string[]) {
  return { ...values, ...Object.fromEntries(flags.map((name) => [name, true])) };
}

Deno.test("a key starting with [ is a tuple in a database, and any other is a plain key", () => {
  assertEquals(parseKey(createArgs(), "colour"), { database: "", bytes: encoder.encode("colour") });
  const tuple = encodeTupleKey(["users", 1]);
  assertEquals(parseKey(createArgs(), '["users",1]'), { database: "default", bytes: tuple });
  assertEquals(parseKey(createArgs({ db: "shop" }), '["users",1]'), { database: "shop", bytes: tuple });
  assertEquals(parseKey(createArgs({}, "native"), "[x"), { database: "", bytes: encoder.encode("[x") });
  assertEquals(parseKey(createArgs({}, "escaped"), "[\\xff"), {
    database: "",
    bytes: new Uint8Array([0x5b, 0xff]),
  });
});

slowTest("every tuple round-trips through formatKey() and parseKey()", async () => {
  const part = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.double(),
    fc.bigInt(),
    fc.boolean(),
    fc.uint8Array({ maxLength: 8 }),
  );
  await fc.assert(fc.property(fc.array<KeyPart>(part, { maxLength: 4 }), (parts) => {
    const bytes = encodeTupleKey(parts);
    const shown = formatKey("default", bytes);
    assertEquals(parseKey(createArgs(), shown).bytes, bytes, shown);
    assertEquals(/[\p{Cc}]/u.test(shown), false, "contains control characters");
  }));
});

Deno.test("an invalid key is rejected with the expected syntax", () => {
  const cases = [
    ["invalid-json", createArgs(), '["users"'],
    ["null-part", createArgs(), "[null]"],
    ["invalid-hex", createArgs(), '[{"hex":"0"}]'],
    ["unsafe-integer", createArgs(), "[9007199254740993]"],
    ["plain-key-in-database", createArgs({ db: "shop" }, "escaped"), "colour"],
    ["conflicting-options", createArgs({ db: "shop" }, "native"), "colour"],
  ] as const;
  for (const [name, options, word] of cases) {
    golden(name, assertThrows(() => parseKey(options, word), UsageError).message);
  }
  golden("mixed-databases", assertThrows(() => parseKeys(createArgs(), ["a", '["a"]']), UsageError).message);
});

Deno.test("a database key that is not a valid tuple is shown as hex", () => {
  assertEquals(formatKey("default", Uint8Array.of(0x77, 1)), '{"invalid_tuple":"7701"}');
});
