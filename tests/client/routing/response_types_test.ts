import { assertEquals, assertThrows } from "@std/assert";
import { expected } from "../../../src/client/routing/response_types.ts";
import { ProtocolError } from "../../../src/client/mod.ts";

Deno.test("an answer that does not fit has a code, and does not promise that nothing was done", () => {
  const error = assertThrows(
    () => expected({ type: "PutResponse", index: 1 }, "DataResponse"),
    ProtocolError,
  );
  assertEquals([error.code, error.fault, error.mayHaveTakenEffect], ["protocolError", "program", true]);
});
