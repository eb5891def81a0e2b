/** A server may send anything after its own certificate. */
import { assertEquals } from "@std/assert";
import type { KeyPair } from "../../../../src/cli/commands/security/certificate_authority.ts";
import { tlsPlatform } from "../../../../src/client/mod.ts";
import { TlsIdentity } from "../../../../src/platform/deno/tls/tls.ts";
import { TlsPort } from "../../../../src/platform/deno/tls/tls_port.ts";
import { HOST, testOnLoopback, told } from "../../../node/loopback.ts";
import { certified, CLUSTER, credentials, HOME, identityOf } from "../certificates.ts";

const NODE = { cluster: CLUSTER, node: 1 };
const NONSENSE = "\n-----BEGIN CERTIFICATE-----\nMAMCAQE=\n-----END CERTIFICATE-----\n";

function serve({ cert, key }: KeyPair): { port: number } & AsyncDisposable {
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const port = new TlsPort([listener], new TlsIdentity(credentials({ cert: cert + NONSENSE, key })));
  port.begin((stream) => {
    stream.begin({ came: () => stream.close(), taken() {}, ended() {} });
    stream.read(new Uint8Array(1));
  }, () => {});
  return { port: listener.addr.port, [Symbol.asyncDispose]: () => told((done) => port.close(done)) };
}

testOnLoopback("a node outlives a server whose second certificate is nonsense", async () => {
  await using server = serve(await certified(NODE));
  const node = await identityOf({ cluster: CLUSTER, node: 2 });
  const { signal } = new AbortController();
  const stream = await node.connect(HOST, server.port, signal, { receivedBytes: 0, sentBytes: 0 });
  stream.close();
  assertEquals(stream.proof?.name, NODE);
});

testOnLoopback("the program of a client outlives it too", async () => {
  await using server = serve(await certified(NODE));
  const { signal } = new AbortController();
  const stream = await tlsPlatform({ ca: HOME.cert }).connect({ host: HOST, port: server.port }, signal);
  stream.close();
});
