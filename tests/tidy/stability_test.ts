/** A release freezes the stable commands, so each new command needs a decision. */
import { assertEquals } from "@std/assert";
import page from "../../docs/reference/stability.md" with { type: "text" };
import { loadCommands } from "../../src/cli/command.ts";
import { COMMANDS } from "../../src/cli/commands.ts";

/** These are handled before the command table is consulted. */
const BUILT_IN = ["help", "version"];

/** The names in backticks in the bulleted list under a heading. */
function readList(heading: string): string[] {
  const section = page.split(/^#+ /m).find((part) => part.startsWith(`${heading}\n`)) ?? "";
  const list = section.split("\n\n").find((paragraph) => paragraph.startsWith("- ")) ?? "";
  return [...list.matchAll(/`([^`]+)`/g)].map(([, name = ""]) => name.replace(/\s+/, " "));
}

Deno.test("the stability page lists every command once, as stable or as unstable", async () => {
  const commands = (await loadCommands(COMMANDS)).map(({ name }) => name);
  assertEquals(
    [...readList("Stable commands"), ...readList("Unstable commands")].sort(),
    [...commands, ...BUILT_IN].sort(),
    "update the lists in docs/reference/stability.md",
  );
});
