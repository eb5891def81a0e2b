/**
 * Tests the load generator against a server that responds immediately, and the hardware limit measurement.
 */
import { assert, assertEquals } from "@std/assert";
import {
  type ClientResponse,
  encodePacket,
  NO_METADATA,
  type Packet,
  PacketReader,
} from "../../../../../packraft/mod.ts";
import {
  benchKey,
  benchValue,
  defaultConnections,
  LOAD_OPERATIONS,
  LoadClients,
  type LoadOperation,
  measureLimits,
  minWriteLatencyMs,
  preload,
  runLoad,
} from "../../../../../src/cli/commands/bench/load/mod.ts";
import { permitted } from "../../../../support/cli/capture.ts";
import { combineReplies, splitBatch } from "../../../../support/client/fake_server.ts";

const { isAllowed, named } = await permitted("net", "read", "write");

function netTest(name: string, fn: () => Promise<void>): void {
  Deno.test({ name: named(name), ignore: !isAllowed, fn });
}

/** Serves puts and gets and counts them by key. Rejects one in every `rejectEvery` requests. */
class FakeNode implements AsyncDisposable {
  readonly puts = new Map<string, number>();
  readonly gets = new Map<string, number>();
  connections = 0;
  readonly #rejectEvery: number;
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #serving: Promise<void>[] = [];
  readonly #accepting: Promise<void>;
  #requests = 0;

  constructor(rejectEvery = Infinity) {
    this.#rejectEvery = rejectEvery;
    this.#accepting = this.#accept();
  }

  get servers() {
    return [{ host: "127.0.0.1", port: this.#listener.addr.port }];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    await this.#accepting;
    await Promise.all(this.#serving);
  }

  async #accept(): Promise<void> {
    try {
      for (;;) {
        const connection = await this.#listener.accept();
        this.connections++;
        this.#serving.push(this.#serve(connection));
      }
    } catch (error) {
      if (!(error instanceof Deno.errors.BadResource) && !(error instanceof Deno.errors.Interrupted)) {
        throw error;
      }
    }
  }

  async #serve(connection: Deno.TcpConn): Promise<void> {
    const reader = new PacketReader({ families: ["request"] });
    const buffer = new Uint8Array(65_536);
    try {
      for (;;) {
        const count = await connection.read(buffer);
        if (count === null) break;
        reader.push(buffer.slice(0, count));
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          const { envelope, message } = packet;
          if (!("transactionId" in envelope)) throw new Error("not a request");
          const frame = encodePacket({ family: "response", envelope, message: this.#respond(message) });
          for (let at = 0; at < frame.length;) at += await connection.write(frame.subarray(at));
        }
      }
    } catch (error) {
      // The clients closed with requests in flight.
      if (!(error instanceof Deno.errors.ConnectionReset) && !(error instanceof Deno.errors.BrokenPipe)) {
        throw error;
      }
    } finally {
      connection.close();
    }
  }

  #respond(message: Packet["message"]): ClientResponse {
    if (message.type === "PutManyRequest") {
      return combineReplies(splitBatch(message).map((put) => this.#respond(put)));
    }
    // The handshake is not counted as a request.
    if (message.type === "HelloRequest") {
      return { type: "HelloResponse", node: 1, clusterId: "bench", clusterUid: "" };
    }
    const key = new TextDecoder().decode("key" in message ? message.key : undefined);
    if (++this.#requests % this.#rejectEvery === 0) {
      return {
        type: "ErrorResponse",
        code: "badRequest",
        outcome: "notDone",
        retryAfterMs: 0,
        message: "no",
        reason: "",
      };
    }
    const isPut = message.type === "PutRequest";
    const counts = isPut ? this.puts : this.gets;
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return isPut ? { type: "PutResponse", index: 1 } : {
      type: "GetResponse",
      ...NO_METADATA,
      found: false,
      value: new Uint8Array(),
      appliedIndex: 1,
      isAgeKnown: true,
      ageMs: 0,
    };
  }
}

const LOAD = { inflight: 8, seconds: 0.1, warmUpSeconds: 0.05, keys: 10, value: benchValue(16) } as const;

/** Repeats the run until it has samples: on a busy host, 100 ms can pass without a response. */
async function runLoadUntilSampled(...load: Parameters<typeof runLoad>): ReturnType<typeof runLoad> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const result = await runLoad(...load);
    if (result.perSecond > 0 && result.latencies.count > LOAD.inflight) return result;
  }
  throw new Error("too few samples in each of 100 runs");
}

for (const operation of LOAD_OPERATIONS) {
  netTest(`runLoad() sends the ${operation} workload and measures each request`, async () => {
    await using node = new FakeNode();
    using clients = new LoadClients(node.servers, 2);
    const result = await runLoadUntilSampled(clients, { ...LOAD, operation });
    assertEquals([result.operation, result.inflight, result.errors], [operation, 8, 0]);
    const sent = (counts: Map<string, number>) => [...counts.values()].reduce((sum, count) => sum + count, 0);
    const all = sent(node.puts) + sent(node.gets);
    assert(all >= result.latencies.count);
    const fraction: Record<LoadOperation, number> = { put: 1, get: 0, mixed: 0.5 };
    assert(Math.abs(sent(node.puts) / all - fraction[operation]) < 0.2);
    const known = Array.from({ length: 10 }, (_, number) => new TextDecoder().decode(benchKey(number)));
    for (const key of [...node.puts.keys(), ...node.gets.keys()]) assert(known.includes(key), key);
    assertEquals(node.connections, 2);
  });
}

netTest("runLoad() counts errors and continues", async () => {
  await using node = new FakeNode(3);
  using clients = new LoadClients(node.servers, 1);
  const result = await runLoadUntilSampled(clients, { ...LOAD, operation: "get" });
  assert(result.errors > 0 && result.latencies.count > 0);
  assertEquals(result.firstError?.includes("no"), true);
});

netTest("runLoad() reports progress periodically", async () => {
  await using node = new FakeNode();
  using clients = new LoadClients(node.servers, 1);
  const ticks: [completed: number, elapsedMs: number][] = [];
  await runLoad(clients, { ...LOAD, seconds: 2, operation: "put", onTick: (...tick) => ticks.push(tick) });
  assert(ticks.length > 0);
  assert(ticks.every(([completed, elapsedMs]) => completed >= 0 && elapsedMs > 0));
});

netTest("one-shot LoadClients open a connection per request", async () => {
  await using node = new FakeNode();
  using clients = new LoadClients(node.servers, 1, true);
  const { latencies } = await runLoadUntilSampled(clients, { ...LOAD, inflight: 1, operation: "get" });
  assert(node.connections >= latencies.count && latencies.count > 0);
});

netTest("preload() writes each key once", async () => {
  await using node = new FakeNode();
  using clients = new LoadClients(node.servers, 2);
  await preload(clients, 300, benchValue(1));
  assertEquals(node.puts.size, 300);
  assertEquals([...node.puts.values()].every((count) => count === 1), true);
});

netTest(
  "measureLimits() measures nonzero fsync and round-trip times and removes its file",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "drafty-test-" });
    try {
      for (const valueBytes of [0, 256, 200_000]) {
        const limits = await measureLimits(folder, valueBytes);
        assert(limits.fsyncMs > 0 && limits.roundTripMs > 0);
        assertEquals(minWriteLatencyMs(limits), limits.fsyncMs + limits.roundTripMs);
      }
      assertEquals([...Deno.readDirSync(folder)], []);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
);

Deno.test("benchKey() returns fixed-length keys", () => {
  assertEquals([0, 7, 12_345, 99_999_999].map((number) => new TextDecoder().decode(benchKey(number))), [
    "bench-00000000",
    "bench-00000007",
    "bench-00012345",
    "bench-99999999",
  ]);
});

Deno.test("defaultConnections() scales with the number of in-flight requests", () => {
  assertEquals([1, 127, 128, 4_096, 4_097, 16_384].map(defaultConnections), [1, 1, 4, 4, 5, 16]);
});
