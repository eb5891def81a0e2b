/**
 * The HTTP listener over real sockets. Misbehaving clients must not affect others or block shutdown.
 *
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { systemClock } from "../../support/manual_clock.ts";
import { HttpAuthenticator } from "../../../src/api/http/authenticator.ts";
import { HttpError } from "../../../src/net/http/mod.ts";
import { KvConnectGateway } from "../../../src/api/kv_connect/mod.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { DATABASE_ID, fromHex, SET_A, WATCH_A } from "../../support/api/test_gateway.ts";
import { MachineStore } from "../../support/api/machine_store.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/listener.golden" with { type: "text" };
import { hello, TestListener } from "../../support/api/test_listener.ts";
import { createCapacity, FALLBACK_LIMITS } from "../../support/listeners.ts";
import { slowTest } from "../../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const HOST = "127.0.0.1";
const COUNT = 30;
const HELLO = { handle: hello, close: () => {} };
const HEADERS = {
  authorization: "Bearer x",
  "x-denokv-version": "3",
  "x-denokv-database-id": DATABASE_ID,
};

slowTest(
  "partial bodies, unread watches and malformed requests do not affect other clients",
  async () => {
    const store = new MachineStore();
    const gateway = new KvConnectGateway({
      createStore: () => store,
      databaseId: DATABASE_ID,
      capacity: createCapacity(systemClock),
      authenticator: new HttpAuthenticator(new AccessPolicy()),
      clock: systemClock,
    });
    const listener = new TestListener(gateway);
    const { port } = listener;
    const connections: Deno.Conn[] = [];

    /** Sends the headers and a body that may be shorter than `length`. */
    async function sendPartial(call: string, length: number, body: Uint8Array<ArrayBuffer>): Promise<void> {
      const connection = await Deno.connect({ hostname: HOST, port });
      connections.push(connection);
      const lines = Object.entries({ ...HEADERS, host: "localhost", "content-length": length });
      const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join("");
      await connection.write(new TextEncoder().encode(`POST /kv/${call} HTTP/1.1\r\n${head}\r\n`));
      await connection.write(body);
    }

    async function set(): Promise<number> {
      const url = `http://${HOST}:${port}/kv/atomic_write`;
      const response = await fetch(url, { method: "POST", headers: HEADERS, body: fromHex(SET_A) });
      await response.body?.cancel();
      return response.status;
    }

    try {
      for (let i = 0; i < COUNT; i++) {
        await sendPartial("atomic_write", 1_000, fromHex(SET_A));
        await sendPartial("watch", fromHex(WATCH_A).length, fromHex(WATCH_A));
        await sendPartial("\0nonsense", 0, fromHex(SET_A));
        assertEquals(await set(), 200);
      }
      // No partial write was applied.
      assertEquals([store.written.length, store.watchCount], [COUNT, COUNT]);
    } finally {
      await listener.close(() => {});
      for (const connection of connections) connection.close();
    }
    assertEquals(store.watchCount, 0);
  },
);

testOnProcesses(
  "an HttpError keeps its status; any other error is logged and returns 500",
  async () => {
    const warnings: string[] = [];
    const errors = [new HttpError("overloaded", "later"), new TypeError("a bug")];
    const service = { ...HELLO, handle: () => Promise.reject(errors.shift()) };
    const listener = new TestListener(service, {
      onWarning: (_, message) => warnings.push(message),
    });
    try {
      for (const status of [503, 500]) {
        const response = await fetch(`http://${HOST}:${listener.port}/`);
        assertEquals(response.status, status);
        golden(`body-${status}`, await response.text());
      }
      golden("internal-error-log", warnings);
    } finally {
      await listener.close(() => {});
    }
  },
);

const REQUEST = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

/** Sends `text` on a new connection and waits until the server closes it. */
async function sendAndAwaitClose(port: number, text: string): Promise<void> {
  using connection = await Deno.connect({ hostname: HOST, port });
  await connection.write(new TextEncoder().encode(text));
  const buffer = new Uint8Array(1_000);
  try {
    while (await connection.read(buffer) !== null);
  } catch (error) {
    if (!(error instanceof Deno.errors.ConnectionReset)) throw error;
  }
}

testOnProcesses(
  "a connection times out without a complete first request, but may idle after one",
  async () => {
    const warnings: string[] = [];
    const listener = new TestListener(HELLO, {
      limits: { ...FALLBACK_LIMITS, frameTimeoutMs: 1_000, idleTimeoutMs: 1_000 },
      onWarning: (kind, message) => warnings.push(`${kind} ${message}`),
    });
    try {
      using client = await Deno.connect({ hostname: HOST, port: listener.port });
      await client.write(new TextEncoder().encode(REQUEST));
      await client.read(new Uint8Array(1_000));
      await Promise.all(
        ["", "GET / HT", REQUEST.slice(0, -2)].map((text) => sendAndAwaitClose(listener.port, text)),
      );
      assertEquals(warnings.length, 3);
      assertMatch(warnings[0] ?? "", /^(idle|incomplete) http-connection-\d/);
      assertEquals(listener.counts.open, 1);
      await client.write(new TextEncoder().encode(REQUEST));
      assert(await client.read(new Uint8Array(1_000)));
    } finally {
      await listener.close(() => {});
    }
  },
);

slowTest(
  "a connection flood does not exhaust the process's file descriptors",
  async () => {
    const program = `
    import { TestListener } from "${new URL("../../support/api/test_listener.ts", import.meta.url)}";
    const hello = { handle: () => ({ status: 200, body: "hello" }), close: () => {} };
    console.log(new TestListener(hello).port);`;
    const child = new Deno.Command("sh", {
      args: ["-c", 'ulimit -n 160 && exec "$0" run --quiet --allow-all --ext=ts -', Deno.execPath()],
      stdin: "piped",
      stdout: "piped",
      stderr: "inherit",
    }).spawn();
    const connections: Deno.Conn[] = [];
    try {
      const writer = child.stdin.getWriter();
      await writer.write(new TextEncoder().encode(program));
      await writer.close();
      const reader = child.stdout.getReader();
      const port = Number(new TextDecoder().decode((await reader.read()).value));
      await reader.cancel();
      for (let i = 0; i < 300; i++) connections.push(await Deno.connect({ hostname: HOST, port }));
      const response = await fetch(`http://${HOST}:${port}/`);
      assertEquals(await response.text(), "hello");
    } finally {
      for (const connection of connections) connection.close();
      child.kill("SIGKILL");
      await child.status;
    }
  },
);
