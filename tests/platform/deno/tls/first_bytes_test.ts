/** The first bytes of a connection may come in several pieces before a port with TLS looks at them. */
import { assertEquals } from "@std/assert";
import { Socket } from "node:net";
import { HttpListener } from "../../../../src/http/mod.ts";
import { TlsPort } from "../../../../src/platform/deno/tls/tls_port.ts";
import { HOST, readToEnd, testOnLoopback, told } from "../../../node/loopback.ts";
import { certified, CLUSTER, HOME, identityOf } from "../certificates.ts";

const NODE = { cluster: CLUSTER, node: 1 };

/** Makes two pieces of all that comes. The network does that only by chance. */
function inPieces(): Disposable {
  const { push } = Socket.prototype;
  Socket.prototype.push = function (bytes: Uint8Array | null) {
    if (bytes === null) return push.call(this, null);
    push.call(this, bytes.subarray(0, 10));
    return push.call(this, bytes.subarray(10));
  };
  return { [Symbol.dispose]: () => void Reflect.deleteProperty(Socket.prototype, "push") };
}

/** Resolves when the port has closed the connection. */
async function sendNonsense(port: number): Promise<void> {
  using stranger = await Deno.connect({ hostname: HOST, port });
  await stranger.write(new Uint8Array(20).fill(0x16));
  await readToEnd(stranger);
}

testOnLoopback("a port for nodes or clients outlives nonsense that comes in pieces", async () => {
  using _pieces = inPieces();
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const port = new TlsPort([listener], await identityOf(NODE));
  let failedCount = 0;
  port.begin(() => {}, () => failedCount++);
  await sendNonsense(listener.addr.port);
  await told((done) => port.close(done));
  assertEquals(failedCount, 1);
});

testOnLoopback("the port for HTTPS outlives it too, and serves a client whose bytes come so", async () => {
  using _pieces = inPieces();
  const listener = new HttpListener({ answer: () => new Response("hello"), close() {} }, {
    hostname: HOST,
    port: 0,
    certificate: await certified(NODE),
  });
  await using _open = { [Symbol.asyncDispose]: () => listener.close(() => {}) };
  await sendNonsense(listener.port);
  using client = Deno.createHttpClient({ caCerts: [HOME.cert] });
  assertEquals(await (await fetch(`https://localhost:${listener.port}/`, { client })).text(), "hello");
});
