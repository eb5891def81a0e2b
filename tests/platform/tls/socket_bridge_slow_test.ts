/** TLS on a Deno that lacks `openFromRid`. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { TlsPort } from "../../../src/platform/tls/tls_port.ts";
import type { ByteStream } from "../../../src/runtime/mod.ts";
import { CLUSTER, createTlsIdentity } from "../../support/certificates.ts";
import { HOST, untilCalled } from "../../support/loopback.ts";
import { testOnProcesses } from "../../support/registration.ts";

testOnProcesses(
  "the tests of client certificates and hostile handshakes pass through the bridge",
  async () => {
    const [preload, ...files] = [
      "../without_socket_adoption.ts",
      "../../api/http/client_certificates_test.ts",
      "./first_bytes_test.ts",
      "./tls_read_limit_test.ts",
    ].map((path) => import.meta.resolve(path));
    const args = ["test", "-A", "--no-check", "--filter=/certificate|port/", "--preload", preload!, ...files];
    const { success, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
    const output = new TextDecoder().decode(stdout);
    assert(success, output);
    assertStringIncludes(output, "WARN_DENO_INTERNALS");
  },
);

testOnProcesses(
  "a write through the bridge waits for a slow reader, and a close loses none of it",
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const { prototype } = Reflect.get(process, "binding")("tcp_wrap").TCP;
    cleanup.adopt(prototype.openFromRid, (original) => void (prototype.openFromRid = original));
    prototype.openFromRid = undefined;
    const identity = await createTlsIdentity({ cluster: CLUSTER, node: 1 });
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    const port = new TlsPort([listener], identity);
    cleanup.defer(() => untilCalled((done) => port.close(done)));
    const accepted = new Promise<ByteStream>((serve) => port.start(serve, () => {}));
    const traffic = { receivedBytes: 0, sentBytes: 0 };
    const client = await identity.connect(HOST, listener.addr.port, new AbortController().signal, traffic);
    cleanup.defer(() => client.close());
    const server = await accepted;
    assertEquals([server.remoteHost, server.verification?.name?.node], [HOST, 1]);

    const bytes = new Uint8Array(48 * 2 ** 20); // more than the socket buffers hold
    let isWritten = false;
    const onWritten = (bytesLeft: number) => {
      isWritten = bytesLeft === 0;
      if (isWritten) server.close();
    };
    server.start({ onRead() {}, onError() {}, onWritten });
    server.write(bytes);
    for (let before = -1; before < port.traffic.sentBytes; await sleep(100)) before = port.traffic.sentBytes;
    assertEquals(isWritten, false);

    const buffer = new Uint8Array(2 ** 20);
    await new Promise<void>((resolve, onError) => {
      client.start({
        onRead: (count) => count === null ? resolve() : client.read(buffer),
        onWritten() {},
        onError,
      });
      client.read(buffer);
    });
    assertEquals(traffic.receivedBytes, bytes.length);
  },
);
