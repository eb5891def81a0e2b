/**
 * Lets handshakes fail at a port, and prints how many of their sockets outlive a collection.
 *
 *     deno run -A --v8-flags=--expose-gc tests/platform/deno/failed_handshakes.ts
 *
 * @module
 */
import { TlsPort } from "../../../src/platform/deno/tls/tls_port.ts";
import { HOST, pause, readToEnd, told } from "../../node/loopback.ts";
import { CLUSTER, identityOf } from "./certificates.ts";

const identity = await identityOf({ cluster: CLUSTER, node: 1 });
const sockets: WeakRef<object>[] = [];
const server = identity.makeServer();
server.on("tlsClientError", (_error, socket) => sockets.push(new WeakRef(socket)));
identity.makeServer = () => server;

const listener = Deno.listen({ hostname: HOST, port: 0 });
const port = new TlsPort([listener], identity);
port.begin(() => {}, () => {});
for (let i = 0; i < 20; i++) {
  using stranger = await Deno.connect({ hostname: HOST, port: listener.addr.port });
  await stranger.write(new Uint8Array(100).fill(0x16));
  await readToEnd(stranger);
}
for (let i = 0; i < 5; i++) {
  await pause(10);
  Reflect.get(globalThis, "gc")();
}
console.log(JSON.stringify({ failed: sockets.length, kept: sockets.filter((ref) => ref.deref()).length }));
await told((done) => port.close(done));
