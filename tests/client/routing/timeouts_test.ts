/**
 * A connection looks at its requests only when one is due. These tests hold that no limit is overslept that way.
 */
import { assert, assertEquals } from "@std/assert";
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  PacketReader,
} from "../../../packraft/mod.ts";
import {
  type ByteStream,
  type ClientPlatform,
  RpcClient,
  type ServerAddress,
} from "../../../src/client/mod.ts";
import { errorResponse } from "../fake_server.ts";
import { streamAll } from "../raw_reads.ts";

const ROUND_TRIP_MS = 2;
const NOT_FOUND: ClientResponse = {
  type: "GetResponse",
  found: false,
  value: new Uint8Array(0),
  appliedIndex: 1,
  isAgeKnown: false,
  ageMs: 0,
};

/** How a call ended, and when. Empty while it goes on. */
interface Ending {
  atMs?: number;
  how?: string;
}

/** Nodes on a network that takes time, and a clock that the test moves one millisecond at a time. */
class SlowNetwork implements ClientPlatform {
  nowMs = 0;
  connectMs = 1;
  deadPort = 0;
  respond: (request: ClientRequest, port: number) => ClientResponse | undefined = () => undefined;
  /** From a request to its answer. */
  answerMs: () => number = () => ROUND_TRIP_MS;
  readonly #timers = new Set<{ atMs: number; run: () => void }>();

  now = () => this.nowMs;
  random = () => 0;

  after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + delayMs, run };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  async connect({ port }: ServerAddress): Promise<ByteStream> {
    await new Promise<void>((resolve) => this.after(this.connectMs, resolve));
    if (port === this.deadPort) throw new Error("connection refused");
    const reader = new PacketReader({ families: ["request"] });
    const answers: Uint8Array[] = [];
    let wake = () => {};
    return {
      write: (bytes) => {
        reader.push(bytes.slice());
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          if (packet.family !== "request" || packet.message.type === "HelloRequest") continue;
          const message = this.respond(packet.message, port);
          if (message === undefined) continue;
          const envelope = { transactionId: packet.envelope.transactionId };
          this.after(this.answerMs(), () => {
            answers.push(encodePacket({ family: "response", envelope, message }));
            wake();
          });
        }
        return Promise.resolve(bytes.length);
      },
      read: async (buffer) => {
        while (answers.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const answer = answers.shift() ?? new Uint8Array(0);
        buffer.set(answer);
        return answer.length;
      },
      close: () => {},
    };
  }

  async pass(ms: number): Promise<void> {
    await settle();
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs++;
      for (const timer of [...this.#timers]) {
        if (timer.atMs > this.nowMs || !this.#timers.delete(timer)) continue;
        timer.run();
        await settle();
      }
    }
  }

  endingOf(call: Promise<unknown>): Ending {
    const ending: Ending = {};
    const end = (how: string) => Object.assign(ending, { atMs: this.nowMs, how });
    call.then(() => end("answered"), (error: Error) => end(error.name));
    return ending;
  }
}

/** Lets chains of promises run out. A timer would do so too, but thousands of them take seconds. */
async function settle(): Promise<void> {
  for (let link = 0; link < 60; link++) await Promise.resolve();
}

function servers(...ports: number[]): ServerAddress[] {
  return ports.map((port) => ({ host: "node", port }));
}

Deno.test("a subscriber probes a quiet node after two seconds, and notices soon that it is dead", async () => {
  const network = new SlowNetwork();
  const pingsMs: number[] = [];
  network.respond = ({ type }) => {
    if (type === "PingRequest") return pingsMs.push(network.nowMs) === 1 ? errorResponse("busy") : undefined;
    return pingsMs.length > 0
      ? undefined
      : { type: "SubscribeResponse", isOver: false, toldUpTo: 1, news: [] };
  };
  using client = new RpcClient({ servers: servers(1), platform: network });
  const ending = network.endingOf(Array.fromAsync(client.subscribe("query")));
  await network.pass(10_000);
  const [first = NaN, second = NaN] = pingsMs;
  assert(first < 2_100 && second - first < 2_100, `probed at ${pingsMs}`);
  assert((ending.atMs ?? Infinity) - first < 4_500, `noticed at ${ending.atMs}, last heard at ${first}`);
});

for (const scout of ["a one-shot get", "a read of all pages"]) {
  Deno.test(`a call on a closed client fails at once, while ${scout} still looks for the leader`, async () => {
    const network = new SlowNetwork();
    let asked = 0;
    network.respond = () => asked++ === 0 ? errorResponse("noLeader") : undefined;
    const oneShot = scout === "a one-shot get";
    const client = new RpcClient({ servers: servers(1), platform: network, oneShot });
    network.endingOf(oneShot ? client.get("a") : streamAll(client).next());
    await network.pass(100);
    client.close();
    const ending = network.endingOf(client.get("b"));
    await network.pass(100);
    assertEquals(ending, { atMs: 100, how: "ClientClosedError" });
  });
}

Deno.test("a frozen node on a fresh connection is waited for once, not once for each request", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network, attemptTimeoutMs: 990 });
  network.endingOf(client.get("a"));
  await network.pass(900);
  const second = network.endingOf(client.get("b"));
  await network.pass(300);
  assertEquals(second.how, "answered");
});

Deno.test("a program that computes for long between two calls does not stretch the limits of later ones", async () => {
  const network = new SlowNetwork();
  network.respond = (request) => {
    if (request.type === "PutRequest") return { type: "PutResponse", index: 1 };
    return request.type === "GetRequest" && request.key.length === 1 ? NOT_FOUND : undefined;
  };
  using client = new RpcClient({ servers: servers(1), platform: network });
  network.endingOf(client.get("a"));
  await network.pass(3_000);
  network.endingOf(client.put("a", "value"));
  network.nowMs += 950;
  network.endingOf(client.get("a"));
  await network.pass(10);
  const ending = network.endingOf(client.get("never answered", { timeoutMs: 50 }));
  await network.pass(100);
  assert(ending.how !== undefined && ending.how !== "answered", `the call ended as ${ending.how}`);
});

Deno.test("a write that is called not done does not leave when its connection opens after all", async () => {
  const network = new SlowNetwork();
  network.connectMs = 300;
  const asked: string[] = [];
  network.respond = ({ type }) => (asked.push(type), NOT_FOUND);
  using client = new RpcClient({ servers: servers(1), platform: network });
  const before = network.endingOf(client.get("a"));
  const write = network.endingOf(client.put("a", "value", { timeoutMs: 100 }));
  await network.pass(1);
  const after = network.endingOf(client.get("a"));
  await network.pass(400);
  assertEquals([before.how, write.how, after.how], ["answered", "UnreachableError", "answered"]);
  assertEquals(asked, ["GetRequest", "GetRequest"]);
});

const ANSWER: ClientResponse = {
  type: "QueryResponse",
  more: false,
  appliedIndex: 1,
  isAgeKnown: false,
  ageMs: 0,
  answers: [],
};

/** Asks ten questions at once of a node that answers one each 400 ms, in their order. */
async function askInLine(timeoutMs: number): Promise<{ endings: Ending[]; askedCount: number }> {
  const network = new SlowNetwork();
  let askedCount = 0;
  network.respond = () => ANSWER;
  network.answerMs = () => ++askedCount * 400 - network.nowMs;
  using client = new RpcClient({ servers: servers(1), platform: network, timeoutMs });
  const endings = Array.from({ length: 10 }, () => network.endingOf(client.query(Uint8Array.of(1))));
  await network.pass(4_100);
  return { endings, askedCount };
}

Deno.test("a question that waits behind the answers to earlier ones is not asked again", async () => {
  const { endings, askedCount } = await askInLine(5_000);
  assertEquals(endings.map(({ how }) => how), Array(10).fill("answered"));
  assertEquals(askedCount, 10);
});

Deno.test("a write or a get that waits behind the answers to earlier ones is not sent again", async () => {
  const network = new SlowNetwork();
  let askedCount = 0;
  network.respond = ({ type }) =>
    type === "GetRequest" ? NOT_FOUND : { type: "DeleteResponse", found: true, index: 1 };
  network.answerMs = () => ++askedCount * 400 - network.nowMs;
  using client = new RpcClient({ servers: servers(1), platform: network });
  const endings = Array.from(
    { length: 10 },
    (_, i) => network.endingOf(i < 5 ? client.delete("a") : client.get("a")),
  );
  await network.pass(4_100);
  assertEquals([endings.map(({ how }) => how), askedCount], [Array(10).fill("answered"), 10]);
});

Deno.test("a question that waits in line still ends when its own time is up", async () => {
  const { endings } = await askInLine(2_200);
  assertEquals(endings.map(({ how }) => how), [
    ...Array(5).fill("answered"),
    ...Array(5).fill("TimeoutError"),
  ]);
  for (const { atMs = Infinity } of endings) assert(atMs <= 2_250, `one ended at ${atMs} ms`);
});

Deno.test("answers to later questions do not keep a lost one waiting", async () => {
  const network = new SlowNetwork();
  let askedCount = 0;
  network.respond = () => ++askedCount === 1 ? undefined : ANSWER;
  using client = new RpcClient({ servers: servers(1), platform: network });
  const lost = network.endingOf(client.query(Uint8Array.of(1)));
  for (let round = 0; round < 13; round++) {
    await network.pass(100);
    network.endingOf(client.query(Uint8Array.of(2)));
  }
  assertEquals(lost.how, "answered", "by its second attempt");
});

for (const isConnected of [true, false]) {
  Deno.test(`a program that computes for long after a call does not blame the node (connected: ${isConnected})`, async () => {
    const network = new SlowNetwork();
    const asked: number[] = [];
    network.respond = (_request, port) => (asked.push(port), NOT_FOUND);
    using client = new RpcClient({ servers: servers(1, 2), platform: network });
    if (isConnected) await Promise.all([client.get("a"), network.pass(10)]);
    for (let round = 0; round < 2; round++) {
      asked.length = 0;
      network.connectMs = 1_510;
      const ending = network.endingOf(client.get("a"));
      network.nowMs += 1_500;
      await network.pass(100);
      assertEquals([ending.how, asked], ["answered", [1]]);
    }
  });
}

Deno.test("a program that stands still again and again gets past a frozen node, and keeps its deadlines", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network });
  const patient = network.endingOf(client.get("a"));
  await network.pass(10);
  const hasty = network.endingOf(client.get("a", { timeoutMs: 1_200 }));
  for (let round = 0; round < 3; round++) {
    network.nowMs += 1_400;
    await network.pass(10);
    assert(hasty.how !== undefined);
  }
  assertEquals(patient.how, "answered");
});

Deno.test("after a standstill a call keeps time for another node", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network });
  const ending = network.endingOf(client.get("a"));
  await network.pass(900);
  network.nowMs += 3_200;
  await network.pass(900);
  assertEquals(ending.how, "answered");
});

Deno.test("calls with time for two round trips find a distant leader, although the first server is dead", async () => {
  const network = new SlowNetwork();
  network.connectMs = 400;
  network.answerMs = () => 400;
  network.deadPort = 1;
  network.respond = (_request, port) =>
    port === 3 ? NOT_FOUND : { type: "RedirectResponse", leader: 3, host: "node", clientPort: 3 };
  using client = new RpcClient({ servers: servers(1, 2, 3), platform: network, timeoutMs: 1_000 });
  let ending: Ending = {};
  for (let call = 0; call < 6; call++) {
    ending = network.endingOf(client.get("a"));
    await network.pass(1_100);
  }
  assertEquals(ending.how, "answered");
});

Deno.test("a write that waits behind a thousand others keeps its own time limit, and is never sent", async () => {
  const network = new SlowNetwork();
  const keys = new Map<number, number>();
  network.respond = (request) =>
    void (request.type === "PutRequest" && keys.set(request.key.length, request.sequence));
  using client = new RpcClient({ servers: servers(1), platform: network });
  for (let i = 0; i < 1_024; i++) network.endingOf(client.put("a", "", { timeoutMs: 900 }));
  const endings = [300, 200].map((timeoutMs) => network.endingOf(client.put("ccc", "", { timeoutMs })));
  const patient = network.endingOf(client.put("bb", "", { timeoutMs: 2_000 }));
  await network.pass(1_500);
  assertEquals(endings, [{ atMs: 300, how: "TimeoutError" }, { atMs: 200, how: "TimeoutError" }]);
  // Their sequences are used up all the same.
  assertEquals([patient, [...keys.keys()], keys.get(2)], [{}, [1, 2], 1_027]);
});

Deno.test("a call has all its time, however long the program has computed since its last call", async () => {
  const network = new SlowNetwork();
  network.respond = ({ type }) => type === "GetRequest" ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1), platform: network });
  network.endingOf(client.get("warm"));
  await network.pass(100);
  network.endingOf(client.get("before"));
  network.nowMs += 6_000;
  network.answerMs = () => 100;
  const ending = network.endingOf(client.get("after"));
  await network.pass(200);
  assertEquals(ending.how, "answered");
});

Deno.test("a subscription whose first answer is late is ended at the node, which would keep it for ever", async () => {
  const network = new SlowNetwork();
  let endCount = 0;
  network.respond = ({ type }) => {
    if (type === "UnsubscribeRequest") endCount++;
    return type === "SubscribeRequest" ? undefined : NOT_FOUND;
  };
  using client = new RpcClient({ servers: servers(1), platform: network });
  network.endingOf(client.get("a"));
  await network.pass(1_100);
  network.endingOf(Array.fromAsync(client.subscribe("query")));
  await network.pass(500);
  network.endingOf(client.get("a"));
  await network.pass(600);
  assertEquals(endCount, 1);
});
