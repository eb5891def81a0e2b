import { assertEquals } from "@std/assert";
import { truncateUtf8 } from "../../packraft/mod.ts";

Deno.test("truncateUtf8() limits bytes without splitting a character", () => {
  assertEquals(
    [truncateUtf8("abc", 3), truncateUtf8("abc", 2), truncateUtf8("!😀😀", 8)],
    ["abc", "ab", "!😀"],
  );
  assertEquals(truncateUtf8("a\ud83d", 4), "a\ufffd");
});
