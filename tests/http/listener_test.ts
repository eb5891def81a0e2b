/**
 * The port as it is on the network: who sends half of what he promised, or never reads, is nobody else's trouble, and does
 * not keep a node from its end.
 *
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { AccessPolicy } from "../../src/auth/mod.ts";
import { DEFAULT_LIMITS } from "../../src/config/mod.ts";
import { memorySharesOf } from "../../src/node/mod.ts";
import { Callers } from "../../src/http/authenticator.ts";
import { HttpListener, Refusal } from "../../src/http/mod.ts";
import { KvConnectGateway, systemClock } from "../../src/http/kv_connect/mod.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { bytesOf, DATABASE_ID, SET_A, WATCH_A } from "./test_server.ts";
import { MachineStore } from "./machine_store.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/listener.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const HOST = "127.0.0.1";
const COUNT = 30;
const HELLO = { answer: () => new Response("hello"), close: () => {} };
const HEADERS = {
  authorization: "Bearer x",
  "x-denokv-version": "3",
  "x-denokv-database-id": DATABASE_ID,
};

testOnProcesses(
  "half-sent bodies, watches that nobody reads, and nonsense do not trouble the others",
  async () => {
    const store = new MachineStore();
    const gateway = new KvConnectGateway({
      storeFor: () => store,
      databaseId: DATABASE_ID,
      shares: memorySharesOf(undefined, 0),
      limits: DEFAULT_LIMITS,
      callers: new Callers(new AccessPolicy()),
      clock: systemClock,
    });
    const listener = new HttpListener(gateway, { hostname: HOST, port: 0 });
    const { port } = listener;
    const connections: Deno.Conn[] = [];

    /** Sends the head of a request, and what there is of its body. */
    async function begin(call: string, length: number, body: Uint8Array<ArrayBuffer>): Promise<void> {
      const connection = await Deno.connect({ hostname: HOST, port });
      connections.push(connection);
      const lines = Object.entries({ ...HEADERS, host: "localhost", "content-length": length });
      const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join("");
      await connection.write(new TextEncoder().encode(`POST /kv/${call} HTTP/1.1\r\n${head}\r\n`));
      await connection.write(body);
    }

    async function set(): Promise<number> {
      const url = `http://${HOST}:${port}/kv/atomic_write`;
      const response = await fetch(url, { method: "POST", headers: HEADERS, body: bytesOf(SET_A) });
      await response.body?.cancel();
      return response.status;
    }

    try {
      for (let i = 0; i < COUNT; i++) {
        await begin("atomic_write", 1_000, bytesOf(SET_A));
        await begin("watch", bytesOf(WATCH_A).length, bytesOf(WATCH_A));
        await begin("\0nonsense", 0, bytesOf(SET_A));
        assertEquals(await set(), 200);
      }
      // Of what was sent by halves nothing was done, and those who watch the same share what is asked of the store.
      assertEquals([store.written.length, store.watchCount], [COUNT, 1]);
    } finally {
      await listener.close(() => {});
      for (const connection of connections) connection.close();
    }
    assertEquals(store.watchCount, 0);
  },
);

testOnProcesses(
  "a refusal is answered with its status; any other error with 500, and the log tells it",
  async () => {
    const said: string[] = [];
    const errors = [new Refusal("overloaded", "later"), new TypeError("a bug")];
    const service = { ...HELLO, answer: () => Promise.reject(errors.shift()) };
    const listener = new HttpListener(service, {
      hostname: HOST,
      port: 0,
      onTrouble: (_, what) => said.push(what),
    });
    try {
      for (const status of [503, 500]) {
        const response = await fetch(`http://${HOST}:${listener.port}/`);
        assertEquals(response.status, status);
        golden(`body-${status}`, await response.text());
      }
      golden("internal-error-log", said);
    } finally {
      await listener.close(() => {});
    }
  },
);

const ONE = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

/** Connects, sends this much of a request, and resolves when the port has closed the connection. */
async function closedAfter(port: number, text: string): Promise<void> {
  using connection = await Deno.connect({ hostname: HOST, port });
  await connection.write(new TextEncoder().encode(text));
  const buffer = new Uint8Array(1_000);
  try {
    while (await connection.read(buffer) !== null);
  } catch (error) {
    if (!(error instanceof Deno.errors.ConnectionReset)) throw error;
  }
}

testOnProcesses("who never sends a whole request is closed, and who has sent one may be silent", async () => {
  const said: string[] = [];
  const listener = new HttpListener(HELLO, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, frameTimeoutMs: 1_000 },
    onTrouble: (kind, what) => said.push(`${kind} ${what}`),
  });
  try {
    using client = await Deno.connect({ hostname: HOST, port: listener.port });
    await client.write(new TextEncoder().encode(ONE));
    await client.read(new Uint8Array(1_000));
    await Promise.all(["", "GET / HT", ONE.slice(0, -2)].map((text) => closedAfter(listener.port, text)));
    assertEquals(said.length, 3);
    assertMatch(said[0] ?? "", /^idle http-connection-\d/);
    assertEquals(listener.counts.open, 1);
    await client.write(new TextEncoder().encode(ONE));
    assert(await client.read(new Uint8Array(1_000)));
  } finally {
    await listener.close(() => {});
  }
});

testOnProcesses(
  "a flood of connections does not take the descriptors of the http port's process",
  async () => {
    // With Deno's own acceptor this ended the process.
    const program = `
    import { HttpListener } from "${new URL("../../src/http/mod.ts", import.meta.url)}";
    const hello = { answer: () => new Response("hello"), close: () => {} };
    console.log(new HttpListener(hello, { hostname: "${HOST}", port: 0 }).port);`;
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
