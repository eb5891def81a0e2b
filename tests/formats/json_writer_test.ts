import { assertEquals } from "@std/assert";
import { encodeV8, runToEnd } from "../../src/encodings/mod.ts";
import { formatWithValue, JsonWriter } from "../../src/formats/mod.ts";
import { bytesToJson } from "../../src/text/mod.ts";
import fc from "../support/fast_check.ts";

const toText = (writer: JsonWriter) => new TextDecoder().decode(writer.view());

Deno.test("every byte is written as JSON.stringify would write it", () => {
  for (let byte = 0; byte < 256; byte++) {
    const value = Uint8Array.of(0x61, byte, 0x62);
    assertEquals(
      new JsonWriter().bytes(value).view(),
      new TextEncoder().encode(JSON.stringify(bytesToJson(value))),
    );
  }
});

Deno.test("integers are exact up to the largest safe one", () => {
  const powers = Array.from({ length: 16 }, (_, exponent) => 10 ** exponent);
  const largest = Array.from({ length: 20 }, (_, less) => Number.MAX_SAFE_INTEGER - less);
  for (const value of [...powers, ...powers.map((power) => power - 1), ...largest, undefined]) {
    assertEquals(toText(new JsonWriter().integer(value)), `${value ?? null}`);
  }
});

Deno.test("text stays whole wherever the buffer has to grow", async () => {
  const piece = fc.tuple(fc.constantFrom("x", "я", "漢", "🦕", "x🦕"), fc.nat(700));
  await fc.assert(fc.property(fc.array(piece), (pieces) => {
    const texts = pieces.map(([text, count]) => text.repeat(count));
    assertEquals(toText(texts.reduce((writer, text) => writer.text(text), new JsonWriter())), texts.join(""));
  }));
});

Deno.test("a conversion that is paused keeps its text while another runs", () => {
  const format = (id: number, json: unknown) =>
    formatWithValue({ id }, { encoding: "v8", value: encodeV8(json) });
  const json = Array.from({ length: 50_000 }, (_, i) => i);
  runToEnd(format(0, 0));
  const paused = format(1, json);
  assertEquals(paused.next().done, false);
  assertEquals(runToEnd(format(2, 0)), '{"id":2,"json":0}');
  assertEquals(runToEnd(paused), JSON.stringify({ id: 1, json }));
});
