import { assertEquals, assertRejects } from "@std/assert";
import { BodyReader } from "../../../src/http/limits/bodies.ts";
import { HttpError } from "../../../src/http/mod.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/bodies.golden" with { type: "text" };
import { TestRequest } from "../test_request.ts";

const golden = goldenFile(import.meta, expected);

function createRequest(byteCount: number, body: BodyInit): TestRequest {
  return new TestRequest("http://node/", {
    method: "POST",
    headers: { "content-length": `${byteCount}` },
    body,
  });
}

function createReader(budgetBytes: number): BodyReader {
  return new BodyReader({ wallMs: () => 0, nowMs: () => 0, after: () => () => {} }, budgetBytes);
}

const echo = (body: Uint8Array) => Promise.resolve(body);

Deno.test("stalled large bodies cannot starve small ones", async () => {
  const reader = createReader(16 * 1024 * 1024);
  const stall = () => reader.withBody(createRequest(1_000_000, new ReadableStream()), echo);
  for (let count = 0; count < 12; count++) void stall();
  assertEquals(reader.bytes, 12 * (1_000_000 + 8 * 1024), "three quarters of the budget");
  golden("overloaded", (await assertRejects(stall, HttpError)).message);
  assertEquals(await reader.withBody(createRequest(1, Uint8Array.of(7)), echo), Uint8Array.of(7));
});

Deno.test("a request stays charged until it completes or fails", async () => {
  const reader = createReader(20 * 1024);
  const completions = [Promise.withResolvers<void>(), Promise.withResolvers<void>()] as const;
  const requests = [];
  for (const { promise } of completions) {
    const hasBody = Promise.withResolvers<void>();
    requests.push(reader.withBody(createRequest(1, Uint8Array.of(7)), () => {
      hasBody.resolve();
      return promise;
    }));
    await hasBody.promise;
  }
  golden(
    "overloaded",
    (await assertRejects(() => reader.withBody(createRequest(1, Uint8Array.of(7)), echo), HttpError)).message,
  );
  completions[0].resolve();
  completions[1].reject(new Error("no leader"));
  await Promise.allSettled(requests);
  assertEquals(reader.bytes, 0);
});

Deno.test("the chunks of a body without Content-Length are not retained", async () => {
  // The chunks share one buffer, so a reader that retained them would see only the last byte.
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
  const request = new TestRequest("http://node/", { method: "POST", body });
  const read = await createReader(16 * 1024 * 1024).withBody(request, echo);
  assertEquals([read.toHex(), read.buffer.byteLength], [sent.toHex(), sent.length]);
});
