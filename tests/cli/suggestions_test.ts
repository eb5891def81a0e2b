/**
 * A typo never runs or suggests a destructive command. This covers the REPL, which also uses `parseCommandLine`.
 */
import { assert, assertEquals, assertNotMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { parseCommandLine } from "../../src/cli/command_line.ts";
import { COMMANDS } from "../../src/cli/commands.ts";
import { nearest, suggestion, UsageError } from "../../src/cli/errors.ts";
import { run } from "../support/cli/capture.ts";

const parse = (...positionals: string[]) => parseCommandLine(COMMANDS, positionals);

Deno.test("words that could mean a key or a member are rejected", async () => {
  for (const word of ["remove", "REMOVE", "rm"]) await assertRejects(() => parse(word, "3"), UsageError);
  const { message } = await assertRejects(() => parse("delete", "member", "3"), UsageError);
  assertNotMatch(message, /--node 3/);
});

Deno.test("no typo of a destructive command or option leads to a suggestion of one", async () => {
  const names = ["recover", "adopt", "delete", "deregister", "import", "--new-cluster", "--insecure"];
  // Derived from a real suggestion, so that rewording it cannot make this test vacuous.
  const [prefix] = (await suggestion("statux", ["status"])).split("status");
  assert(prefix);
  const forbidden = new RegExp(`${RegExp.escape(prefix)}(${names.join("|")}|export|member (remove|update))`);
  for (const name of names) {
    for (let i = name.search(/\w/); i < name.length; i++) {
      const typo = [...name].with(i, "x").join("");
      for (const args of [[typo], ["client", typo], ["help", "client", typo]]) {
        const { exitCode, err } = await run(...args);
        assertEquals(exitCode, 2, args.join(" "));
        assertNotMatch(err, forbidden);
      }
    }
  }
});

Deno.test("drafty server points to --node", async () => {
  assertStringIncludes((await run("server")).err, "--node");
});

Deno.test("a suggestion ignores case, except to choose between names that differ only in it", async () => {
  assertEquals(await nearest("ACME", ["ACNE", "acme"]), "acme");
  assertEquals(await nearest("Acne", ["acme", "Acme"]), "Acme");
  assertEquals(await nearest("IMPORT", ["export", { name: "import", destructive: true }]), undefined);
  assertEquals(await nearest("ACME", []), undefined);
});
