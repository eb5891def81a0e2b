/** Rapid HTTP/2 stream resets must not lose other responses on the connection. */
import { assertEquals } from "@std/assert";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { concat } from "@std/bytes";
import { PollBarrier } from "../../../src/http/transport/connections.ts";
import { HttpListener } from "../../../src/http/mod.ts";
import { PREFACE, requestFrames, resetFrame } from "../../chaos/http2_frames.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";

const RESET_COUNT = 150;

/** Whether `text` arrives before the connection closes. */
async function receives(connection: Deno.Conn, text: string): Promise<boolean> {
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
    `a write gets its response although many other streams are reset ${where}`,
    async () => {
      const [started, done] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
      const handle = ({ url }: Request) => {
        if (url.endsWith("/write")) return started.resolve(), done.promise;
        if (url.endsWith("/last")) done.resolve(new Response("written"));
        return new Response();
      };
      const listener = new HttpListener({ handle, close() {} }, {
        hostname: HOST,
        port: 0,
        identify: () => ANONYMOUS,
      });
      await using stack = new AsyncDisposableStack();
      stack.defer(() => listener.close(() => {}));
      stack.defer(() => done.resolve(new Response()));
      const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
      const first = concat([PREFACE, requestFrames(0, "/write", {})]);
      if (!isNew) await client.write(first).then(() => started.promise);
      // A new connection is read in slices of 2 KiB, and 22 of these fit into the first.
      const numbers = Array.from({ length: isNew ? 22 : RESET_COUNT }, (_, at) => at + 1);
      const burst = concat([
        ...isNew ? [first] : [],
        ...numbers.map((number) => requestFrames(number, "/", {})),
        ...numbers.map(resetFrame),
        requestFrames(numbers.length + 1, "/last", {}),
      ]);
      for (let count = 0; count < burst.length;) count += await client.write(burst.subarray(count));
      assertEquals(await receives(client, "written"), true);
    },
  );
}

Deno.test("PollBarrier does not block if its socket pair fails to open or is half open", async () => {
  let writeCount = 0;
  const socket = { setNoDelay() {}, write: () => writeCount++ } as unknown as Deno.TcpConn;
  for (
    const open of [() => Promise.reject(new Error("EMFILE")), () => Promise.resolve({ socket, close() {} })]
  ) {
    const barrier = new PollBarrier({ open });
    await barrier.wait();
    await barrier.wait();
  }
  assertEquals(writeCount, 0);
});
