import { assertEquals } from "@std/assert";
import { findCompiledWarnings } from "../../../../src/cli/commands/serve/compiled_warnings.ts";
import { getOpenFileLimit } from "../../../../src/platform/deno/mod.ts";
import { testOnProcesses } from "../../../chaos/registration.ts";

Deno.test("a compiled node warns about a low open file limit and about V8 flags", () => {
  assertEquals(findCompiledWarnings(65_536, ""), []);
  assertEquals(findCompiledWarnings(1024, "").length, 1);
  assertEquals(findCompiledWarnings(1024, "--jitless").length, 2);
});

testOnProcesses("the open file limit is read from the process", () => {
  assertEquals(getOpenFileLimit() >= 256, true);
  return Promise.resolve();
});
