/** A short run of `deno task stress http`. */
import { assertEquals } from "@std/assert";
import { slowTest } from "../../support/slow.ts";
import { fuzz } from "./fuzz.ts";

slowTest("fuzzed connections cause no crash, hang or leak", async () => {
  const counts = await fuzz(1, 3_000);
  const expected = [
    "200",
    "400",
    "503",
    "protocolError",
    "frameSizeError",
    "compressionError",
    "streamClosed",
  ];
  assertEquals(expected.filter((outcome) => !(outcome in counts)), [], "the fuzzer no longer reaches these");
});
