/** What the relay before Deno's server keeps from it, and that real clients notice nothing of it. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { concat } from "@std/bytes";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { type Exchange, HttpListener } from "../../../src/http/mod.ts";
import { Handshakes } from "../../../src/http/transport/connections.ts";
import { Refusal } from "../../../src/http/http_error.ts";
import { Relay } from "../../../src/http/transport/relay.ts";
import { RELAY_HOST, SocketPairs } from "../../../src/http/transport/socket_pairs.ts";
import { StrangerBytes } from "../../../src/http/transport/unauthenticated_bytes.ts";
import { endlessRequest, NO_WINDOW_FRAME, PING_FRAME, PREFACE } from "../../chaos/http2_frames.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { certified, CLUSTER, HOME } from "../../platform/deno/certificates.ts";
import { NUMBERS, redact } from "../../node/redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/relay.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const TOKEN = { authorization: "x" };
const bytesOf = (text: string) => new TextEncoder().encode(text);

type Answer = (request: Request, exchange: Exchange) => Response | Promise<Response>;

/** A port that knows whoever sends `TOKEN`. `said` is what it has logged. */
async function portOf(
  answer: Answer,
  { hasTls = false, frameTimeoutMs = 60_000, httpConnections = DEFAULT_LIMITS.httpConnections } = {},
) {
  const said: string[] = [];
  const listener = new HttpListener({ answer, close() {} }, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, frameTimeoutMs, httpConnections },
    certificate: hasTls ? await certified({ cluster: CLUSTER, node: 1 }) : undefined,
    isKnown: (request) => request.headers.has("authorization"),
    onTrouble: (_kind, what) => said.push(what),
  });
  const url = hasTls ? `https://localhost:${listener.port}/` : `http://${HOST}:${listener.port}/`;
  const connect = () => Deno.connect({ hostname: HOST, port: listener.port });
  return { listener, said, url, connect, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

/** Sends all, or as much as is taken before the connection ends. */
async function send(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  try {
    for (let count = 0; count < bytes.length;) count += await connection.write(bytes.subarray(count));
  } catch { /* it was closed */ }
}

/** All that comes until the connection ends. */
async function rest(connection: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(4_096);
  for (let text = "";;) {
    const count = await connection.read(buffer).catch(() => null);
    if (count === null) return text;
    text += new TextDecoder().decode(buffer.subarray(0, count));
  }
}

const WAYS = [false, true].flatMap((hasTls) => [false, true].map((http2) => ({ hasTls, http2 })));
const inEachWay = (run: (way: typeof WAYS[number]) => Promise<void>) => Promise.all(WAYS.map(run));
const clientOf = (http2: boolean) => Deno.createHttpClient({ http1: !http2, http2, caCerts: [HOME.cert] });

const FLOODS = {
  "empty frames": concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", {}, 130_000)]),
  "requests behind one that waits": bytesOf("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(33_000)),
};

for (const [name, flood] of Object.entries(FLOODS)) {
  testOnLoopback(`a stranger who sends ${name} is closed, for Deno would keep them all`, async () => {
    const late = Promise.withResolvers<Response>();
    await using port = await portOf(() => late.promise);
    using stranger = await port.connect();
    void send(stranger, flood);
    await until(() => port.said.length > 0, "it is closed");
    golden("unauthenticated-flood", port.said);
    await rest(stranger);
    late.resolve(new Response());
  });
}

testOnLoopback(
  "strangers who each send little meet the limit for all, and a probe does not",
  async () => {
    await using port = await portOf(() => new Response("hello"));
    using stack = new DisposableStack();
    const client = stack.use(clientOf(false));
    const probe = async () => assertEquals(await (await fetch(port.url, { client })).text(), "hello");
    await probe();
    const flood = concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", {}, 3_000)]);
    for (let i = 0; i < 50; i++) await send(stack.use(await port.connect()), flood);
    // Each has sent 27 KB, and 38 of those fit into a MiB.
    await until(() => port.listener.counts.closed.capacity >= 12, "the others are closed");
    golden("unauthenticated-connections", redact(port.said[0] ?? "", NUMBERS));
    await probe();
    assertEquals(port.listener.counts.accepted, 51);
  },
);

Deno.test("of the strangers, those go who have sent or asked most, and who is forgotten does not count", () => {
  const closed: string[] = [];
  const bytes = new StrangerBytes<{ name: string }>(({ name }) => closed.push(name));
  const [known, talker, asker, probe] = [{ name: "k" }, { name: "t" }, { name: "a" }, { name: "p" }];
  bytes.note(known, 900_000, 1);
  bytes.forget(known);
  bytes.note(talker, 300_000, 1);
  bytes.note(talker, 400_000, 1);
  bytes.note(asker, 15_000, 4_000);
  assertEquals(closed, []);
  bytes.note(probe, 200_000, 1);
  assertEquals(closed, ["a"]);
});

testOnLoopback(
  "a client with a token sends and gets any number of bytes, from its first request on",
  async () => {
    const body = Uint8Array.from({ length: 3_000_000 }, (_, i) => i % 251);
    await inEachWay(async ({ hasTls, http2 }) => {
      await using port = await portOf(async (request) => new Response(await request.bytes()), { hasTls });
      using client = clientOf(http2);
      const echo = await (await fetch(port.url, { client, method: "POST", headers: TOKEN, body })).bytes();
      assert(echo.length === body.length && echo.every((byte, i) => byte === body[i]));
      assertEquals(port.said, []);
    });
  },
);

testOnLoopback("a long request without a token still gets its refusal", async () => {
  await inEachWay(async ({ hasTls, http2 }) => {
    await using port = await portOf(() => new Response("no", { status: 401 }), { hasTls });
    using client = clientOf(http2);
    const response = await fetch(port.url, { client, method: "POST", body: new Uint8Array(800_000) });
    assertEquals([response.status, await response.text()], [401, "no"]);
  });
});

testOnLoopback("a probe that keeps its connection gets every answer, on new ones", async () => {
  await inEachWay(async ({ hasTls, http2 }) => {
    await using port = await portOf(() => new Response("hello"), { hasTls });
    using client = clientOf(http2);
    for (let i = 0; i < 30; i++) {
      const headers = { cookie: `${i}`.padEnd(3_000, "!") };
      assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
    }
    assert(port.listener.counts.accepted > 2);
    assertEquals(port.said, []);
  });
});

testOnLoopback(
  "a browser gets all files of a page at once, though each request has long cookies",
  async () => {
    await using port = await portOf(() => new Response("hello"), { hasTls: true });
    using client = clientOf(true);
    await Promise.all(Array.from({ length: 20 }, async (_, i) => {
      const headers = { cookie: `${i}`.padEnd(12_000, "!") };
      assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
    }));
    assertEquals(port.said, []);
  },
);

testOnLoopback("many probes are sent away before they fill the room of all", async () => {
  await using port = await portOf(() => new Response("hello"));
  using probes = new DisposableStack();
  for (let i = 0; i < 80; i++) {
    const client = probes.use(clientOf(false));
    const headers = { cookie: "x".repeat(15_000) };
    assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
  }
  assertEquals(port.said, []);
});

testOnLoopback("the longest head gets its answer, and not much more is read without a request", async () => {
  await using port = await portOf(() => new Response("hello"));
  using client = clientOf(false);
  const headers = { ...TOKEN, cookie: "x".repeat(60_000) };
  assertEquals(await (await fetch(port.url, { client, headers })).text(), "hello");
  using stranger = await port.connect();
  void send(stranger, concat([PREFACE, ...Array(10_000).fill(PING_FRAME)]));
  // Each ping is answered with as many bytes.
  const buffer = new Uint8Array(100_000);
  let count = 0;
  while (count < 80_000) count += await stranger.read(buffer) ?? Infinity;
  const more = (async () => {
    while (count < Infinity) count += await stranger.read(buffer).catch(() => null) ?? Infinity;
  })();
  await pause(200);
  assert(count < 90_000, `${count} B were answered`);
  await port.listener.close(() => {});
  await more;
});

const ANSWERS: Record<string, Answer> = {
  "made at once": () => new Response("hello"),
  "made later": () => Promise.resolve(new Response("hello")),
  "a refusal": () => Promise.reject(new Refusal("unauthenticated", "no")),
};

for (const [name, answer] of Object.entries(ANSWERS)) {
  testOnLoopback(`the last answer to a stranger says that it is the last, if it is ${name}`, async () => {
    await using port = await portOf(answer);
    using probe = await port.connect();
    await send(probe, bytesOf(`GET / HTTP/1.1\r\nHost: localhost\r\nCookie: ${"x".repeat(17_000)}\r\n\r\n`));
    assertMatch(await rest(probe), /\r\nconnection: close\r\n/i);
  });
}

testOnLoopback("a request has the address of its client, and not that of the relay", async () => {
  if (Deno.build.os !== "linux") return console.warn("ignored: only Linux has the address 127.0.0.2");
  await using port = await portOf((_request, { peerHost }) => new Response(peerHost));
  using client = Deno.createHttpClient({ localAddress: "127.0.0.2" });
  assertEquals(await (await fetch(port.url, { client })).text(), "127.0.0.2");
});

testOnLoopback("a port that closes lets a long answer leave to its last byte", async () => {
  const asked = Promise.withResolvers<void>();
  await using port = await portOf(() => (asked.resolve(), new Response("x".repeat(100_000) + "end")));
  using client = await port.connect();
  await send(client, bytesOf("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"));
  await asked.promise;
  await port.listener.close(() => {});
  assertMatch(await rest(client), /\r\n\r\nx{100000}end$/);
});

testOnLoopback("each pair gets its own two ends, and another program that connects gets none", async () => {
  const pairs = new SocketPairs(() => {});
  using stack = new DisposableStack();
  stack.defer(() => pairs.close());
  const connect = async () => stack.use(await Deno.connect({ hostname: RELAY_HOST, port: pairs.port }));
  await Promise.all(Array.from({ length: 40 }, async (_, number) => {
    if (number % 2 === 0) return assertEquals(await rest(await connect()), "");
    const far = Promise.withResolvers<Deno.Conn>();
    const near = await pairs.open(far.resolve);
    const socket = stack.use(await far.promise);
    await send(near.socket, bytesOf(`${number}`));
    near.close();
    assertEquals(await rest(socket), `${number}`);
  }));
});

testOnLoopback(
  "strangers with TLS who take nothing keep no client out after they were closed",
  async () => {
    let chunkCount = 0;
    const pull = (
      body: ReadableStreamDefaultController,
    ) => (chunkCount++, body.enqueue(new Uint8Array(65_536)));
    const answer: Answer = ({ method }) =>
      new Response(method === "GET" ? new ReadableStream({ pull }) : "hello");
    await using port = await portOf(answer, { hasTls: true, httpConnections: 1 });
    using strangers = new DisposableStack();
    // Each takes the place of the one before, whose goodbye cannot leave. The port keeps four of those.
    for (let i = 0; i < 6; i++) {
      const options = { hostname: "localhost", caCerts: [HOME.cert] };
      const stranger = strangers.use(await Deno.startTls(await port.connect(), options));
      let seenCount = chunkCount;
      await send(stranger, bytesOf("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"));
      await until(() => chunkCount > seenCount, "its answer begins");
      while (seenCount < chunkCount) {
        seenCount = chunkCount;
        await pause(100);
      }
    }
    using client = clientOf(false);
    assertEquals(await (await fetch(port.url, { client, method: "POST" })).text(), "hello");
  },
);

Deno.test("of too many goodbyes that cannot leave, the oldest is closed", () => {
  const handshakes = new Handshakes({ ...DEFAULT_LIMITS, httpConnections: 1 });
  const closed: number[] = [];
  for (let i = 0; i < 6; i++) {
    handshakes.end({ closeWrite: () => new Promise(() => {}), close: () => void closed.push(i) });
  }
  assertEquals(closed, [0, 1]);
  handshakes.close();
  assertEquals(closed, [0, 1, 2, 3, 4, 5]);
});

testOnLoopback(
  "pairs that lack descriptors at the same moment make room once, and not once each",
  async () => {
    await using port = await portOf(() => new Response("hello"));
    using stack = new DisposableStack();
    const silent = [];
    for (let i = 0; i < 200; i++) silent.push(stack.use(await port.connect()));
    await until(() => port.listener.counts.open === 200, "all are accepted");
    const { connect } = Deno;
    stack.defer(() => Object.assign(Deno, { connect }));
    const shortage = Promise.withResolvers<never>();
    let askedCount = 0;
    Object.assign(Deno, { connect: () => (askedCount++, shortage.promise) });
    for (const connection of silent.slice(-3)) await send(connection, bytesOf("G"));
    await until(() => askedCount === 3, "each wants its pair");
    shortage.reject(Object.assign(new Error("too many open files"), { code: "EMFILE" }));
    await until(() => port.listener.counts.closed.capacity > 0, "room is made");
    assertEquals(port.listener.counts.closed.capacity, 64);
  },
);

testOnLoopback(
  "after a long request without a token, the next request is served",
  async () => {
    await inEachWay(async ({ hasTls, http2 }) => {
      await using port = await portOf(() => new Response("hello"), { hasTls, frameTimeoutMs: 5_000 });
      using client = clientOf(http2);
      await (await fetch(port.url, { client, method: "POST", body: new Uint8Array(60_000) })).text();
      await pause(200); // the rest is on its way by now
      assertEquals(await (await fetch(port.url, { client, headers: TOKEN })).text(), "hello");
    });
  },
);

testOnLoopback(
  "a probe with tiny requests is sent away too, before a few of them fill the room of all",
  async () => {
    await using port = await portOf(() => new Response("hello"));
    using client = clientOf(true);
    for (let i = 0; i < 150; i++) assertEquals(await (await fetch(port.url, { client })).text(), "hello");
    assertEquals([port.listener.counts.accepted, port.said], [2, []]);
  },
);

testOnLoopback("a client that ends its side without the goodbye of TLS still gets its answer", async () => {
  let [readCount, answer] = [0, ""];
  const client = {
    remoteAddr: {},
    read: () => readCount++ === 0 ? Promise.resolve(1) : Promise.reject(new Deno.errors.UnexpectedEof()),
    write: (bytes: Uint8Array) => (answer += new TextDecoder().decode(bytes), Promise.resolve(bytes.length)),
  };
  const pairs = new SocketPairs(() => {});
  const ended = Promise.withResolvers<void>();
  new Relay(client as unknown as Deno.Conn).begin(pairs, {
    room: () => 1,
    came() {},
    hangUp() {},
    serve: (far) => void rest(far).then(() => send(far, bytesOf("hello"))).then(() => far.close()),
    failed: ended.reject,
    ended: ended.resolve,
  });
  await ended.promise.finally(() => pairs.close());
  assertEquals(answer, "hello");
});

testOnLoopback("a connection that ends with an error of HTTP leaves nothing behind in Deno", async () => {
  const { core } = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const before = core.resources();
  const serverCount = () =>
    Object.entries(core.resources()).filter(([id, kind]) => kind === "http" && !(id in before)).length;
  await using port = await portOf(() => new Response("hello"));
  using stranger = await port.connect();
  await send(stranger, PREFACE);
  await until(() => serverCount() === 1, "it has its server");
  await send(stranger, new Uint8Array(9)); // a frame of data that belongs to no request
  await rest(stranger);
  await until(() => serverCount() === 0, "its server is gone");
});

testOnLoopback("an answer that is under way when the port closes says that it is the last", async () => {
  const [asked, late] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
  await using port = await portOf(() => (asked.resolve(), late.promise));
  using client = await port.connect();
  await send(client, bytesOf("GET / HTTP/1.1\r\nHost: localhost\r\nAuthorization: x\r\n\r\n"));
  await asked.promise;
  void port.listener.close(() => {});
  late.resolve(new Response("hello"));
  assertMatch(await rest(client), /\r\nconnection: close\r\n/i);
});
