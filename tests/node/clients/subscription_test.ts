/** News on its way to clients: from a node's state to a socket, and no faster than it is read. */
import { assert, assertEquals } from "@std/assert";
import { Counter } from "../../../examples/counter/counter.ts";
import {
  ByteReader,
  ByteWriter,
  type ClientRequest,
  type ClientResponse,
  type ClientResponseOf,
  encodePacket,
  NEWS,
  PacketReader,
  STORE_QUESTIONS,
  type Watch,
} from "../../../packraft/mod.ts";
import { LEAST_MEMORY_BYTES } from "../../../src/config/limits.ts";
import { parseClusterConfig } from "../../../src/config/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { digestOf, ReplicatedState } from "../../../src/state_machine/mod.ts";
import { memorySharesOf } from "../../../src/node/mod.ts";
import { Subscriptions } from "../../../src/node/clients/subscriptions.ts";
import { freePorts } from "../../../src/platform/deno/net/free_ports.ts";
import { startNode } from "../../../src/server/start.ts";
import { NewsStream } from "../../../src/replica/requests/watch_stream.ts";
import { questionOf } from "../../kv/store_commands.ts";
import { HOST, testOnLoopback, until, untilLeads, writeAll } from "../loopback.ts";
import { RecordedLog } from "../recorded_log.ts";

const decoder = new TextDecoder();

/** A state to which keys can be written, and a clock that stands until it is told. */
class World {
  readonly state = new ReplicatedState(new KeyValueMachine(0, 1024 * 1024));
  readonly timers = {
    after: (delayMs: number, run: () => void) => {
      const alarm = { atMs: this.#nowMs + delayMs, run };
      this.#alarms.add(alarm);
      return () => this.#alarms.delete(alarm);
    },
  };
  readonly #alarms = new Set<{ readonly atMs: number; readonly run: () => void }>();
  #nowMs = 0;
  #index = 0;

  get alarmCount(): number {
    return this.#alarms.size;
  }

  put(key: string, valueBytes = 1): void {
    const writer = new ByteWriter();
    writer.bytes(new TextEncoder().encode(key));
    writer.bytes(new Uint8Array(valueBytes));
    const command = writer.finish();
    const place = { index: ++this.#index, digest: digestOf(command), timeMs: 0, elapsedMs: 0 };
    this.state.machine.apply(command, place);
  }

  news(keys: string[] = []): NewsStream {
    const writer = new ByteWriter();
    writer.u8(0);
    writer.u8(STORE_QUESTIONS.watch.number);
    const watched = keys.map((key) => new TextEncoder().encode(key));
    STORE_QUESTIONS.watch.schema.write(writer, { space: "", keys: watched, ranges: [], afterVersion: 0 });
    return new NewsStream(this.state, writer.finish());
  }

  pass(ms: number): void {
    this.#nowMs += ms;
    for (const alarm of [...this.#alarms]) {
      if (alarm.atMs > this.#nowMs || !this.#alarms.delete(alarm)) continue;
      alarm.run();
    }
  }
}

/** What there is to read, by transaction. */
function told(subscriptions: Subscriptions, maxBytes = 1024 * 1024, hasTime = true): string[] {
  const writer = new ByteWriter();
  subscriptions.fill(writer, maxBytes, () => hasTime);
  return toldIn(writer.finish());
}

function toldIn(bytes: Uint8Array): string[] {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const all: string[] = [];
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family !== "response" || packet.message.type !== "SubscribeResponse") continue;
    const keys = packet.message.news.flatMap((news) => keysIn(news));
    all.push([packet.envelope.transactionId, ...keys, ...(packet.message.isOver ? ["over"] : [])].join(" "));
  }
  return all;
}

function keysIn(news: Uint8Array): string[] {
  const { changes, goneUpTo } = NEWS.read(new ByteReader(news));
  return goneUpTo > 0 ? ["gone"] : changes.map(({ key }) => decoder.decode(key));
}

Deno.test("without time, subscriptions are served one by one", () => {
  const world = new World();
  const subscriptions = new Subscriptions(world.timers);
  for (const id of ["a", "b"]) subscriptions.add(id, world.news(), () => {});
  assertEquals([1, 2, 3].map(() => told(subscriptions, Infinity, false)), [["a"], ["b"], []]);
});

Deno.test("whoever subscribes is answered at once, then when something happens, and now and then if nothing does", () => {
  const world = new World();
  const subscriptions = new Subscriptions(world.timers);
  let calls = 0;
  subscriptions.add("a", world.news(["x"]), () => calls++);
  subscriptions.add("b", world.news(), () => calls++);
  assertEquals(told(subscriptions), ["a", "b"]);
  world.put("y");
  world.put("x");
  assertEquals(calls, 2);
  assertEquals(told(subscriptions), ["b y x", "a x"]);
  assertEquals(subscriptions.hasNews, false);
  world.pass(2_500);
  world.put("y");
  assertEquals(told(subscriptions), ["b y"]);
  world.pass(2_500);
  assertEquals(told(subscriptions), ["a"]);

  const writer = new ByteWriter();
  assertEquals([subscriptions.end("a", () => writer), subscriptions.end("a", () => writer)], [true, false]);
  assertEquals(toldIn(writer.finish()), ["a over"]);
  subscriptions.close();
  assertEquals([subscriptions.size, world.alarmCount], [0, 0]);
});

Deno.test("a quiet subscription hears how far the store has got, before writes to other keys push it out of the history", () => {
  const world = new World();
  const subscriptions = new Subscriptions(world.timers);
  subscriptions.add("quiet", world.news(["x"]), () => {});
  told(subscriptions);
  const heard = Array.from({ length: 10 }, () => {
    world.put("y", 100_000);
    return told(subscriptions).length;
  });
  assertEquals(heard, [0, 0, 1, 0, 0, 1, 0, 0, 1, 0]);
});

Deno.test("who reads slowly is told in pieces, others in between, and in the end that too much has happened", () => {
  const world = new World();
  const subscriptions = new Subscriptions(world.timers);
  subscriptions.add("slow", world.news(), () => {});
  subscriptions.add("other", world.news(["last"]), () => {});
  told(subscriptions);
  for (let i = 0; i < 20; i++) world.put(`${i}`, 20_000);
  world.put("last");
  const first = told(subscriptions, 1);
  assertEquals(first.length, 1);
  assert((first[0]?.split(" ").length ?? 0) < 10);
  assertEquals(told(subscriptions, 1), ["other last"]);
  for (let i = 0; i < 500; i++) world.put(`more ${i}`, 20_000);
  assertEquals(told(subscriptions, 1), ["slow gone over"]);
  assertEquals(subscriptions.size, 1);
});

Deno.test("a subscription that the machine calls over is ended, once, and no later change brings it back", () => {
  const counts = { machineEnds: 0, releases: 0 };
  let changed = () => {};
  const subscribe = (_question: Uint8Array, onChanged: () => void) => {
    changed = onChanged;
    return { next: () => undefined, isOver: true, end: () => void counts.machineEnds++ };
  };
  const state = new ReplicatedState(Object.assign(new Counter(), { subscribe }));
  const subscriptions = new Subscriptions(new World().timers);
  const news = new NewsStream(state, new Uint8Array());
  subscriptions.add("once", news, () => {}, () => counts.releases++);
  assertEquals(told(subscriptions), ["once over"]);
  assertEquals(counts, { machineEnds: 1, releases: 1 });
  changed();
  news.end();
  assertEquals(told(subscriptions), []);
  assertEquals(counts, { machineEnds: 1, releases: 1 });
});

// ------------------------------------------------------------------------------------- a real node

/** A client that notes all that comes. */
class Client implements Disposable {
  readonly responses: { readonly id: string; readonly message: ClientResponse }[] = [];
  isEnded = false;
  readonly #connection: Deno.TcpConn;

  constructor(connection: Deno.TcpConn) {
    this.#connection = connection;
    void this.#read();
  }

  send(transactionId: string, message: ClientRequest): Promise<void> {
    return writeAll(
      this.#connection,
      encodePacket({ family: "request", envelope: { transactionId }, message }),
    );
  }

  async ask(transactionId: string, message: ClientRequest): Promise<ClientResponse> {
    await this.send(transactionId, message);
    await until(() => this.#find(transactionId) !== undefined, `an answer to ${message.type}`);
    return this.#find(transactionId) as ClientResponse;
  }

  closeWrite(): Promise<void> {
    return this.#connection.closeWrite();
  }

  newsOf(transactionId: string): ClientResponseOf<"SubscribeResponse">[] {
    return this.responses.flatMap(({ id, message }) =>
      id === transactionId && message.type === "SubscribeResponse" ? [message] : []
    );
  }

  #find(transactionId: string): ClientResponse | undefined {
    return this.responses.find(({ id }) => id === transactionId)?.message;
  }

  async #read(): Promise<void> {
    const reader = new PacketReader({ families: ["response"] });
    const buffer = new Uint8Array(64 * 1024);
    for (;;) {
      const count = await this.#connection.read(buffer).catch(() => null);
      if (count === null) break;
      reader.push(buffer.slice(0, count));
      for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
        if (packet.family === "response") {
          this.responses.push({ id: packet.envelope.transactionId, message: packet.message });
        }
      }
    }
    this.isEnded = true;
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}

/** A cluster of one. `settings` are further tables of its configuration. */
async function startedNode(settings = ""): Promise<AsyncDisposable & { readonly port: number }> {
  const [peerPort, port = 0] = freePorts(HOST, 2);
  const directory = Deno.makeTempDirSync({ prefix: "drafty-subscription-" });
  const text = `[cluster]\nid = "t"\n${settings}` +
    `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${port}\n`;
  const log = new RecordedLog();
  const node = await startNode({
    config: parseClusterConfig(text, "the test"),
    node: 1,
    dataDirectory: `${directory}/1`,
    isNewCluster: true,
    log: log.write,
  });
  await untilLeads(log);
  return {
    port,
    async [Symbol.asyncDispose]() {
      await node.stop();
      Deno.removeSync(directory, { recursive: true });
    },
  };
}

testOnLoopback(
  "a node tells its clients what happens, until they have heard enough or say no more",
  async () => {
    await using node = await startedNode();
    using client = new Client(await Deno.connect({ hostname: HOST, port: node.port }));
    const question = Uint8Array.of(0, STORE_QUESTIONS.watch.number, 0, 0, 0, 0);
    await client.ask("watch", { type: "SubscribeRequest", question });
    await client.ask("second", { type: "SubscribeRequest", question });
    const put = (sequence: number): ClientRequest => ({
      type: "PutRequest",
      clientId: new Uint8Array(16),
      sequence,
      answeredUpTo: 0,
      key: new TextEncoder().encode(`k${sequence}`),
      value: new Uint8Array(),
    });
    const written = await client.ask("put", put(1));
    await until(() => client.newsOf("watch").some(({ news }) => news.length > 0), "news");
    const last = client.newsOf("watch").at(-1);
    assertEquals(last?.news.flatMap(keysIn), ["k1"]);
    assertEquals(last?.toldUpTo, written.type === "PutResponse" ? written.index : 0);

    await client.ask("enough", { type: "UnsubscribeRequest", subscription: "watch" });
    assertEquals(client.newsOf("watch").at(-1)?.isOver, true);
    const toldBefore = client.newsOf("watch").length;
    await client.ask("put again", put(2));
    await until(
      () => client.newsOf("second").at(-1)?.news.flatMap(keysIn).join() === "k2",
      "the other's news",
    );
    assertEquals(client.newsOf("watch").length, toldBefore);
    const refused = await client.ask("bad", { type: "SubscribeRequest", question: Uint8Array.of(9) });
    assertEquals(refused.type === "ErrorResponse" && refused.code, "badRequest");

    await client.closeWrite();
    await until(() => client.isEnded, "the end of the connection");
    assertEquals(client.newsOf("second").at(-1)?.isOver, true);
  },
);

const LONG_KEY_BYTES = 600;
const hundredKeys = (keyBytes: number) =>
  Array.from({ length: 100 }, (_, at) => new Uint8Array(keyBytes).fill(at));

/** Watches that take much memory, and how many bytes each takes at the least. */
const DEAR_WATCHES: readonly (readonly [string, Partial<Watch>, number])[] = [
  ["long keys", { keys: hundredKeys(LONG_KEY_BYTES) }, 100 * LONG_KEY_BYTES],
  ["many keys", { keys: hundredKeys(1) }, 18_000],
  ["many ranges", { ranges: hundredKeys(1).map((from) => ({ from, before: new Uint8Array() })) }, 36_000],
];

for (const [what, watch, leastBytes] of DEAR_WATCHES) {
  testOnLoopback(`a node counts watches of ${what} as memory, and has room again when one ends`, async () => {
    await using node = await startedNode(`[limits]\nmemory_bytes = ${LEAST_MEMORY_BYTES}\n`);
    using client = new Client(await Deno.connect({ hostname: HOST, port: node.port }));
    const question = questionOf("watch", { space: "", keys: [], ranges: [], afterVersion: 0, ...watch });
    const mostCount = Math.ceil(memorySharesOf(LEAST_MEMORY_BYTES, 0).requestBytes / 2 / leastBytes);
    for (let at = 0; at < mostCount; at++) await client.send(`${at}`, { type: "SubscribeRequest", question });
    const refused = await client.ask("too much", { type: "SubscribeRequest", question });
    assert(refused.type === "ErrorResponse" && refused.message.includes("limits.memory_bytes"));
    await client.ask("end", { type: "UnsubscribeRequest", subscription: "0" });
    const taken = await client.ask("again", { type: "SubscribeRequest", question });
    assertEquals(taken.type, "SubscribeResponse");
  });
}
