/**
 * Golden files hold the text that tests expect from the product, so that rewording a message does not mean editing
 * tests. Regenerate them with `deno task test:all --update-golden`, or for one file with
 * `DRAFTY_UPDATE_GOLDEN=1 deno test -A FILE`, then review the diff.
 *
 * A golden file is a list of sections, each introduced by a line `-- name --`. Tests import it as text, so they need
 * no read permission. To add one, create it empty and regenerate it.
 *
 * @module
 */
import { assertEquals } from "@std/assert";

const VARIABLE = "DRAFTY_UPDATE_GOLDEN";
const UPDATE = Deno.permissions.querySync({ name: "env", variable: VARIABLE }).state === "granted" &&
  Deno.env.get(VARIABLE) === "1";

/** Asserts that `actual` equals the section called `name`. An array is compared as one line per element. */
export type AssertGolden = (name: string, actual: string | readonly string[]) => void;

/**
 * Returns the assertion for `testdata/NAME.golden`, next to the calling `NAME_test.ts`.
 *
 * @param test The test module's `import.meta`.
 * @param content The golden file, imported `with { type: "text" }`.
 */
export function goldenFile(test: ImportMeta, content: string): AssertGolden {
  const url = new URL(test.url.replace(/(\w+?)(_test)?\.ts$/, "testdata/$1.golden"));
  const parts = content.split(/^-- (.*) --\n/m).slice(1);
  const sections = new Map<string, string>();
  for (let i = 0; i < parts.length; i += 2) sections.set(parts[i]!, parts[i + 1]!);
  const updated = new Set<string>();

  return (name, actual) => {
    const text = `${typeof actual === "string" ? actual : actual.join("\n")}\n`;
    // Only the first use of a name updates it, so later uses still have to agree with it.
    if (UPDATE && !updated.has(name) && sections.get(name) !== text) {
      sections.set(name, text);
      Deno.writeTextFileSync(url, [...sections].map(([name, text]) => `-- ${name} --\n${text}`).join(""));
    }
    updated.add(name);
    assertEquals(text, sections.get(name), `"${name}" in ${url}; if intended, rerun with ${VARIABLE}=1`);
  };
}
