import { assertEquals, assertThrows } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import { quoted, splitWords } from "../../../src/cli/repl/tokenizer.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/tokenizer.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const LINES: readonly (readonly [line: string, words: string[]])[] = [
  ["", []],
  ["  put  k\tv ", ["put", "k", "v"]],
  [`put k "two  words"`, ["put", "k", "two  words"]],
  [`put 'my key' ""`, ["put", "my key", ""]],
  [`set motto it's "fine"`, ["set", "motto", "it's", "fine"]],
  [`get --escaped \\xff\\\\`, ["get", "--escaped", "\\xff\\\\"]],
  [`put k "say \\"hi\\" \\\\ \\n"`, ["put", "k", 'say "hi" \\ \\n']],
  [`put k '\\"'`, ["put", "k", '\\"']],
  [`put k --from="my file.txt"`, ["put", "k", "--from=my file.txt"]],
  [`set k a="b c"`, ["set", "k", 'a="b', 'c"']],
];

for (const [line, words] of LINES) {
  Deno.test(`splitWords() splits ${line} into ${JSON.stringify(words)}`, () => {
    assertEquals(splitWords(line), words);
  });
}

Deno.test("an unclosed quote is a usage error with a hint", () => {
  golden("unclosed-quote", assertThrows(() => splitWords(`put k 'two words`), UsageError).message);
});

Deno.test("quoted words round-trip with either quote character", async () => {
  const quotes = fc.constantFrom('"', "'");
  const texts = fc.oneof(
    fc.string(),
    fc.string({ unit: fc.constantFrom("a", " ", '"', "'", "\\", "=", "-") }),
  );
  await fc.assert(
    fc.property(fc.array(texts), quotes, (words, quote) => {
      assertEquals(splitWords(`-- ${words.map((word) => quoted(word, quote)).join(" ")}`), ["--", ...words]);
    }),
    { examples: [[["--a='"], '"']] },
  );
});

Deno.test("splitting a maximum-size value does not take quadratic time", () => {
  for (const value of ["x".repeat(2 ** 20), `[${'"x",'.repeat(2 ** 18)}`]) {
    assertEquals(splitWords(`put k ${value}`).at(-1), value);
  }
});

Deno.test("text after a closing quote is rejected, because dropping the quotes would change the value", () => {
  golden("partly-quoted", assertThrows(() => splitWords(`put k "a":1`), UsageError).message);
});
