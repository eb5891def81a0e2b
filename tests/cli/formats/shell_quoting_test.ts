import { assertEquals } from "@std/assert";
import { shellWord } from "../../../src/cli/formats/shell_quoting.ts";

Deno.test("shellWord() quotes a path if a shell would change it", () => {
  assertEquals(["./drafty", "/home/jürgen/drafty", "/a b", "/$HOME", "/o'neil"].map(shellWord), [
    "./drafty",
    "/home/jürgen/drafty",
    "'/a b'",
    "'/$HOME'",
    "'/o'\\''neil'",
  ]);
});
