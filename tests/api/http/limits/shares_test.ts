/** Each pool of the HTTP port with one greedy and one normal token, and backpressure on the wire. */
import { assertEquals, assertLess, assertMatch, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import { setImmediate } from "node:timers/promises";
import { BodyReader } from "../../../../src/api/http/limits/body_reader.ts";
import { HttpError } from "../../../../src/net/http/mod.ts";
import { Pool, type ShareHolder } from "../../../../src/runtime/mod.ts";
import { NO_WINDOW_FRAME, PREFACE, requestFrames } from "../../../support/api/http2_frames.ts";
import { ManualClock } from "../../../support/manual_clock.ts";
import { hello } from "../../../support/api/test_listener.ts";
import { TestRequest } from "../../../support/api/test_request.ts";
import { TOKEN, VirtualServer } from "../../../support/api/virtual_server.ts";

const MIB = 1024 * 1024;
const GREEDY = { name: "greedy", role: "write", scopes: "everywhere" } as const;
const NORMAL = { ...GREEDY, name: "normal" };

const createPool = (name: string) => new Pool(name, MIB, 75);
const createRequest = (holder: ShareHolder) =>
  Object.assign(new TestRequest(undefined, { headers: { "content-length": "0" } }), { holder });
const requests = (first: number, length: number, headers: Record<string, string>) =>
  concat(Array.from({ length }, (_, at) => requestFrames(first + at, "/", headers)));

for (const [name, readOnly] of [["requests", false], ["reads", true]] as const) {
  Deno.test(`${name}: a greedy token waits up to its deadline, and blocks neither others nor the other pool`, async () => {
    const clock = new ManualClock();
    const reader = new BodyReader(clock, createPool("requests"), createPool("reads"));
    const unblocked = Promise.withResolvers<void>();
    let startedCount = 0;
    const send = (holder: ShareHolder, options = {}, request = createRequest(holder)) =>
      reader.withBody(request, () => (startedCount++, unblocked.promise), { readOnly, ...options });
    const calls = Array.from({ length: 200 }, () => send(GREEDY));
    const lone = createRequest(GREEDY);
    Object.assign(lone.connection, { handlerCount: 1 });
    calls.push(send(NORMAL), send(NORMAL), send(GREEDY, { readOnly: !readOnly }), send(GREEDY, {}, lone));
    await setImmediate();
    assertEquals(startedCount, 96 + 4);
    const cancelled = createRequest(GREEDY);
    const rejections = [send(GREEDY, { maxWaitMs: 100 }), send(GREEDY, {}, cancelled)]
      .map((call) => assertRejects(() => call, HttpError));
    cancelled.close();
    clock.advance(100);
    for (const { message } of await Promise.all(rejections)) {
      assertMatch(message, new RegExp(`greedy.*${name}`));
    }
    unblocked.resolve();
    await Promise.all(calls);
    assertEquals(startedCount, calls.length);
  });
}

Deno.test("transport: a greedy token's unread responses do not affect another token on the same connection", async () => {
  const server = new VirtualServer(() => ({ status: 200, body: new Uint8Array(15_000) }), {
    pools: { transportBytes: MIB / 2 },
    identify: ({ headers }) => headers.get("authorization") === "greedy" ? GREEDY : NORMAL,
  });
  const proxy = await server.connect().send(
    PREFACE,
    NO_WINDOW_FRAME,
    requests(0, 100, { authorization: "greedy" }),
  );
  assertMatch(proxy.takeFrames().at(-1) ?? "", /headers 503/);
  await proxy.send(requests(100, 10, { authorization: "normal" }));
  assertEquals(proxy.takeFrames().filter((frame) => frame.endsWith("headers 200")).length, 10);
});

Deno.test("transport: a burst of requests waits in the socket, and none is rejected", async () => {
  const unblocked = Promise.withResolvers<void>();
  const server = new VirtualServer(() => unblocked.promise.then(hello), {
    pools: { transportBytes: MIB / 4 },
  });
  const client = await server.connect().send(PREFACE, requests(0, 1_000, TOKEN));
  await server.run(100);
  assertLess(server.usedBytes, MIB / 3);
  unblocked.resolve();
  await server.run(1_000);
  assertEquals(client.takeFrames().filter((frame) => frame.endsWith("data 5 end")).length, 1_000);
});
