import { assertEquals } from "@std/assert";
import { table } from "../../../src/cli/terminal/table.ts";

Deno.test("table() aligns wide, combining and coloured text", () => {
  const widths = { "abc": 3, "日本語": 6, "e\u0301": 1, "👩‍👩‍👧": 2, "🇸🇪": 2, "❤️": 2, "a\u200bb": 2, "µs": 2 };
  for (const [text, width] of Object.entries(widths)) {
    const format = (useColour: boolean) =>
      table(["database", "n"], [[{ text, style: "good" }, 1]], { columns: 80, useColour }).split("\n")[1];
    const padded = text + " ".repeat("database".length - width);
    assertEquals(format(false), `${padded}  1`);
    assertEquals(format(true), `\x1b[32m${padded}\x1b[0m  1`);
  }
});
