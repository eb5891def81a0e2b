/** When a connection that has written may be closed. */
import { assertEquals, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import { type Exchange, HttpError, HttpListener } from "../../../src/http/mod.ts";
import { Writers } from "../../../src/http/limits/writers.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";
import { DATABASE_ID, fromHex, ManualClock, SET_A, TestGateway } from "../test_gateway.ts";

const IDLE_MS = 12_000;

function setUp() {
  const clock = new ManualClock();
  const reasons: string[] = [];
  const connection = { closeAsStalled: (reason: string) => void reasons.push(reason) };
  return { clock, reasons, connection, writers: new Writers(clock, IDLE_MS) };
}

Deno.test("a connection may be closed only after the idle timeout since its last write", async () => {
  const { clock, connection, writers } = setUp();
  const done = Promise.withResolvers<void>();
  assertEquals(writers.mayClose(connection), true);
  const write = writers.whileWriting(connection, () => done.promise);
  clock.advance(IDLE_MS + 1);
  assertEquals(writers.mayClose(connection), false);
  done.resolve();
  await write;
  clock.advance(IDLE_MS);
  assertEquals(writers.mayClose(connection), false);
  clock.advance(1);
  assertEquals(writers.mayClose(connection), true);
});

Deno.test("a write with an unknown outcome protects its connection, but a rejected one does not", async () => {
  const { connection, writers } = setUp();
  const fail = (code: HttpError["code"]) =>
    assertRejects(() =>
      writers.whileWriting(connection, () => Promise.reject(new HttpError(code, "injected")))
    );
  await fail("forbidden");
  assertEquals([writers.hasWritten(connection), writers.mayClose(connection)], [false, true]);
  await fail("outcomeUnknown");
  assertEquals([writers.hasWritten(connection), writers.mayClose(connection)], [true, false]);
});

Deno.test("a write postpones a scheduled close", async () => {
  const { clock, reasons, connection, writers } = setUp();
  writers.closeLater(connection, (limitS) => `idle for ${limitS} s`);
  clock.advance(1);
  await writers.whileWriting(connection, () => Promise.resolve());
  clock.advance(IDLE_MS - 1);
  assertEquals(reasons, []);
  clock.advance(IDLE_MS);
  assertEquals([reasons, clock.timerCount], [["idle for 12 s (limits.idle_timeout_ms)"], 0]);
});

testOnLoopback("a write is not applied if its connection closes while Deno buffers the body", async () => {
  const { gateway } = new TestGateway();
  const responded = Promise.withResolvers<Response>();
  const handle = (request: Request, exchange: Exchange) => {
    responded.resolve(gateway.handle(request, exchange));
    exchange.connection.closeAsStalled("injected");
    return responded.promise;
  };
  const listener = new HttpListener({ handle, close: () => gateway.close() }, {
    hostname: HOST,
    port: 0,
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
  const body = fromHex(SET_A);
  const head = "POST /kv/atomic_write HTTP/1.1\r\nHost: localhost\r\nauthorization: Bearer x\r\n" +
    `x-denokv-version: 3\r\nx-denokv-database-id: ${DATABASE_ID}\r\ncontent-length: ${body.length}\r\n\r\n`;
  await client.write(concat([new TextEncoder().encode(head), body]));
  assertEquals((await responded.promise).headers.get("drafty-error-code"), "notDone");
});
