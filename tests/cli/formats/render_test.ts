import { assert, assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { bytesToJson } from "../../../src/cli/formats/json.ts";
import { escapeBytes, unescapeBytes } from "../../../src/cli/formats/render.ts";
import { slowTest } from "../../support/slow.ts";

slowTest("escapeBytes() returns one printable line that unescapeBytes() reverses", async () => {
  const anyBytes = fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc.string({ unit: "binary", maxLength: 40 }).filter((text) => text.isWellFormed())
      .map((text) => new TextEncoder().encode(text)),
  );
  await fc.assert(fc.property(anyBytes, (bytes) => {
    const line = escapeBytes(bytes);
    assert(!/[\p{Cc}\p{Zl}\p{Zp}]/u.test(line), line);
    assertEquals(unescapeBytes(line), bytes.slice());
  }));
});

Deno.test("escapeBytes() preserves text in any script and escapes control characters", () => {
  const line = (text: string) => escapeBytes(new TextEncoder().encode(text));
  assertEquals(line("日本 é 🙂 a=b"), "日本 é 🙂 a=b");
  const joined = ["\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645", "👩\u200d🚒", "e\u0301", "❤\ufe0f"];
  for (const text of joined) assertEquals(line(text), text);
  assertEquals(line("\x1b[31mred\u202e"), "\\x1b[31mred\\xe2\\x80\\xae");
});

Deno.test("unescapeBytes() rejects invalid escapes", () => {
  for (const line of ["\\", "\\x1", "a\\q", "\\xzz", "ok\\"]) {
    assertEquals(unescapeBytes(line), undefined, line);
  }
});

Deno.test("bytesToJson() returns a string for valid UTF-8 and hex otherwise", () => {
  assertEquals(bytesToJson(new TextEncoder().encode("é\n")), "é\n");
  assertEquals(bytesToJson(new Uint8Array([0xc3, 0x28])), { hex: "c328" });
});
