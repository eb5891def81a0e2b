import { assertEquals, assertThrows } from "@std/assert";
import { BodyReader } from "../../src/gateways/kv_connect/bodies.ts";
import { Refusal } from "../../src/gateways/kv_connect/refusals.ts";

function requestOf(byteCount: number, body: BodyInit): Request {
  return new Request("http://node/", { method: "POST", headers: { "content-length": `${byteCount}` }, body });
}

Deno.test("long bodies that stall leave room for short ones", async () => {
  const reader = new BodyReader({ wallMs: () => 0, after: () => () => {} }, 16 * 1024 * 1024);
  let count = 0;
  const stallMany = () => {
    for (; count < 100; count++) void reader.read(requestOf(1024 * 1024, new ReadableStream()));
  };
  assertThrows(stallMany, Refusal, "too much is sent");
  assertEquals(count, 12, "three quarters of the room that was given");
  assertEquals(await reader.read(requestOf(1, Uint8Array.of(7))), Uint8Array.of(7));
});
