import { assertEquals } from "@std/assert";
import { setImmediate } from "node:timers/promises";
import { BodyReader } from "../../../../src/api/http/limits/body_reader.ts";
import { Pool } from "../../../../src/runtime/mod.ts";
import { ManualClock } from "../../../support/manual_clock.ts";
import { TestRequest } from "../../../support/api/test_request.ts";

function createRequest(byteCount: number, body: BodyInit): TestRequest {
  return new TestRequest("http://node/", {
    method: "POST",
    headers: { "content-length": `${byteCount}` },
    body,
  });
}

function createReader(budgetBytes: number) {
  const pool = new Pool("requests", budgetBytes);
  const clock = new ManualClock();
  return Object.assign(new BodyReader(clock, pool, pool), { pool, clock });
}

const echo = (body: Uint8Array) => Promise.resolve(body);

Deno.test("stalled large bodies cannot starve small ones", async () => {
  const reader = createReader(16 * 1024 * 1024);
  const stall = () => reader.withBody(createRequest(1_000_000, new ReadableStream()), echo);
  for (let count = 0; count < 20; count++) void stall();
  assertEquals(reader.pool.used, 12 * (1_000_000 + 8 * 1024), "three quarters of the budget");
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
  requests.push(reader.withBody(createRequest(1, Uint8Array.of(7)), echo));
  assertEquals(reader.pool.share().hasWaiters, true);
  completions[0].resolve();
  completions[1].reject(new Error("no leader"));
  await Promise.allSettled(requests);
  assertEquals(reader.pool.used, 0);
});

Deno.test("the chunks of a body without Content-Length are not retained", async () => {
  // The chunks share one buffer, so a reader that retained them would see only the last byte.
  const chunk = new Uint8Array(1);
  const sent = Uint8Array.from({ length: 5_000 }, (_, at) => at);
  const rest = [...sent];
  const body = new ReadableStream(
    {
      pull(controller) {
        const byte = rest.shift();
        if (byte === undefined) controller.close();
        else controller.enqueue(chunk.fill(byte));
      },
    },
    { highWaterMark: 0 },
  );
  const request = new TestRequest("http://node/", { method: "POST", body });
  const read = await createReader(16 * 1024 * 1024).withBody(request, echo);
  assertEquals([read.toHex(), read.buffer.byteLength], [sent.toHex(), sent.length]);
});

Deno.test("admitted requests wait while earlier ones have outgrown the pool by being decoded", async () => {
  const reader = createReader(1_000_000);
  const unblocked = Promise.withResolvers<void>();
  let decodedCount = 0;
  const calls = Array.from(
    { length: 4 },
    () =>
      reader.withBody(createRequest(1, Uint8Array.of(7)), (_, chargeBytes) => {
        decodedCount++;
        chargeBytes(800_000);
        return unblocked.promise;
      }),
  );
  await setImmediate();
  assertEquals(decodedCount, 2);
  unblocked.resolve();
  await setImmediate();
  reader.clock.advance(100);
  await Promise.all(calls);
});
