import { assertEquals, assertRejects } from "@std/assert";
import { BodyReader } from "../../../src/http/limits/bodies.ts";
import { Refusal } from "../../../src/http/mod.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/bodies.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function requestOf(byteCount: number, body: BodyInit): Request {
  return new Request("http://node/", { method: "POST", headers: { "content-length": `${byteCount}` }, body });
}

function readerWith(roomBytes: number): BodyReader {
  return new BodyReader({ wallMs: () => 0, nowMs: () => 0, after: () => () => {} }, roomBytes);
}

const echo = (body: Uint8Array) => Promise.resolve(body);

Deno.test("long bodies that stall leave room for short ones", async () => {
  const reader = readerWith(16 * 1024 * 1024);
  const stall = () => reader.withBody(requestOf(1_000_000, new ReadableStream()), echo);
  for (let count = 0; count < 12; count++) void stall();
  assertEquals(reader.bytes, 12 * (1_000_000 + 8 * 1024), "three quarters of the room that was given");
  golden("overloaded", (await assertRejects(stall, Refusal)).message);
  assertEquals(await reader.withBody(requestOf(1, Uint8Array.of(7)), echo), Uint8Array.of(7));
});

Deno.test("a request counts until it is answered, or has failed", async () => {
  const reader = readerWith(20 * 1024);
  const ends = [Promise.withResolvers<void>(), Promise.withResolvers<void>()] as const;
  const asked = [];
  for (const { promise } of ends) {
    const hasBody = Promise.withResolvers<void>();
    asked.push(reader.withBody(requestOf(1, Uint8Array.of(7)), () => {
      hasBody.resolve();
      return promise;
    }));
    await hasBody.promise;
  }
  golden(
    "overloaded",
    (await assertRejects(() => reader.withBody(requestOf(1, Uint8Array.of(7)), echo), Refusal)).message,
  );
  ends[0].resolve();
  ends[1].reject(new Error("nobody leads"));
  await Promise.allSettled(asked);
  assertEquals(reader.bytes, 0);
});

Deno.test("a body without a length keeps none of its chunks", async () => {
  // All chunks are in one buffer, so a reader that kept them would see the last byte in each.
  const chunk = new Uint8Array(1);
  const sent = Uint8Array.from({ length: 5_000 }, (_, at) => at);
  const rest = [...sent];
  const body = new ReadableStream({
    pull(controller) {
      const byte = rest.shift();
      if (byte === undefined) controller.close();
      else controller.enqueue(chunk.fill(byte));
    },
  }, { highWaterMark: 0 });
  const request = new Request("http://node/", { method: "POST", body });
  const read = await readerWith(16 * 1024 * 1024).withBody(request, echo);
  assertEquals([read.toHex(), read.buffer.byteLength], [sent.toHex(), sent.length]);
});

Deno.test("a length that is given twice is no length, and does not spoil the count", async () => {
  const reader = readerWith(16 * 1024 * 1024);
  const request = requestOf(3_000_000, new Uint8Array(3_000_000));
  request.headers.append("content-length", "3000000");
  await assertRejects(
    () => reader.withBody(request, echo).then(() => {}),
    Refusal,
    "2000000",
  );
  assertEquals(reader.bytes, 0);
});
