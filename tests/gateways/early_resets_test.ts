/** Requests that are taken back at once must not cost the answers of the others on their connection. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { Echo } from "../../src/gateways/http/echo.ts";
import { HttpListener } from "../../src/gateways/http/mod.ts";
import { SocketPairs } from "../../src/gateways/http/socket_pairs.ts";
import { PREFACE, requestFrames, resetFrame } from "../chaos/http2_frames.ts";
import { HOST, testOnLoopback } from "../node/loopback.ts";

const RESET_COUNT = 150;

/** Whether this text comes before the connection ends. */
async function comes(connection: Deno.Conn, text: string): Promise<boolean> {
  const buffer = new Uint8Array(4_096);
  for (let all = ""; !all.includes(text);) {
    const count = await connection.read(buffer).catch(() => null);
    if (count === null) return false;
    all += new TextDecoder().decode(buffer.subarray(0, count));
  }
  return true;
}

testOnLoopback("a write gets its answer, though many requests beside it are taken back at once", async () => {
  const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
  const answer = ({ url }: Request) => {
    if (url.endsWith("/write")) return begun.resolve(), done.promise;
    if (url.endsWith("/last")) done.resolve(new Response("written"));
    return new Response();
  };
  const listener = new HttpListener({ answer, close() {} }, { hostname: HOST, port: 0, isKnown: () => true });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  stack.defer(() => done.resolve(new Response()));
  const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
  await client.write(concat([PREFACE, requestFrames(0, "/write", {})]));
  await begun.promise;
  const numbers = Array.from({ length: RESET_COUNT }, (_, at) => at + 1);
  const burst = concat([
    ...numbers.map((number) => requestFrames(number, "/watch", {})),
    ...numbers.map(resetFrame),
    requestFrames(RESET_COUNT + 1, "/last", {}),
  ]);
  for (let count = 0; count < burst.length;) count += await client.write(burst.subarray(count));
  assertEquals(await comes(client, "written"), true);
});

testOnLoopback("an echo holds nobody up when its port closes, or has no socket to give", async () => {
  const pairs = new SocketPairs(() => {});
  const [echo, late] = [new Echo(pairs), new Echo(pairs)];
  await Promise.all([echo.heard(), echo.heard()]);
  const waiting = [echo.heard(), late.heard()];
  pairs.close();
  for (const one of [echo, late]) one.close();
  await Promise.all(waiting);
  assertEquals([await echo.heard(), await late.heard()], [undefined, undefined]);
});
