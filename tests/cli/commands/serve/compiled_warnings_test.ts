import { assertEquals } from "@std/assert";
import { findCompiledWarnings } from "../../../../src/cli/commands/serve/compiled_warnings.ts";
import { testOnProcesses } from "../../../chaos/registration.ts";

const LIMITS = { clientConnections: 1024, peerConnections: 256, httpConnections: 1024 };

Deno.test("a compiled node warns about a low open file limit and about V8 flags", () => {
  assertEquals(findCompiledWarnings(LIMITS, 65_536, ""), []);
  assertEquals(findCompiledWarnings(LIMITS, 1024, "").length, 1);
  assertEquals(findCompiledWarnings(LIMITS, 1024, "--jitless").length, 2);
});

testOnProcesses("the open file limit is read from the process", () => {
  assertEquals(
    findCompiledWarnings({ clientConnections: 0, peerConnections: 0, httpConnections: 0 }, undefined, ""),
    [],
  );
  return Promise.resolve();
});
