import { assertEquals } from "@std/assert";
import { startOf } from "../../../src/replica/requests/truncate.ts";

Deno.test("a text is cut by its bytes, and never keeps half of a character", () => {
  assertEquals([startOf("abc", 3), startOf("abc", 2), startOf("!😀😀", 8)], ["abc", "ab", "!😀"]);
  assertEquals(startOf("a\ud83d", 4), "a\ufffd");
});
