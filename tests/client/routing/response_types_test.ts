import { assertEquals, assertThrows } from "@std/assert";
import { expectResponse } from "../../../src/client/routing/response_types.ts";
import { ProtocolError } from "../../../src/client/mod.ts";

Deno.test("an unexpected response type is a ProtocolError with an unknown outcome", () => {
  const error = assertThrows(
    () => expectResponse({ type: "PutResponse", index: 1 }, "QueryResponse"),
    ProtocolError,
  );
  assertEquals([error.code, error.fault, error.mayHaveTakenEffect], ["protocolError", "program", true]);
});
