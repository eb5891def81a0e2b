/**
 * A connection scans its requests only when the earliest timeout is due. These tests check that it never
 * misses one.
 */
import { assert, assertEquals } from "@std/assert";
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  NO_METADATA,
  PacketReader,
} from "../../../packraft/mod.ts";
import {
  type ByteStream,
  type ClientPlatform,
  RpcClient,
  type ServerAddress,
} from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { streamAll } from "../../support/client/raw_reads.ts";
import { ManualClock } from "../../support/manual_clock.ts";

const ROUND_TRIP_MS = 2;
const NOT_FOUND: ClientResponse = {
  type: "GetResponse",
  ...NO_METADATA,
  found: false,
  value: new Uint8Array(0),
  appliedIndex: 1,
  isAgeKnown: false,
  ageMs: 0,
};

/** The result and completion time of a call. Empty while it is pending. */
interface Outcome {
  atMs?: number;
  result?: string;
}

/** Fake nodes with network latency, on a clock that advances in 1 ms steps. */
class SlowNetwork extends ManualClock implements ClientPlatform {
  connectMs = 1;
  deadPort = 0;
  respond: (request: ClientRequest, port: number) => ClientResponse | undefined = () => undefined;
  responseDelayMs: () => number = () => ROUND_TRIP_MS;
  random = () => 0;

  async connect({ port }: ServerAddress): Promise<ByteStream> {
    await new Promise<void>((resolve) => this.after(this.connectMs, resolve));
    if (port === this.deadPort) throw new Error("connection refused");
    const reader = new PacketReader({ families: ["request"] });
    const frames: Uint8Array[] = [];
    let wake = () => {};
    return {
      write: (bytes) => {
        reader.push(bytes.slice());
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          if (packet.family !== "request" || packet.message.type === "HelloRequest") continue;
          const message = this.respond(packet.message, port);
          if (message === undefined) continue;
          const envelope = { transactionId: packet.envelope.transactionId };
          this.after(this.responseDelayMs(), () => {
            frames.push(encodePacket({ family: "response", envelope, message }));
            wake();
          });
        }
        return Promise.resolve(bytes.length);
      },
      read: async (buffer) => {
        while (frames.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const frame = frames.shift() ?? new Uint8Array(0);
        buffer.set(frame);
        return frame.length;
      },
      close: () => {},
    };
  }

  async pass(ms: number): Promise<void> {
    await settle();
    for (const endMs = this.now() + ms; this.now() < endMs;) {
      this.stall(1);
      for (const run of this.takeDueTimers()) {
        run();
        await settle();
      }
    }
  }

  track(call: Promise<unknown>): Outcome {
    const outcome: Outcome = {};
    const end = (result: string) => Object.assign(outcome, { atMs: this.now(), result });
    call.then(() => end("ok"), (error: Error) => end(error.name));
    return outcome;
  }
}

/** Drains promise chains. A timer would also work, but thousands of timers take seconds. */
async function settle(): Promise<void> {
  for (let link = 0; link < 60; link++) await Promise.resolve();
}

function servers(...ports: number[]): ServerAddress[] {
  return ports.map((port) => ({ host: "node", port }));
}

Deno.test("a subscriber probes an idle node after two seconds and promptly detects its failure", async () => {
  const network = new SlowNetwork();
  const pingsMs: number[] = [];
  network.respond = ({ type }) => {
    if (type === "PingRequest") return pingsMs.push(network.now()) === 1 ? errorResponse("busy") : undefined;
    return pingsMs.length > 0
      ? undefined
      : { type: "SubscribeResponse", done: false, progressVersion: 1, events: [] };
  };
  using client = new RpcClient({ servers: servers(1), platform: network });
  const outcome = network.track(Array.fromAsync(client.subscribe("query")));
  await network.pass(10_000);
  const [first = NaN, second = NaN] = pingsMs;
  assert(first < 2_100 && second - first < 2_100, `probed at ${pingsMs}`);
  assert((outcome.atMs ?? Infinity) - first < 4_500, `detected at ${outcome.atMs}, last contact at ${first}`);
});

for (const prober of ["a one-shot get", "a paged read"]) {
  Deno.test(`a call on a closed client fails immediately while ${prober} is probing for the leader`, async () => {
    const network = new SlowNetwork();
    let requests = 0;
    network.respond = () => requests++ === 0 ? errorResponse("noLeader") : undefined;
    const oneShot = prober === "a one-shot get";
    const client = new RpcClient({ servers: servers(1), platform: network, oneShot });
    network.track(oneShot ? client.get("a") : streamAll(client).next());
    await network.pass(100);
    client.close();
    const outcome = network.track(client.get("b"));
    await network.pass(100);
    assertEquals(outcome, { atMs: 100, result: "ClientClosedError" });
  });
}

Deno.test("requests on a new connection to a frozen node share one timeout", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network, attemptTimeoutMs: 990 });
  network.track(client.get("a"));
  await network.pass(900);
  const second = network.track(client.get("b"));
  await network.pass(300);
  assertEquals(second.result, "ok");
});

Deno.test("an event loop stall between two calls does not extend later timeouts", async () => {
  const network = new SlowNetwork();
  network.respond = (request) => {
    if (request.type === "PutRequest") return { type: "PutResponse", index: 1 };
    return request.type === "GetRequest" && request.key.length === 1 ? NOT_FOUND : undefined;
  };
  using client = new RpcClient({ servers: servers(1), platform: network });
  network.track(client.get("a"));
  await network.pass(3_000);
  network.track(client.put("a", "value"));
  network.stall(950);
  network.track(client.get("a"));
  await network.pass(10);
  const outcome = network.track(client.get("no response", { timeoutMs: 50 }));
  await network.pass(100);
  assert(outcome.result !== undefined && outcome.result !== "ok", `unexpected result: ${outcome.result}`);
});

Deno.test("a write reported as not applied is not sent when its connection opens late", async () => {
  const network = new SlowNetwork();
  network.connectMs = 300;
  const requests: string[] = [];
  network.respond = ({ type }) => (requests.push(type), NOT_FOUND);
  using client = new RpcClient({ servers: servers(1), platform: network });
  const before = network.track(client.get("a"));
  const write = network.track(client.put("a", "value", { timeoutMs: 100 }));
  await network.pass(1);
  const after = network.track(client.get("a"));
  await network.pass(400);
  assertEquals([before.result, write.result, after.result], ["ok", "UnreachableError", "ok"]);
  assertEquals(requests, ["GetRequest", "GetRequest"]);
});

const QUERY_RESPONSE: ClientResponse = {
  type: "QueryResponse",
  more: false,
  appliedIndex: 1,
  isAgeKnown: false,
  ageMs: 0,
  results: [],
};

/** Sends ten concurrent queries to a node that responds to one every 400 ms, in order. */
async function sendQueuedQueries(timeoutMs: number): Promise<{ outcomes: Outcome[]; requestCount: number }> {
  const network = new SlowNetwork();
  let requestCount = 0;
  network.respond = () => QUERY_RESPONSE;
  network.responseDelayMs = () => ++requestCount * 400 - network.now();
  using client = new RpcClient({ servers: servers(1), platform: network, timeoutMs });
  const outcomes = Array.from({ length: 10 }, () => network.track(client.query(Uint8Array.of(1))));
  await network.pass(4_100);
  return { outcomes, requestCount };
}

Deno.test("a query queued behind earlier responses is not retried", async () => {
  const { outcomes, requestCount } = await sendQueuedQueries(5_000);
  assertEquals(outcomes.map(({ result }) => result), Array(10).fill("ok"));
  assertEquals(requestCount, 10);
});

Deno.test("a write or get queued behind earlier responses is not retried", async () => {
  const network = new SlowNetwork();
  let requestCount = 0;
  network.respond = ({ type }) =>
    type === "GetRequest" ? NOT_FOUND : { type: "DeleteResponse", found: true, index: 1 };
  network.responseDelayMs = () => ++requestCount * 400 - network.now();
  using client = new RpcClient({ servers: servers(1), platform: network });
  const outcomes = Array.from(
    { length: 10 },
    (_, i) => network.track(i < 5 ? client.delete("a") : client.get("a")),
  );
  await network.pass(4_100);
  assertEquals([outcomes.map(({ result }) => result), requestCount], [Array(10).fill("ok"), 10]);
});

Deno.test("a queued query still times out at its deadline", async () => {
  const { outcomes } = await sendQueuedQueries(2_200);
  assertEquals(outcomes.map(({ result }) => result), [
    ...Array(5).fill("ok"),
    ...Array(5).fill("TimeoutError"),
  ]);
  for (const { atMs = Infinity } of outcomes) assert(atMs <= 2_250, `a query finished at ${atMs} ms`);
});

Deno.test("responses to later queries do not delay the retry of one that another node can serve", async () => {
  const network = new SlowNetwork();
  let requestCount = 0;
  network.respond = () => ++requestCount === 1 ? undefined : QUERY_RESPONSE;
  using client = new RpcClient({ servers: servers(1, 2), platform: network, readFrom: "any" });
  const lost = network.track(client.query(Uint8Array.of(1)));
  for (let round = 0; round < 13; round++) {
    await network.pass(100);
    network.track(client.query(Uint8Array.of(2)));
  }
  assertEquals(lost.result, "ok", "the retry succeeds");
});

for (const isConnected of [true, false]) {
  Deno.test(`an event loop stall during a call does not cause a failover (connected: ${isConnected})`, async () => {
    const network = new SlowNetwork();
    const requests: number[] = [];
    network.respond = (_request, port) => (requests.push(port), NOT_FOUND);
    using client = new RpcClient({ servers: servers(1, 2), platform: network });
    if (isConnected) await Promise.all([client.get("a"), network.pass(10)]);
    for (let round = 0; round < 2; round++) {
      requests.length = 0;
      network.connectMs = 1_510;
      const outcome = network.track(client.get("a"));
      network.stall(1_500);
      await network.pass(100);
      assertEquals([outcome.result, requests], ["ok", [1]]);
    }
  });
}

Deno.test("a repeatedly stalling client still fails over from a frozen node and enforces deadlines", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network });
  const longCall = network.track(client.get("a"));
  await network.pass(10);
  const shortCall = network.track(client.get("a", { timeoutMs: 1_200 }));
  for (let round = 0; round < 3; round++) {
    network.stall(1_400);
    await network.pass(10);
    assertEquals(shortCall.result !== undefined, round > 0, "only the first stall extends a deadline");
  }
  assertEquals(longCall.result, "ok");
});

Deno.test("after a stall, a call reserves time to try another node", async () => {
  const network = new SlowNetwork();
  network.respond = (_request, port) => port === 2 ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1, 2), platform: network });
  const outcome = network.track(client.get("a"));
  await network.pass(900);
  network.stall(3_200);
  await network.pass(900);
  assertEquals(outcome.result, "ok");
});

Deno.test("calls with time for two round trips find a distant leader, although the first server is dead", async () => {
  const network = new SlowNetwork();
  network.connectMs = 400;
  network.responseDelayMs = () => 400;
  network.deadPort = 1;
  network.respond = (_request, port) =>
    port === 3 ? NOT_FOUND : { type: "RedirectResponse", leader: 3, host: "node", clientPort: 3 };
  using client = new RpcClient({ servers: servers(1, 2, 3), platform: network, timeoutMs: 1_000 });
  let outcome: Outcome = {};
  for (let call = 0; call < 6; call++) {
    outcome = network.track(client.get("a"));
    await network.pass(1_100);
  }
  assertEquals(outcome.result, "ok");
});

Deno.test("a write queued behind a full window times out on schedule and is never sent", async () => {
  const network = new SlowNetwork();
  const keys = new Map<number, number>();
  network.respond = (request) =>
    void (request.type === "PutRequest" && keys.set(request.key.length, request.sequence));
  using client = new RpcClient({ servers: servers(1), platform: network });
  for (let i = 0; i < 1_024; i++) network.track(client.put("a", "", { timeoutMs: 900 }));
  const outcomes = [300, 200].map((timeoutMs) => network.track(client.put("ccc", "", { timeoutMs })));
  const longCall = network.track(client.put("bb", "", { timeoutMs: 2_000 }));
  await network.pass(1_500);
  assertEquals(outcomes, [{ atMs: 300, result: "TimeoutError" }, { atMs: 200, result: "TimeoutError" }]);
  // The expired writes still consume sequence numbers.
  assertEquals([longCall, [...keys.keys()], keys.get(2)], [{}, [1, 2], 1_027]);
});

Deno.test("a call gets its full timeout after an event loop stall", async () => {
  const network = new SlowNetwork();
  network.respond = ({ type }) => type === "GetRequest" ? NOT_FOUND : undefined;
  using client = new RpcClient({ servers: servers(1), platform: network });
  network.track(client.get("warm"));
  await network.pass(100);
  network.track(client.get("before"));
  network.stall(6_000);
  network.responseDelayMs = () => 100;
  const outcome = network.track(client.get("after"));
  await network.pass(200);
  assertEquals(outcome.result, "ok");
});

Deno.test("a subscription whose first response times out is cancelled, so the node does not leak it", async () => {
  const network = new SlowNetwork();
  let unsubscribeCount = 0;
  network.respond = ({ type }) => {
    if (type === "UnsubscribeRequest") unsubscribeCount++;
    return type === "SubscribeRequest" ? undefined : NOT_FOUND;
  };
  using client = new RpcClient({ servers: servers(1, 2), platform: network });
  network.track(client.get("a"));
  await network.pass(1_100);
  network.track(Array.fromAsync(client.subscribe("query")));
  await network.pass(500);
  network.track(client.get("a"));
  await network.pass(600);
  assertEquals(unsubscribeCount, 1);
});

for (const sentMs of [undefined, 1]) {
  Deno.test(`calls survive a pause beyond their timeout ${sentMs ? "after" : "before"} they are sent`, async () => {
    const network = new SlowNetwork();
    network.respond = ({ type }) => type === "PutRequest" ? { type: "PutResponse", index: 1 } : NOT_FOUND;
    using client = new RpcClient({ servers: servers(1), platform: network });
    network.track(client.get("warm"));
    await network.pass(10);
    // As in a real runtime, the overdue timer runs before the responses are read.
    network.responseDelayMs = () => sentMs ? 6_100 : 100;
    const outcomes = [network.track(client.get("a")), network.track(client.put("a", "value"))];
    if (sentMs) await network.pass(sentMs);
    network.stall(6_000);
    await network.pass(200);
    assertEquals(outcomes.map(({ result }) => result), ["ok", "ok"]);
  });
}
