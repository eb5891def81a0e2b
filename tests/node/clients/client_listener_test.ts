import { assertEquals, assertMatch } from "@std/assert";
import { concat } from "@std/bytes";
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  PacketReader,
} from "../../../packraft/mod.ts";
import { AccessPolicy, type Grant } from "../../../src/auth/mod.ts";
import { type ClientAsker, ClientListener } from "../../../src/node/clients/client_listener.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { TroubleLog } from "../../../src/node/throttled_log.ts";
import { LuidSource } from "../../../src/node/luids.ts";
import { memorySharesOf } from "../../../src/node/net/memory_pools.ts";
import { AcceptingPort } from "../../../src/platform/deno/net/accepting_port.ts";
import {
  closeIfOpen,
  countToEnd,
  HOST,
  pause,
  PLATFORM,
  readToEnd,
  testOnLoopback,
  told,
  until,
  writeAll,
} from "../loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/client_listener.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 } as const;

const PONG: ClientResponse = { type: "PingResponse", node: 1, role: "leader", leader: 1 };

const HOME = { clusterId: "home", clusterUid: "0".repeat(32) };

/** A listener whose requests the test answers. */
class Fixture implements AsyncDisposable {
  readonly asked: { readonly asker: ClientAsker; readonly request: ClientRequest }[] = [];
  readonly said: string[] = [];
  readonly listener: ClientListener;
  readonly #port: number;
  readonly #clients: Deno.TcpConn[] = [];
  answersAtOnce = false;
  cluster = HOME;
  nowMs = 0;

  constructor(access = new AccessPolicy()) {
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    this.#port = listener.addr.port;
    const now = () => this.nowMs;
    this.listener = new ClientListener({
      onShortage: () => {},
      watch: { during: (_who, _what, step) => step() },
      luids: new LuidSource(),
      trouble: new TroubleLog((line) => this.said.push(line), now),
      timers: { now, after: PLATFORM.after, soon: PLATFORM.soon },
      shares: memorySharesOf(undefined, 0),
      limits: DEFAULT_LIMITS,
      machine: {},
      cluster: () => this.cluster,
      access,
      trust: { clusterId: HOME.clusterId, tls: undefined },
      request: (asker, request) => {
        this.asked.push({ asker, request });
        if (this.answersAtOnce) this.listener.completeRequest(asker, [PONG]);
      },
    });
    this.listener.listenAt(new AcceptingPort([listener]));
  }

  async connect(): Promise<Deno.TcpConn> {
    const client = await Deno.connect({ hostname: HOST, port: this.#port });
    this.#clients.push(client);
    return client;
  }

  async askedFor(count: number): Promise<ClientAsker[]> {
    await until(() => this.asked.length >= count, `${count} requests are taken`);
    return this.asked.map(({ asker }) => asker);
  }

  answer(asker: ClientAsker | undefined, responses: Iterable<ClientResponse>): void {
    if (asker === undefined) throw new Error("nobody asked");
    this.listener.completeRequest(asker, responses);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await told((done) => this.listener.close(50, done));
    for (const client of this.#clients) closeIfOpen(client);
    await pause(5); // its reads and writes end
  }
}

function ping(transactionId: string): Uint8Array {
  return encodePacket({ family: "request", envelope: { transactionId }, message: { type: "PingRequest" } });
}

function hello(clusterId: string, clusterUid: string, token?: string): Uint8Array {
  const message = { type: "HelloRequest", clusterId, clusterUid, ...(token ? { token } : {}) } as const;
  return encodePacket({ family: "request", envelope: { transactionId: "0" }, message });
}

function responsesIn(bytes: Uint8Array): { readonly id: string; readonly message: ClientResponse }[] {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const responses = [];
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family === "response") {
      responses.push({ id: packet.envelope.transactionId, message: packet.message });
    }
  }
  reader.end();
  return responses;
}

testOnLoopback(
  "ClientListener gives each answer to who asked, with its transaction id, in whatever order",
  async () => {
    await using fixture = new Fixture();
    const [one, two] = [await fixture.connect(), await fixture.connect()];
    await one.write(ping("a"));
    await fixture.askedFor(1);
    await two.write(ping("b"));
    await fixture.askedFor(2);
    await one.write(ping("c"));
    const askers = await fixture.askedFor(3);
    await Promise.all([one.closeWrite(), two.closeWrite()]); // "one request and close": it half-closes and reads on
    for (const asker of askers.toReversed()) fixture.answer(asker, [PONG]);
    assertEquals(responsesIn(await readToEnd(one)).map(({ id }) => id), ["c", "a"]);
    assertEquals(responsesIn(await readToEnd(two)), [{ id: "b", message: PONG }]);
  },
);

testOnLoopback(
  "ClientListener.completeRequest() does nothing for a client that has gone, or a second time",
  async () => {
    await using fixture = new Fixture();
    const gone = await fixture.connect();
    await gone.write(ping("a"));
    const [first] = await fixture.askedFor(1);
    gone.close();
    const here = await fixture.connect();
    await here.write(ping("b"));
    const [, second] = await fixture.askedFor(2);
    fixture.answer(first, [PONG]);
    fixture.answer(first, [PONG]);
    fixture.answer(second, [PONG]);
    fixture.answer(second, [PONG]);
    await here.closeWrite();
    assertEquals(responsesIn(await readToEnd(here)).length, 1);
    assertEquals(fixture.said, []);
  },
);

testOnLoopback(
  "ClientListener tells who sends a bad frame what is wrong, with requests in flight too, and closes",
  async () => {
    await using fixture = new Fixture();
    const client = await fixture.connect();
    await client.write(ping("good"));
    const [asker] = await fixture.askedFor(1);
    const bad = ping("bad");
    bad[bad.length - 1] = (bad.at(-1) ?? 0) ^ 1;
    await client.write(bad);
    const responses = responsesIn(await readToEnd(client));
    assertEquals(responses.map(({ id, message }) => [id, message.type]), [["", "ErrorResponse"]]);
    assertMatch(fixture.said.join(), /^client-connection-1\b/);
    fixture.answer(asker, [PONG]); // it comes too late, and harms nobody
    const next = await fixture.connect();
    await next.write(ping("next"));
    await fixture.askedFor(2);
  },
);

testOnLoopback("ClientListener closes without a word to who does not speak packraft", async () => {
  await using fixture = new Fixture();
  const client = await fixture.connect();
  await client.write(new TextEncoder().encode("GET / HTTP/1.1\r\nHost: drafty\r\n\r\n"));
  assertEquals(await countToEnd(client), 0);
  assertMatch(fixture.said.join(), /client-connection-1\b/);
});

testOnLoopback(
  "ClientListener takes no responses and no messages of peers on the port for clients",
  async () => {
    await using fixture = new Fixture();
    const client = await fixture.connect();
    await client.write(encodePacket({ family: "response", envelope: { transactionId: "x" }, message: PONG }));
    const [response] = responsesIn(await readToEnd(client));
    assertEquals([response?.id, response?.message.type, fixture.asked.length], ["", "ErrorResponse", 0]);
  },
);

testOnLoopback("ClientListener says of an incomplete frame how much of it came", async () => {
  await using fixture = new Fixture();
  const client = await fixture.connect();
  await client.write(ping("cut").subarray(0, 9));
  await client.closeWrite();
  await readToEnd(client);
  golden("incomplete-frame", fixture.said.join());
});

testOnLoopback(
  "ClientListener reads no more from a client that takes no answers, and gets rid of it in a minute",
  async () => {
    await using fixture = new Fixture();
    const client = await fixture.connect();
    // Ever more requests, answered at once with a page each that nobody takes.
    const page: ClientResponse = {
      type: "DataResponse",
      ...AGE,
      more: false,
      pairs: [{ key: new Uint8Array(1), value: new Uint8Array(1024 * 1024) }],
    };
    for (let i = 0; i < 40; i++) await client.write(ping(`${i}`));
    for (const asker of await fixture.askedFor(40)) fixture.answer(asker, [page]);
    await pause(50);
    fixture.nowMs = 60_001;
    await until(() => fixture.said.length > 0, "it is closed at the next sweep", 15_000);
    golden("stalled-reader", fixture.said.join());
  },
);

testOnLoopback(
  "ClientListener keeps a slow reader for as long as it takes some, to the last byte",
  async () => {
    await using fixture = new Fixture();
    const client = await fixture.connect();
    const value = new Uint8Array(1024 * 1024);
    const pages = Array.from({ length: 40 }, (_, i): ClientResponse => (
      { type: "DataResponse", more: i < 39, ...AGE, pairs: [{ key: new Uint8Array([i + 1]), value }] }
    ));
    await client.write(ping("slow"));
    const [asker] = await fixture.askedFor(1);
    fixture.answer(asker, pages);
    const reader = new PacketReader({ families: ["response"] });
    const buffer = new Uint8Array(1024 * 1024);
    let count = 0;
    // It takes five seconds for each MiB, more than three minutes in all; the sweep looks twice a second.
    const startMs = performance.now();
    while (count < pages.length) {
      const bytes = await client.read(buffer) ?? 0;
      if (bytes === 0) throw new Error(`cut off after ${count} pages: ${fixture.said.join()}`);
      reader.push(buffer.slice(0, bytes));
      while (reader.next() !== undefined) count++;
      fixture.nowMs += 5_000 * bytes / value.length;
      if (performance.now() - startMs < 1_100) await pause(40);
    }
    await pause(550);
    await client.write(ping("again")); // the minute of silence has begun only now
    await fixture.askedFor(2);
    assertEquals(fixture.said, []);
  },
);

testOnLoopback(
  "ClientListener.close() lets answers leave, then closes, and waits no longer than the grace",
  async () => {
    await using fixture = new Fixture();
    const [reads, unread] = [await fixture.connect(), await fixture.connect()];
    await reads.write(ping("a"));
    await fixture.askedFor(1);
    await unread.write(ping("b"));
    const [first, second] = await fixture.askedFor(2);
    const page: ClientResponse = {
      type: "DataResponse",
      ...AGE,
      more: true,
      pairs: [{ key: new Uint8Array(1), value: new Uint8Array(1024 * 1024) }],
    };
    fixture.answer(first, [PONG]);
    fixture.answer(second, Array(30).fill(page));
    const startMs = performance.now();
    await told((done) => fixture.listener.close(100, done));
    const tookMs = performance.now() - startMs;
    assertEquals(tookMs > 80 && tookMs < 20_000, true, `it took ${tookMs} ms`);
    assertEquals(responsesIn(await readToEnd(reads)).length, 1);
  },
);

testOnLoopback(
  "ClientListener serves thousands of requests of one connection that come together",
  async () => {
    await using fixture = new Fixture();
    fixture.answersAtOnce = true;
    const client = await fixture.connect();
    const count = 10_000;
    const requests = new Blob(Array.from({ length: count }, (_, i) => ping(`${i}`).slice()));
    const bytes = new Uint8Array(await requests.arrayBuffer());
    const reading = readToEnd(client);
    for (let offset = 0; offset < bytes.length;) offset += await client.write(bytes.subarray(offset));
    await client.closeWrite();
    assertEquals(
      responsesIn(await reading).map(({ id }) => Number(id)),
      Array.from({ length: count }, (_, i) => i),
    );
  },
);

testOnLoopback(
  "a client that means another cluster is refused all that it asks for on that connection, and nothing is done",
  async () => {
    await using fixture = new Fixture();
    fixture.answersAtOnce = true;
    const uid = "1".repeat(32);
    for (const [clusterId, clusterUid] of [["away", ""], ["home", uid], ["", uid]] as const) {
      const client = await fixture.connect();
      await client.write(concat([hello(clusterId, clusterUid), ping("1"), ping("2")]));
      await client.closeWrite();
      const responses = responsesIn(await readToEnd(client));
      assertEquals(responses.map(({ id }) => id), ["0", "1", "2"]);
      for (const { message } of responses) {
        assertEquals(message.type === "ErrorResponse" && [message.code, message.outcome], [
          "clusterMismatch",
          "notDone",
        ]);
      }
    }
    assertEquals(fixture.asked.length, 0);
  },
);

/** The hash of a test is the text itself. */
const HASHED = { sha256: (text: string) => new TextEncoder().encode(text) };

function grant(name: string, role: Grant["role"]): Grant {
  return { name, role, scopes: "everywhere", tokenHash: HASHED.sha256(`token of ${name}`) };
}

testOnLoopback(
  "where tokens are wanted, a client is served as its token allows, and without one not at all",
  async () => {
    await using fixture = new Fixture(new AccessPolicy({ grants: [grant("reader", "read")], ...HASHED }));
    fixture.answersAtOnce = true;
    const snapshot = encodePacket({
      family: "request",
      envelope: { transactionId: "2" },
      message: { type: "SnapshotRequest" },
    });
    const codesFor = async (...requests: Uint8Array[]) => {
      const client = await fixture.connect();
      await client.write(concat(requests));
      await client.closeWrite();
      return responsesIn(await readToEnd(client)).map(({ message }) =>
        message.type === "ErrorResponse" ? message.code : message.type
      );
    };
    assertEquals(await codesFor(ping("1")), ["unauthenticated"]);
    assertEquals(await codesFor(hello("", ""), ping("1")), ["unauthenticated", "unauthenticated"]);
    assertEquals(await codesFor(hello("", "", "wrong"), ping("1")), ["unauthenticated", "unauthenticated"]);
    assertEquals(fixture.asked.length, 0);
    assertEquals(await codesFor(hello("", "", "token of reader"), ping("1"), snapshot), [
      "PingResponse",
      "PingResponse",
      "forbidden",
    ]);
  },
);

testOnLoopback("a connection ends when its token is taken back, and others go on", async () => {
  const access = new AccessPolicy({ grants: [grant("one", "read"), grant("two", "read")], ...HASHED });
  await using fixture = new Fixture(access);
  fixture.answersAtOnce = true;
  const [one, two] = [await fixture.connect(), await fixture.connect()];
  await one.write(hello("", "", "token of one"));
  await two.write(hello("", "", "token of two"));
  await fixture.askedFor(2);
  access.replace([grant("two", "read")]);
  assertEquals(responsesIn(await readToEnd(one)).length <= 1, true);
  await two.write(ping("1"));
  await two.closeWrite();
  assertEquals(responsesIn(await readToEnd(two)).length, 2);
  assertEquals(fixture.said.map((line) => line.includes("token of")), [false]);
});

testOnLoopback("a connection that was refused ends when its token has come, and others go on", async () => {
  const access = new AccessPolicy({ grants: [], ...HASHED });
  await using fixture = new Fixture(access);
  const [early, wrong] = [await fixture.connect(), await fixture.connect()];
  for (const [client, token] of [[early, "token of new"], [wrong, "wrong"]] as const) {
    await client.write(hello("", "", token));
    await client.read(new Uint8Array(1_024));
  }
  access.replace([grant("new", "read")]);
  for (const client of [early, wrong]) {
    await client.write(ping("1")).then(() => client.closeWrite()).catch(() => {});
  }
  assertEquals(responsesIn(await readToEnd(early)), []);
  assertEquals(responsesIn(await readToEnd(wrong)).length, 1);
});

testOnLoopback(
  "who has shown another token since, or a wrong one, loses what he began with one taken back",
  async () => {
    const access = new AccessPolicy({ grants: [grant("one", "read"), grant("two", "read")], ...HASHED });
    await using fixture = new Fixture(access);
    fixture.answersAtOnce = true;
    for (const next of ["token of two", "wrong"]) {
      access.replace([grant("one", "read"), grant("two", "read")]);
      const client = await fixture.connect();
      const count = fixture.asked.length;
      await client.write(
        concat([hello("", "", "token of one"), hello("", "", next), hello("", "", "token of two")]),
      );
      await fixture.askedFor(count + 2);
      access.replace([grant("two", "read")]);
      await readToEnd(client);
    }
  },
);

testOnLoopback(
  "a client that came before the node knew its cluster is served only if it means that one",
  async () => {
    await using fixture = new Fixture();
    fixture.answersAtOnce = true;
    const members = encodePacket({
      family: "request",
      envelope: { transactionId: "1" },
      message: { type: "MembersRequest" },
    });
    const outcomes: string[] = [];
    for (const wanted of [HOME.clusterUid, "1".repeat(32)]) {
      fixture.cluster = { ...HOME, clusterUid: "" };
      const client = await fixture.connect();
      const before = fixture.asked.length;
      await client.write(concat([hello("", wanted), members, ping("2")]));
      await until(() => fixture.asked.length >= before + 2, "the ping has come");
      fixture.cluster = HOME;
      await client.write(members);
      await client.closeWrite();
      const responses = responsesIn(await readToEnd(client)).toSorted((a, b) => a.id.localeCompare(b.id));
      outcomes.push(responses.map(({ message }) => "code" in message ? message.code : "served").join());
    }
    assertEquals(outcomes, ["served,noLeader,served,served", "served,noLeader,clusterMismatch,served"]);
  },
);

testOnLoopback("a client that means this cluster, or any, is served", async () => {
  await using fixture = new Fixture();
  fixture.answersAtOnce = true;
  for (const [clusterId, clusterUid] of [["", ""], ["home", ""], ["", HOME.clusterUid]] as const) {
    const client = await fixture.connect();
    await client.write(concat([hello(clusterId, clusterUid), ping("1")]));
    await client.closeWrite();
    assertEquals(responsesIn(await readToEnd(client)).map(({ message }) => message), [PONG, PONG]);
  }
});

testOnLoopback(
  "ClientListener reads no more requests at once than there is room for their answers",
  async () => {
    await using fixture = new Fixture();
    const frame = encodePacket({
      family: "request",
      envelope: { transactionId: "t" },
      message: { type: "GetRequest", key: Uint8Array.of(1), mode: "leader" },
    });
    const burst = new Uint8Array(frame.length * 1_000);
    for (let at = 0; at < burst.length; at += frame.length) burst.set(frame, at);
    const clients = await Promise.all(Array.from({ length: 20 }, () => fixture.connect()));
    await Promise.all(clients.map((client) => writeAll(client, burst)));
    // Each answer may have 4 KiB, and all together 32 MiB; who is stopped has brought one more.
    const mostTaken = 32 * 1024 / 4 + clients.length;
    await until(() => fixture.asked.length > mostTaken / 2, "many are taken");
    await pause(50);
    assertEquals(fixture.asked.length <= mostTaken, true, `${fixture.asked.length} of 20,000 are taken`);
    fixture.answersAtOnce = true;
    for (const { asker } of [...fixture.asked]) fixture.answer(asker, [PONG]);
    await until(() => fixture.asked.length === 20_000, "the others follow");
  },
);

const MIB = 1024 * 1024;

/** A write with a command of one MiB. */
function longWrite(): Uint8Array {
  return encodePacket({
    family: "request",
    envelope: { transactionId: "t" },
    message: {
      type: "SubmitRequest",
      clientId: new Uint8Array(16),
      sequence: 1,
      answeredUpTo: 0,
      machine: "",
      command: new Uint8Array(MIB),
    },
  });
}

testOnLoopback(
  "ClientListener refuses the long writes of ever new connections when the share is overdrawn",
  async () => {
    await using fixture = new Fixture();
    const frame = longWrite();
    const fitting = 1.5 * memorySharesOf(undefined, 0).requestBytes / MIB;
    for (let count = 1; count <= fitting; count++) {
      await writeAll(await fixture.connect(), frame);
      await fixture.askedFor(count);
    }
    assertEquals(
      fixture.listener.counts.incompleteBytes,
      0,
      "their frames are whole, though they have to wait",
    );
    const late = await fixture.connect();
    await writeAll(late, concat([frame, ping("short")]));
    await fixture.askedFor(fitting + 1);
    assertEquals(fixture.asked.at(-1)?.request.type, "PingRequest");
    for (const { asker } of fixture.asked) fixture.answer(asker, [PONG]);
    await late.closeWrite();
    const told = responsesIn(await readToEnd(late)).map(({ message }) =>
      "code" in message ? message.code : message
    );
    assertEquals(told, ["busy", PONG]);
  },
);

testOnLoopback("ClientListener stops reading writes when those that wait fill their share", async () => {
  await using fixture = new Fixture();
  const frame = longWrite();
  const fitting = memorySharesOf(undefined, 0).requestBytes / MIB;
  const written = writeAll(await fixture.connect(), concat(Array(fitting + 8).fill(frame)));
  await fixture.askedFor(fitting);
  await pause(100);
  assertEquals(fixture.asked.length, fitting);
  fixture.answersAtOnce = true;
  for (const { asker } of [...fixture.asked]) fixture.answer(asker, [PONG]);
  await Promise.all([written, fixture.askedFor(fitting + 8)]);
});

testOnLoopback("ClientListener has room for half a MiB of short answers in each turn", async () => {
  await using fixture = new Fixture();
  await writeAll(await fixture.connect(), concat(Array(200).fill(ping("t"))));
  const askers = await fixture.askedFor(200);
  const answer = { type: "GetResponse", found: true, value: new Uint8Array(4_096), ...AGE } as const;
  let count = 0;
  while (fixture.listener.hasRoomForAnswers && count < askers.length) {
    fixture.answer(askers[count++], [answer]);
  }
  assertEquals([count > 120, count <= 128], [true, true], `${count} answers of 4 KiB`);
  await until(() => fixture.listener.hasRoomForAnswers, "the next turn has room again");
});

testOnLoopback(
  "ClientListener counts the questions of long answers that wait, and refuses more than their part",
  async () => {
    await using fixture = new Fixture();
    const question = new Uint8Array(60 * 1024);
    const query = (bytes: Uint8Array) =>
      encodePacket({
        family: "request",
        envelope: { transactionId: "t" },
        message: { type: "QueryRequest", question: bytes, mode: "leader" },
      });
    function* endless(): Generator<ClientResponse> {
      for (;;) yield { type: "QueryResponse", more: true, ...AGE, answers: [question] };
    }
    const counted = () => fixture.listener.memory.find(({ share }) => share === "requests")?.bytes ?? 0;
    const partBytes = memorySharesOf(undefined, 0).requestBytes / 4;
    const deaf = await fixture.connect();
    await writeAll(deaf, concat(Array.from({ length: 200 }, () => query(question))));
    for (const asker of await fixture.askedFor(200)) fixture.answer(asker, endless());
    assertEquals([counted() > partBytes - 2 * question.length, counted() <= partBytes], [true, true]);

    const other = await fixture.connect();
    await writeAll(other, concat([query(question), query(question), query(question)]));
    await other.closeWrite();
    for (const asker of (await fixture.askedFor(203)).slice(200)) fixture.answer(asker, [PONG].values());
    const told = responsesIn(await readToEnd(other)).map(({ message }) =>
      "code" in message ? message.code : message
    );
    assertEquals(told, ["busy", PONG, PONG], "each connection has room for two, whatever others hold");

    deaf.close();
    await until(() => counted() === 0, "the memory is free again");
  },
);
