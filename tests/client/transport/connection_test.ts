/** When one connection gives up, starting with the worked example at the top of `timeouts.ts`. */
import { assertEquals } from "@std/assert";
import { type ClientRequest, type ClientResponse, encodePacket } from "../../../packraft/mod.ts";
import { decodePackets } from "../../../sim/workload/raw_client.ts";
import { Connection } from "../../../src/client/transport/connection.ts";
import type { ConnectCallbacks, EventPlatform } from "../../../src/client/transport/event_platform.ts";
import { ManualClock } from "../../support/manual_clock.ts";
import { GET } from "../fake_cluster.ts";

const query = new Uint8Array([1]);
const SUBSCRIBE = { type: "SubscribeRequest", query } as const;
const PAGE = {
  type: "QueryResponse",
  results: [],
  more: true,
  appliedIndex: 1,
  isAgeKnown: true,
  ageMs: 0,
} as const;
const STEP_MS = 10;

/** A connection with an attempt timeout of 1 s, and the node at its other end. */
class Link extends ManualClock implements EventPlatform {
  /** The types of the requests that the node has received. */
  readonly received: string[] = [];
  readonly outcomes: string[] = [];
  #dialer: ConnectCallbacks | undefined;
  #buffer: Uint8Array = new Uint8Array();
  random = () => 0;
  randomBytes = (count: number) => new Uint8Array(count);
  soon = (run: () => void) => void this.after(0, run);
  readonly connection: Connection = new Connection(
    { host: "a", port: 1 },
    {
      platform: this,
      attemptTimeoutMs: 1_000,
      cluster: { id: "", uid: "" },
    },
  );

  connect(_host: string, _port: number, callbacks: ConnectCallbacks): () => void {
    this.#dialer = callbacks;
    return () => {};
  }

  open(): this {
    const write = (bytes: Uint8Array) => {
      for (const { message } of decodePackets(bytes)) this.received.push(message.type);
      this.soon(() => this.connection.onWritten(0));
    };
    this.#dialer?.onConnect({ start() {}, read: (buffer) => this.#buffer = buffer, write, close() {} });
    return this;
  }

  send(request: ClientRequest, { maxWaitMs = Infinity, timeoutMs = 5_000 } = {}): this {
    const sinceMs = this.now();
    const deadline = { deadlineMs: sinceMs + timeoutMs };
    const limits = { sinceMs, maxSilenceMs: Math.min(1_000, timeoutMs), maxWaitMs, deadline };
    this.connection.send(request, limits, ({ kind }) => this.outcomes.push(`${kind} at ${this.now()}`));
    return this;
  }

  /** Responds to the first request. */
  respond(message: ClientResponse): void {
    const bytes = encodePacket({ family: "response", envelope: { transactionId: "1" }, message });
    this.#buffer.set(bytes);
    this.connection.onRead(bytes.length);
  }

  /** Unlike `advance()`, which is a pause of the process, this runs timers on time. */
  run(ms: number, node: "silent" | "alive" = "silent"): this {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      if (node === "alive" && passedMs % 150 === 0) this.respond({ type: "KeepAliveResponse" });
      this.advance(STEP_MS);
    }
    return this;
  }
}

Deno.test("a silent node loses its connection, with every request, after the attempt timeout", () => {
  const { outcomes, connection } = new Link().open().send(GET).run(500).send(GET).run(5_000);
  assertEquals([outcomes, connection.isClosed], [["noResponse at 1000", "noResponse at 1000"], true]);
});

Deno.test("a slow node keeps its connection, and each request until its maximum wait or deadline", () => {
  const { outcomes, connection } = new Link().open().send(GET, { maxWaitMs: 1_000 }).send(GET).run(
    6_000,
    "alive",
  );
  assertEquals([outcomes, connection.isClosed], [["noResponse at 1000", "noResponse at 5000"], false]);
});

Deno.test("after a pause, a request waits for a quarter of its remaining time", () => {
  const link = new Link().open().send(GET).run(100);
  link.advance(2_900);
  assertEquals(link.run(5_000).outcomes, ["noResponse at 3500"]);
});

Deno.test("a second pause is allowed for only if the node has sent something since the first", () => {
  for (const node of ["alive", "silent"] as const) {
    const link = new Link().open().send(GET, { timeoutMs: 60_000 }).run(100);
    link.advance(3_000);
    link.run(100, node).advance(3_000);
    assertEquals(link.connection.isClosed, node === "silent");
  }
});

Deno.test("a request that gives up while connecting is never sent, but the handshake is", () => {
  for (const [timeoutMs, endMs] of [[500, 500], [5_000, 1_000]]) {
    const link = new Link().send(GET, { timeoutMs }).run(2_000).open().send({ type: "PingRequest" }).run(100);
    assertEquals(
      [link.outcomes, link.received],
      [[`unreachable at ${endMs}`], ["HelloRequest", "PingRequest"]],
    );
  }
});

Deno.test("the next page is awaited for a minute, and in silence only by a backup", () => {
  const read = { type: "QueryRequest", mode: "any", query } as const;
  const backup = { type: "BackupRequest", mode: "any" } as const;
  const cases = [[read, "silent", 1_100], [read, "alive", 60_100], [backup, "silent", 60_100]] as const;
  for (const [request, node, endMs] of cases) {
    const link = new Link().open().send(request).run(100);
    link.respond(PAGE);
    assertEquals(link.run(70_000, node).outcomes, [`noResponse at ${endMs}`]);
  }
});

Deno.test("a subscription that does not start in time is cancelled at the node", () => {
  const { received } = new Link().open().send(SUBSCRIBE, { maxWaitMs: 1_000 }).run(1_100, "alive");
  assertEquals(received, ["HelloRequest", "SubscribeRequest", "UnsubscribeRequest"]);
});

Deno.test("an idle subscription is not a delay, and notices a dead node with a ping", () => {
  const link = new Link().open().send(SUBSCRIBE).run(100);
  assertEquals(link.connection.waitingSinceMs, 0);
  link.respond({ type: "SubscribeResponse", done: false, progressVersion: 1, events: [] });
  assertEquals(link.connection.waitingSinceMs, Infinity);
  assertEquals([link.run(5_000).outcomes, link.received.at(-1)], [["noResponse at 3100"], "PingRequest"]);
});
