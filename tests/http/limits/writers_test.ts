/** When a connection that has written may be closed. */
import { assertEquals, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import { type Exchange, HttpListener, Refusal } from "../../../src/http/mod.ts";
import { Writers } from "../../../src/http/limits/writers.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";
import { bytesOf, DATABASE_ID, Door, ManualClock, SET_A } from "../test_server.ts";

const IDLE_MS = 12_000;

function setUp() {
  const clock = new ManualClock();
  const reasons: string[] = [];
  const line = { closeAsStalled: (why: string) => void reasons.push(why) };
  return { clock, reasons, line, writers: new Writers(clock, IDLE_MS) };
}

Deno.test("a connection may be closed when its last write is long ago", async () => {
  const { clock, line, writers } = setUp();
  const done = Promise.withResolvers<void>();
  assertEquals(writers.mayClose(line), true);
  const write = writers.whileWriting(line, () => done.promise);
  clock.pass(IDLE_MS + 1);
  assertEquals(writers.mayClose(line), false);
  done.resolve();
  await write;
  clock.pass(IDLE_MS);
  assertEquals(writers.mayClose(line), false);
  clock.pass(1);
  assertEquals(writers.mayClose(line), true);
});

Deno.test("a write that was refused gives its connection no time, but one that may be done does", async () => {
  const { line, writers } = setUp();
  const fail = (code: Refusal["code"]) =>
    assertRejects(() => writers.whileWriting(line, () => Promise.reject(new Refusal(code, "by this test"))));
  await fail("forbidden");
  assertEquals([writers.hasWritten(line), writers.mayClose(line)], [false, true]);
  await fail("outcomeUnknown");
  assertEquals([writers.hasWritten(line), writers.mayClose(line)], [true, false]);
});

Deno.test("a write puts off the closing of its connection", async () => {
  const { clock, reasons, line, writers } = setUp();
  writers.closeLater(line, (limitS) => `silent for ${limitS} s`);
  clock.pass(1);
  await writers.whileWriting(line, () => Promise.resolve());
  clock.pass(IDLE_MS - 1);
  assertEquals(reasons, []);
  clock.pass(IDLE_MS);
  assertEquals([reasons, clock.timerCount], [["silent for 12 s (limits.idle_timeout_ms)"], 0]);
});

testOnLoopback("a write is not done if its connection was closed while Deno had its body", async () => {
  const { gateway } = new Door();
  const answered = Promise.withResolvers<Response>();
  const answer = (request: Request, exchange: Exchange) => {
    answered.resolve(gateway.answer(request, exchange));
    exchange.line.closeAsStalled("by this test");
    return answered.promise;
  };
  const listener = new HttpListener({ answer, close: () => gateway.close() }, { hostname: HOST, port: 0 });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
  const body = bytesOf(SET_A);
  const head = "POST /kv/atomic_write HTTP/1.1\r\nHost: localhost\r\nauthorization: Bearer x\r\n" +
    `x-denokv-version: 3\r\nx-denokv-database-id: ${DATABASE_ID}\r\ncontent-length: ${body.length}\r\n\r\n`;
  await client.write(concat([new TextEncoder().encode(head), body]));
  assertEquals((await answered.promise).headers.get("drafty-error-code"), "notDone");
});
