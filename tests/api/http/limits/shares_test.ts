/** Each pool of the HTTP port with one greedy and one normal token, and backpressure on the wire. */
import { assertEquals, assertLess, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { concat } from "@std/bytes";
import { setImmediate } from "node:timers/promises";
import { Streams } from "../../../../src/api/http/gateway/streams.ts";
import { BodyReader } from "../../../../src/api/http/limits/bodies.ts";
import { PendingResponses } from "../../../../src/api/http/limits/pending_responses.ts";
import { HttpError } from "../../../../src/net/http/mod.ts";
import { FALLBACK_LIMITS, type Holder, Pool } from "../../../../src/runtime/mod.ts";
import { NO_WINDOW_FRAME, PREFACE, requestFrames } from "../../../support/api/http2_frames.ts";
import { ManualClock } from "../../../support/manual_clock.ts";
import { hello } from "../../../support/api/test_listener.ts";
import { TestRequest } from "../../../support/api/test_request.ts";
import { TOKEN, VirtualServer } from "../../../support/api/virtual_server.ts";

const MIB = 1024 * 1024;
const GREEDY = { name: "greedy", role: "write", scopes: "everywhere" } as const;
const NORMAL = { ...GREEDY, name: "normal" };

const createPool = (name: string) => new Pool(name, MIB, 75);
const createRequest = (holder: Holder) =>
  Object.assign(new TestRequest(undefined, { headers: { "content-length": "0" } }), { holder });
const requests = (first: number, length: number, headers: Record<string, string>) =>
  concat(Array.from({ length }, (_, at) => requestFrames(first + at, "/", headers)));

for (const [name, readOnly] of [["http_requests", false], ["http_reads", true]] as const) {
  Deno.test(`${name}: a greedy token waits up to its deadline, and blocks neither others nor the other pool`, async () => {
    const clock = new ManualClock();
    const reader = new BodyReader(clock, createPool("http_requests"), createPool("http_reads"));
    const unblocked = Promise.withResolvers<void>();
    let startedCount = 0;
    const send = (holder: Holder, options = {}, request = createRequest(holder)) =>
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

Deno.test("http_responses: a greedy token neither delays another's responses nor gets them cancelled", async () => {
  const clock = new ManualClock();
  const responses = new PendingResponses(clock, createPool("http_responses"), FALLBACK_LIMITS);
  const read = (request: TestRequest) =>
    responses.build(request, 0, () => Promise.resolve({ length: MIB / 16 }));
  const greedy = Array.from({ length: 40 }, () => createRequest(GREEDY));
  for (const request of greedy) void read(request);
  const normal = [createRequest(NORMAL), createRequest(NORMAL)];
  await Promise.all(normal.map(read));
  assertLess(responses.bytes, MIB);
  for (let second = 0; second < 6; second++) clock.advance(1_000);
  assertMatch(greedy[0]?.abortReason ?? "", /greedy.*http_responses/);
  assertEquals(normal.filter(({ isClosed }) => isClosed), []);
});

Deno.test("watches and http_events: a greedy token is limited, and its stalled streams yield to its others", async () => {
  const clock = new ManualClock();
  const pools = {
    watches: createPool("watches"),
    events: createPool("http_events"),
    limits: FALLBACK_LIMITS,
  };
  const greedy = new Streams(GREEDY, pools, clock);
  const open = (streams = greedy) => streams.open(new TestRequest(), () => {});
  const [stalled, slow, waiting] = [open(), open(), open()];
  assertThrows(() => Array.from({ length: 1_000 }, () => open()), HttpError, "greedy");
  const normal = open(new Streams(NORMAL, pools, clock));
  slow.tryCharge(10_000);
  while (stalled.tryCharge(10_000));
  assertEquals([normal.tryCharge(10_000), normal.tryCharge(10_000), waiting.tryCharge(100)], [
    true,
    true,
    true,
  ]);
  await setImmediate();
  clock.advance(FALLBACK_LIMITS.frameTimeoutMs + 1);
  slow.request.onProgress?.();
  assertEquals(waiting.tryCharge(10_000), false);
  await setImmediate();
  assertEquals([stalled, slow, normal].map(({ request }) => request.isClosed), [true, false, false]);
  assertEquals(waiting.tryCharge(10_000), true);
});

Deno.test("http_streams: a greedy token's unread responses do not affect another token on the same connection", async () => {
  const server = new VirtualServer(() => ({ status: 200, body: new Uint8Array(15_000) }), {
    poolBytes: MIB / 2,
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

Deno.test("http_streams: a burst of requests waits in the socket, and none is rejected", async () => {
  const unblocked = Promise.withResolvers<void>();
  const server = new VirtualServer(() => unblocked.promise.then(hello), { poolBytes: MIB / 4 });
  const client = await server.connect().send(PREFACE, requests(0, 1_000, TOKEN));
  await server.run(100);
  assertLess(server.usedBytes, MIB / 3);
  unblocked.resolve();
  await server.run(1_000);
  assertEquals(client.takeFrames().filter((frame) => frame.endsWith("data 5 end")).length, 1_000);
});
