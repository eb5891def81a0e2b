import { assert, assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { jsonOf } from "../../../src/cli/formats/json.ts";
import { bytesOfLine, lineOf } from "../../../src/cli/formats/render.ts";

Deno.test("lineOf() is one printable line from which the bytes can be told", () => {
  const anyBytes = fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc.string({ unit: "binary", maxLength: 40 }).filter((text) => text.isWellFormed())
      .map((text) => new TextEncoder().encode(text)),
  );
  fc.assert(fc.property(anyBytes, (bytes) => {
    const line = lineOf(bytes);
    assert(!/[\p{Cc}\p{Zl}\p{Zp}]/u.test(line), line);
    assertEquals(bytesOfLine(line), bytes.slice());
  }));
});

Deno.test("lineOf() leaves text in any language as it is and disarms what moves a terminal", () => {
  const line = (text: string) => lineOf(new TextEncoder().encode(text));
  assertEquals(line("日本 é 🙂 a=b"), "日本 é 🙂 a=b");
  const joined = ["\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645", "👩\u200d🚒", "e\u0301", "❤\ufe0f"];
  for (const text of joined) assertEquals(line(text), text);
  assertEquals(line("\x1b[31mred\u202e"), "\\x1b[31mred\\xe2\\x80\\xae");
});

Deno.test("bytesOfLine() refuses what lineOf() never makes", () => {
  for (const line of ["\\", "\\x1", "a\\q", "\\xzz", "ok\\"]) {
    assertEquals(bytesOfLine(line), undefined, line);
  }
});

Deno.test("jsonOf() is text where the bytes are text, else their hex digits", () => {
  assertEquals(jsonOf(new TextEncoder().encode("é\n")), "é\n");
  assertEquals(jsonOf(new Uint8Array([0xc3, 0x28])), { hex: "c328" });
});
