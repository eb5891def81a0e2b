/** The relay shields Deno's HTTP server from floods and is transparent to normal clients. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { concat } from "@std/bytes";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { type Exchange, HttpListener } from "../../../src/http/mod.ts";
import { Handshakes } from "../../../src/http/transport/connections.ts";
import { HttpError } from "../../../src/http/http_error.ts";
import { Relay } from "../../../src/http/transport/relay.ts";
import { RELAY_HOST, SocketPairs } from "../../../src/http/transport/socket_pairs.ts";
import { UnauthenticatedBytes } from "../../../src/http/transport/unauthenticated_bytes.ts";
import { endlessRequest, NO_WINDOW_FRAME, PING_FRAME, PREFACE } from "../../chaos/http2_frames.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { CLUSTER, issueCertificate, TRUSTED_CA } from "../../platform/deno/certificates.ts";
import { NUMBERS, redact } from "../../node/redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/relay.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const TOKEN = { authorization: "x" };
const encodeText = (text: string) => new TextEncoder().encode(text);

type Handler = (request: Request, exchange: Exchange) => Response | Promise<Response>;

/** Starts a listener that authenticates `TOKEN` and records its warnings. */
async function startListener(
  handle: Handler,
  { hasTls = false, frameTimeoutMs = 60_000, httpConnections = DEFAULT_LIMITS.httpConnections } = {},
) {
  const warnings: string[] = [];
  const listener = new HttpListener({ handle, close() {} }, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, frameTimeoutMs, httpConnections },
    certificate: hasTls ? await issueCertificate({ cluster: CLUSTER, node: 1 }) : undefined,
    identify: (request) => request.headers.has("authorization") ? ANONYMOUS : undefined,
    onWarning: (_kind, message) => warnings.push(message),
  });
  const url = hasTls ? `https://localhost:${listener.port}/` : `http://${HOST}:${listener.port}/`;
  const connect = () => Deno.connect({ hostname: HOST, port: listener.port });
  return { listener, warnings, url, connect, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

/** Writes until done or the connection closes. */
async function send(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  try {
    for (let count = 0; count < bytes.length;) count += await connection.write(bytes.subarray(count));
  } catch { /* it was closed */ }
}

async function readRemaining(connection: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(4_096);
  for (let text = "";;) {
    const count = await connection.read(buffer).catch(() => null);
    if (count === null) return text;
    text += new TextDecoder().decode(buffer.subarray(0, count));
  }
}

const TRANSPORTS = [false, true].flatMap((hasTls) => [false, true].map((http2) => ({ hasTls, http2 })));
const forEachTransport = (run: (transport: typeof TRANSPORTS[number]) => Promise<void>) =>
  Promise.all(TRANSPORTS.map(run));
const createClient = (http2: boolean) =>
  Deno.createHttpClient({ http1: !http2, http2, caCerts: [TRUSTED_CA.cert] });

const FLOODS = {
  "empty frames": concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", {}, 130_000)]),
  "pipelined requests": encodeText("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(33_000)),
};

for (const [name, flood] of Object.entries(FLOODS)) {
  testOnLoopback(
    `an unauthenticated flood of ${name}, which Deno would buffer, closes the connection`,
    async () => {
      const late = Promise.withResolvers<Response>();
      await using port = await startListener(() => late.promise);
      using anonymous = await port.connect();
      void send(anonymous, flood);
      await until(() => port.warnings.length > 0, "the connection is closed");
      golden("unauthenticated-flood", port.warnings);
      await readRemaining(anonymous);
      late.resolve(new Response());
    },
  );
}

testOnLoopback(
  "many small unauthenticated senders hit the shared limit without evicting a probe",
  async () => {
    await using port = await startListener(() => new Response("hello"));
    using stack = new DisposableStack();
    const client = stack.use(createClient(false));
    const probe = async () => assertEquals(await (await fetch(port.url, { client })).text(), "hello");
    await probe();
    const flood = concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", {}, 3_000)]);
    for (let i = 0; i < 50; i++) await send(stack.use(await port.connect()), flood);
    // Each sent 27 KB, so 38 fit in 1 MiB.
    await until(() => port.listener.counts.closed.capacity >= 12, "the excess connections are closed");
    golden("unauthenticated-connections", redact(port.warnings[0] ?? "", NUMBERS));
    await probe();
    assertEquals(port.listener.counts.accepted, 51);
  },
);

Deno.test("UnauthenticatedBytes evicts the costliest connection by bytes and requests, ignoring removed ones", () => {
  const closed: string[] = [];
  const bytes = new UnauthenticatedBytes<{ name: string }>(({ name }) => closed.push(name));
  const [authenticated, heavySender, requester, probe] = [
    { name: "authenticated" },
    { name: "heavySender" },
    { name: "requester" },
    { name: "probe" },
  ];
  bytes.record(authenticated, 900_000, 1);
  bytes.remove(authenticated);
  bytes.record(heavySender, 300_000, 1);
  bytes.record(heavySender, 400_000, 1);
  bytes.record(requester, 15_000, 4_000);
  assertEquals(closed, []);
  bytes.record(probe, 200_000, 1);
  assertEquals(closed, ["requester"]);
});

testOnLoopback(
  "an authenticated client has no byte limit, even on its first request",
  async () => {
    const body = Uint8Array.from({ length: 3_000_000 }, (_, i) => i % 251);
    await forEachTransport(async ({ hasTls, http2 }) => {
      await using port = await startListener(async (request) => new Response(await request.bytes()), {
        hasTls,
      });
      using client = createClient(http2);
      const echo = await (await fetch(port.url, { client, method: "POST", headers: TOKEN, body })).bytes();
      assert(echo.length === body.length && echo.every((byte, i) => byte === body[i]));
      assertEquals(port.warnings, []);
    });
  },
);

testOnLoopback("a large unauthenticated request still receives its 401", async () => {
  await forEachTransport(async ({ hasTls, http2 }) => {
    await using port = await startListener(() => new Response("no", { status: 401 }), { hasTls });
    using client = createClient(http2);
    const response = await fetch(port.url, { client, method: "POST", body: new Uint8Array(800_000) });
    assertEquals([response.status, await response.text()], [401, "no"]);
  });
});

testOnLoopback("a keep-alive probe gets every response while its connections are recycled", async () => {
  await forEachTransport(async ({ hasTls, http2 }) => {
    await using port = await startListener(() => new Response("hello"), { hasTls });
    using client = createClient(http2);
    for (let i = 0; i < 30; i++) {
      const headers = { cookie: `${i}`.padEnd(3_000, "!") };
      assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
    }
    assert(port.listener.counts.accepted > 2);
    assertEquals(port.warnings, []);
  });
});

testOnLoopback(
  "a browser can fetch all assets concurrently with large cookies",
  async () => {
    await using port = await startListener(() => new Response("hello"), { hasTls: true });
    using client = createClient(true);
    await Promise.all(Array.from({ length: 20 }, async (_, i) => {
      const headers = { cookie: `${i}`.padEnd(12_000, "!") };
      assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
    }));
    assertEquals(port.warnings, []);
  },
);

testOnLoopback("probe connections are recycled before they exhaust the shared budget", async () => {
  await using port = await startListener(() => new Response("hello"));
  using probes = new DisposableStack();
  for (let i = 0; i < 80; i++) {
    const client = probes.use(createClient(false));
    const headers = { cookie: "x".repeat(15_000) };
    assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
  }
  assertEquals(port.warnings, []);
});

testOnLoopback("maximum-size headers are served, and little more is read without a request", async () => {
  await using port = await startListener(() => new Response("hello"));
  using client = createClient(false);
  const headers = { ...TOKEN, cookie: "x".repeat(60_000) };
  assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
  using anonymous = await port.connect();
  void send(anonymous, concat([PREFACE, ...Array(10_000).fill(PING_FRAME)]));
  // A ping's acknowledgement has the same size, so it measures what was read.
  const buffer = new Uint8Array(100_000);
  let count = 0;
  while (count < 80_000) count += await anonymous.read(buffer) ?? Infinity;
  const more = (async () => {
    while (count < Infinity) count += await anonymous.read(buffer).catch(() => null) ?? Infinity;
  })();
  await pause(200);
  assert(count < 90_000, `${count} B were acknowledged`);
  await port.listener.close(() => {});
  await more;
});

const HANDLERS: Record<string, Handler> = {
  "synchronous": () => new Response("hello"),
  "asynchronous": () => Promise.resolve(new Response("hello")),
  "a rejection": () => Promise.reject(new HttpError("unauthenticated", "no")),
};

for (const [name, handle] of Object.entries(HANDLERS)) {
  testOnLoopback(
    `the last response to an unauthenticated client has Connection: close if it is ${name}`,
    async () => {
      await using port = await startListener(handle);
      using probe = await port.connect();
      await send(
        probe,
        encodeText(`GET / HTTP/1.1\r\nHost: localhost\r\nCookie: ${"x".repeat(17_000)}\r\n\r\n`),
      );
      assertMatch(await readRemaining(probe), /\r\nconnection: close\r\n/i);
    },
  );
}

testOnLoopback("a request has the client's address, not the relay's", async () => {
  if (Deno.build.os !== "linux") return console.warn("ignored: only Linux has the address 127.0.0.2");
  await using port = await startListener((_request, { peerHost }) => new Response(peerHost));
  using client = Deno.createHttpClient({ localAddress: "127.0.0.2" });
  assertEquals(await (await fetch(port.url, { client })).text(), "127.0.0.2");
});

testOnLoopback("closing the listener drains a large response", async () => {
  const received = Promise.withResolvers<void>();
  await using port = await startListener(
    () => (received.resolve(), new Response("x".repeat(100_000) + "end")),
  );
  using client = await port.connect();
  await send(client, encodeText("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"));
  await received.promise;
  await port.listener.close(() => {});
  assertMatch(await readRemaining(client), /\r\n\r\nx{100000}end$/);
});

testOnLoopback("SocketPairs matches the ends of each pair and rejects outside connections", async () => {
  const pairs = new SocketPairs(() => {});
  using stack = new DisposableStack();
  stack.defer(() => pairs.close());
  const connect = async () => stack.use(await Deno.connect({ hostname: RELAY_HOST, port: pairs.port }));
  await Promise.all(Array.from({ length: 40 }, async (_, number) => {
    if (number % 2 === 0) return assertEquals(await readRemaining(await connect()), "");
    const far = Promise.withResolvers<Deno.Conn>();
    const near = await pairs.open(far.resolve);
    const socket = stack.use(await far.promise);
    await send(near.socket, encodeText(`${number}`));
    near.close();
    assertEquals(await readRemaining(socket), `${number}`);
  }));
});

testOnLoopback(
  "evicted TLS connections that never read do not lock out new clients",
  async () => {
    let chunkCount = 0;
    const pull = (
      body: ReadableStreamDefaultController,
    ) => (chunkCount++, body.enqueue(new Uint8Array(65_536)));
    const handle: Handler = ({ method }) =>
      new Response(method === "GET" ? new ReadableStream({ pull }) : "hello");
    await using port = await startListener(handle, { hasTls: true, httpConnections: 1 });
    using anonymousClients = new DisposableStack();
    // Each evicts the previous one, whose close_notify cannot be sent. The listener keeps four such
    // connections.
    for (let i = 0; i < 6; i++) {
      const options = { hostname: "localhost", caCerts: [TRUSTED_CA.cert] };
      const anonymous = anonymousClients.use(await Deno.startTls(await port.connect(), options));
      let seenCount = chunkCount;
      await send(anonymous, encodeText("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"));
      await until(() => chunkCount > seenCount, "the response starts");
      while (seenCount < chunkCount) {
        seenCount = chunkCount;
        await pause(100);
      }
    }
    using client = createClient(false);
    assertEquals(await (await fetch(port.url, { client, method: "POST" })).text(), "hello");
  },
);

Deno.test("the oldest stalled TLS shutdown is closed when there are too many", () => {
  const handshakes = new Handshakes({ ...DEFAULT_LIMITS, httpConnections: 1 });
  const closed: number[] = [];
  for (let i = 0; i < 6; i++) {
    handshakes.shutdown({ closeWrite: () => new Promise(() => {}), close: () => void closed.push(i) });
  }
  assertEquals(closed, [0, 1]);
  handshakes.close();
  assertEquals(closed, [0, 1, 2, 3, 4, 5]);
});

testOnLoopback(
  "simultaneous EMFILE errors shed connections only once",
  async () => {
    await using port = await startListener(() => new Response("hello"));
    using stack = new DisposableStack();
    const silent = [];
    for (let i = 0; i < 200; i++) silent.push(stack.use(await port.connect()));
    await until(() => port.listener.counts.open === 200, "all are accepted");
    const { connect } = Deno;
    stack.defer(() => Object.assign(Deno, { connect }));
    const shortage = Promise.withResolvers<never>();
    let connectCount = 0;
    Object.assign(Deno, { connect: () => (connectCount++, shortage.promise) });
    for (const connection of silent.slice(-3)) await send(connection, encodeText("G"));
    await until(() => connectCount === 3, "each connection requests a socket pair");
    shortage.reject(Object.assign(new Error("too many open files"), { code: "EMFILE" }));
    await until(() => port.listener.counts.closed.capacity > 0, "connections are shed");
    assertEquals(port.listener.counts.closed.capacity, 64);
  },
);

testOnLoopback(
  "the next request is served after a large unauthenticated one",
  async () => {
    await forEachTransport(async ({ hasTls, http2 }) => {
      await using port = await startListener(() => new Response("hello"), { hasTls, frameTimeoutMs: 5_000 });
      using client = createClient(http2);
      await (await fetch(port.url, { client, method: "POST", body: new Uint8Array(60_000) })).text();
      await pause(200); // let the rest of the body be sent
      assertEquals(await (await fetch(port.url, { client, headers: TOKEN })).text(), "hello");
    });
  },
);

testOnLoopback(
  "a probe's connection is also recycled after many tiny requests",
  async () => {
    await using port = await startListener(() => new Response("hello"));
    using client = createClient(true);
    for (let i = 0; i < 150; i++) assertEquals(await (await fetch(port.url, { client })).text(), "hello");
    assertEquals([port.listener.counts.accepted, port.warnings], [2, []]);
  },
);

testOnLoopback("a client that half-closes without a TLS close_notify still gets its response", async () => {
  let [readCount, response] = [0, ""];
  const client = {
    remoteAddr: {},
    read: () => readCount++ === 0 ? Promise.resolve(1) : Promise.reject(new Deno.errors.UnexpectedEof()),
    write: (
      bytes: Uint8Array,
    ) => (response += new TextDecoder().decode(bytes), Promise.resolve(bytes.length)),
  };
  const pairs = new SocketPairs(() => {});
  const ended = Promise.withResolvers<void>();
  new Relay(client as unknown as Deno.Conn).start(pairs, {
    readAllowance: () => 1,
    onRead() {},
    closeClient() {},
    serve: (far) =>
      void readRemaining(far).then(() => send(far, encodeText("hello"))).then(() => far.close()),
    onError: ended.reject,
    onClose: ended.resolve,
  });
  await ended.promise.finally(() => pairs.close());
  assertEquals(response, "hello");
});

testOnLoopback("an HTTP protocol error leaks no Deno resource", async () => {
  const { core } = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const before = core.resources();
  const serverCount = () =>
    Object.entries(core.resources()).filter(([id, kind]) => kind === "http" && !(id in before)).length;
  await using port = await startListener(() => new Response("hello"));
  using anonymous = await port.connect();
  await send(anonymous, PREFACE);
  await until(() => serverCount() === 1, "the server resource is created");
  await send(anonymous, new Uint8Array(9)); // a DATA frame on stream 0
  await readRemaining(anonymous);
  await until(() => serverCount() === 0, "the server resource is released");
});

testOnLoopback("a response pending at shutdown has Connection: close", async () => {
  const [received, late] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
  await using port = await startListener(() => (received.resolve(), late.promise));
  using client = await port.connect();
  await send(client, encodeText("GET / HTTP/1.1\r\nHost: localhost\r\nAuthorization: x\r\n\r\n"));
  await received.promise;
  void port.listener.close(() => {});
  late.resolve(new Response("hello"));
  assertMatch(await readRemaining(client), /\r\nconnection: close\r\n/i);
});
