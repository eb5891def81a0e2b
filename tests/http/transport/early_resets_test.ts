/** Requests that are taken back at once must not cost the answers of the others on their connection. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { Echo } from "../../../src/http/transport/connections.ts";
import { HttpListener } from "../../../src/http/mod.ts";
import { PREFACE, requestFrames, resetFrame } from "../../chaos/http2_frames.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";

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

for (const isNew of [false, true]) {
  const where = isNew ? "in the first bytes of a connection" : "later";
  testOnLoopback(
    `a write gets its answer, though many requests beside it are taken back ${where}`,
    async () => {
      const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
      const answer = ({ url }: Request) => {
        if (url.endsWith("/write")) return begun.resolve(), done.promise;
        if (url.endsWith("/last")) done.resolve(new Response("written"));
        return new Response();
      };
      const listener = new HttpListener({ answer, close() {} }, {
        hostname: HOST,
        port: 0,
        isKnown: () => true,
      });
      await using stack = new AsyncDisposableStack();
      stack.defer(() => listener.close(() => {}));
      stack.defer(() => done.resolve(new Response()));
      const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
      const first = concat([PREFACE, requestFrames(0, "/write", {})]);
      if (!isNew) await client.write(first).then(() => begun.promise);
      // A new connection is read in slices of 2 KiB, and 22 of these fit into the first.
      const numbers = Array.from({ length: isNew ? 22 : RESET_COUNT }, (_, at) => at + 1);
      const burst = concat([
        ...isNew ? [first] : [],
        ...numbers.map((number) => requestFrames(number, "/", {})),
        ...numbers.map(resetFrame),
        requestFrames(numbers.length + 1, "/last", {}),
      ]);
      for (let count = 0; count < burst.length;) count += await client.write(burst.subarray(count));
      assertEquals(await comes(client, "written"), true);
    },
  );
}

Deno.test("an echo holds nobody up if it has no pair, or only one end of it", async () => {
  let writeCount = 0;
  const socket = { setNoDelay() {}, write: () => writeCount++ } as unknown as Deno.TcpConn;
  for (
    const open of [() => Promise.reject(new Error("EMFILE")), () => Promise.resolve({ socket, close() {} })]
  ) {
    const echo = new Echo({ open });
    await echo.heard();
    await echo.heard();
  }
  assertEquals(writeCount, 0);
});
