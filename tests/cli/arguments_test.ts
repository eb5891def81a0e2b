/** Keys and values must be passed through verbatim; `parseArgs` would coerce these. */
import { assertEquals, assertRejects } from "@std/assert";
import { flag, option, parseArguments } from "../../src/cli/arguments.ts";
import { UsageError } from "../../src/cli/errors.ts";
import { duration } from "../../src/cli/values.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/arguments.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const OPTIONS = { json: flag(""), prefix: option("TEXT", "") };
const WORDS = ["007", "0x10", "1e3", "-5", "-", "true", "false", ":", ":a", "a=b", "a\nb"];

Deno.test("arguments are preserved verbatim after a flag, as an option value and after --", async () => {
  for (const word of WORDS) {
    for (const prefix of [["--prefix", word], [`--prefix=${word}`]]) {
      assertEquals(await parseArguments(["--json", word, ...prefix, "", "--", word, "--json"], OPTIONS), {
        words: [word, "", word, "--json"],
        args: { json: true, prefix: word, sources: { prefix: { name: "--prefix", text: word } } },
        wantsHelp: false,
      });
    }
  }
});

Deno.test("variant spellings of a known option are rejected", async () => {
  for (
    const arg of [
      "--no-json",
      "--no-prefix=a",
      "--prefix.a=b",
      "--=a",
      "--_",
      "--__proto__",
      "-json",
      "--\na",
    ]
  ) {
    const { message } = await assertRejects(
      () => parseArguments([arg], OPTIONS),
      UsageError,
      arg.split("=")[0]?.replace("\n", "\\n"),
    );
    golden(JSON.stringify(arg), message);
  }
});

Deno.test("-h requests help unless it is an option value", async () => {
  const help = await parseArguments(["-h"], OPTIONS);
  const value = await parseArguments(["--prefix", "-h"], OPTIONS);
  assertEquals([help.wantsHelp, value.wantsHelp, value.args.prefix], [true, false, "-h"]);
});

Deno.test("an option with a single dash gets its own spelling as the hint", async () => {
  const findHint = () => Promise.resolve("it belongs to another command");
  await assertRejects(() => parseArguments(["-json"], OPTIONS, findHint), UsageError, "did you mean --json?");
});

Deno.test("a fraction of a millisecond is rounded up, but a floating-point error is not", () => {
  const parsed = ["0.2ms", "1.0001s", "1.1h"].map((text) => duration(0)(text, "--delay"));
  assertEquals(parsed, [1, 1_001, 3_960_000]);
});
