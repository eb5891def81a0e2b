/** What the other side of a TLS connection can make the runtime keep, beneath all that a node counts. */
import { assertEquals, assertLess, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import { tlsPlatform } from "../../../../src/client/mod.ts";
import { TlsPort } from "../../../../src/platform/deno/tls/tls_port.ts";
import { testOnProcesses } from "../../../chaos/registration.ts";
import { HOST, testOnLoopback, told, writeAll } from "../../../node/loopback.ts";
import { CLUSTER, HOME, identityOf } from "../certificates.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/tls_read_limit.golden" with { type: "text" };
import { redact } from "../../../node/redact.ts";

const golden = goldenFile(import.meta, expected);

/** How far a flood gets beyond the limit depends on the size of the reads. */
const SENT = { sent: /\b(?!131072)\d{6,}/g };

const identity = await identityOf({ cluster: CLUSTER, node: 1 });
const [CLIENT_HELLO, SERVER_HELLO] = [1, 2];
const record = (...bytes: number[]) => Uint8Array.of(0x16, 3, 3, 0, bytes.length, ...bytes);
const PIECES = concat(Array.from({ length: 40_000 }, () => record(0)));
/** Far more than the buffers of the system hold. */
const MOST_WRITES = 256;

/** Begins a long message, and goes on in records of one byte. Resolves to the number of writes that were taken. */
async function flood(connection: Deno.Conn, type: number): Promise<number> {
  using _closed = connection;
  let count = 0;
  try {
    await writeAll(connection, record(type, 0, 0xff, 0));
    for (; count < MOST_WRITES; count++) await writeAll(connection, PIECES);
  } catch {
    // The other side has closed.
  }
  return count;
}

testOnLoopback("a port ends a handshake that Deno has stopped to work on, and says why", async () => {
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const port = new TlsPort([listener], identity);
  const said: string[] = [];
  port.begin(() => {}, ({ message }) => said.push(message));
  const count = await flood(await Deno.connect({ hostname: HOST, port: listener.addr.port }), CLIENT_HELLO);
  await told((done) => port.close(done));
  assertLess(count, MOST_WRITES);
  golden("server", redact(said.join("\n"), SENT));
});

const { signal } = new AbortController();
const CALLERS: Record<string, (port: number) => Promise<unknown>> = {
  "a node": (port) => identity.connect(HOST, port, signal, { receivedBytes: 0, sentBytes: 0 }),
  "a client": (port) => tlsPlatform({ ca: HOME.cert }).connect({ host: HOST, port }, signal),
  "a client with a host name": (port) =>
    tlsPlatform({ ca: HOME.cert }).connect({ host: "localhost", port }, signal),
};

for (const [who, connect] of Object.entries(CALLERS)) {
  testOnLoopback(`${who} ends such a handshake with whoever answers at an address`, async () => {
    using listener = Deno.listen({ hostname: HOST, port: 0 });
    const flooding = listener.accept().then((connection) => flood(connection, SERVER_HELLO));
    golden("client", redact((await assertRejects(() => connect(listener.addr.port), Error)).message, SENT));
    assertLess(await flooding, MOST_WRITES);
  });
}

testOnProcesses("nothing is kept of a handshake that has failed", async () => {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", "--v8-flags=--expose-gc", import.meta.resolve("../failed_handshakes.ts")],
    stderr: "inherit",
  }).output();
  const { failed, kept } = JSON.parse(new TextDecoder().decode(stdout));
  assertEquals(failed, 20);
  assertLess(kept, failed / 2); // V8 may hold the last ones
});
