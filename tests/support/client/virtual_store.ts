/**
 * The real client library and the real state machine, connected by an in-memory network on virtual time.
 */
import { setImmediate } from "node:timers/promises";
import { assert } from "@std/assert";
import { type ClientRequest, type ClientResponse, decodeAfter, encodePacket } from "../../../packraft/mod.ts";
import {
  type ByteStream,
  Client,
  type ClientPlatform,
  RpcCalls,
  RpcClient,
  type ServerAddress,
} from "../../../src/client/mod.ts";
import { EventQueue } from "../../../sim/platform/event_queue.ts";
import { decodePackets } from "../../../sim/workload/raw_client.ts";
import { slowTest } from "../slow.ts";
import { StoreCluster } from "./store_cluster.ts";

const FAR_SERVER_DELAY_MS = 30;

export class VirtualStore {
  readonly events = new EventQueue();
  readonly #cluster = new StoreCluster(0);
  readonly machine = this.#cluster.machine;
  #clusterTimeMs = 0;
  /** Called when a request reaches the store. `after` is set for an ordered write. */
  onRequest: ((request: ClientRequest, after?: number) => void) | undefined;

  /** While the cluster is down, it loses all messages and its time stops. */
  isDown = false;
  /** Overrides the response to a request, which is then not applied, unless it returns undefined. */
  intercept:
    | ((request: ClientRequest) => ClientResponse | AsyncIterable<ClientResponse> | undefined)
    | undefined;

  /** See {@linkcode StoreCluster.attachesClaim}. */
  set attachesClaim(decide: () => boolean) {
    this.#cluster.attachesClaim = decide;
  }

  get lastIndex(): number {
    return this.#cluster.index;
  }

  /** Advances virtual time, and calls `check` after every event and at least every 50 ms. */
  async run(durationMs: number, check: () => void): Promise<void> {
    const endMs = this.events.nowMs + durationMs;
    await setImmediate();
    while (this.events.nowMs < endMs) {
      this.events.runNext(Math.min(endMs, this.events.nowMs + 50));
      this.#advanceClusterTime();
      await setImmediate(); // drains the promise callbacks
      check();
    }
  }

  /** For a `virtualTest`, whose runner advances the time. */
  pass(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.events.after(durationMs, resolve));
  }

  async serve(
    request: ClientRequest,
    send: (response: ClientResponse) => void,
    after?: number,
  ): Promise<void> {
    this.#advanceClusterTime();
    this.onRequest?.(request, after);
    const reply = this.intercept?.(request) ??
      this.#cluster.respond(request) as ClientResponse | AsyncIterable<ClientResponse>;
    for await (const response of Symbol.asyncIterator in reply ? reply : [reply]) send(response);
  }

  #advanceClusterTime(): void {
    if (!this.isDown) this.#cluster.pass(this.events.nowMs - this.#clusterTimeMs);
    this.#clusterTimeMs = this.events.nowMs;
  }
}

/** A client process with its own clock and network link. */
export class VirtualHost implements ClientPlatform {
  readonly client: Client;
  readonly rpc: RpcClient;
  requestDelayMs = 1;
  responseDelayMs = 1;
  /** The bandwidth that the responses on all connections to one server share. */
  downloadBytesPerSecond = Infinity;
  /**
   * The port of the nearest server, if there is one. `downloadBytesPerSecond` then limits only its link, and
   * the responses of the other servers take `FAR_SERVER_DELAY_MS` longer.
   */
  nearPort: number | undefined;
  /** How far the wall clock has moved without the monotonic one, as during a suspension. */
  wallClockStepMs = 0;
  /** A partitioned host loses all messages. */
  partitioned = false;
  /** What the client has printed. */
  readonly warnings: string[] = [];
  /** The timers that would keep a real process alive. */
  readonly timers = new Set<() => void>();
  /** A paused process runs no timers and reads no responses, but its clock advances. */
  #pausedUntilMs = -1;
  /** When the responses sent so far will have been downloaded, by the server's port. */
  readonly #downloadedMs = new Map<number, number>();
  readonly #store: VirtualStore;
  readonly #clockRate: number;

  constructor(
    store: VirtualStore,
    clockRate = 1,
    options: Partial<ConstructorParameters<typeof RpcClient>[0]> = {},
  ) {
    this.#store = store;
    this.#clockRate = clockRate;
    this.rpc = new RpcClient({ servers: [{ host: "virtual", port: 1 }], platform: this, ...options });
    this.client = new Client(new RpcCalls(this.rpc, this));
  }

  now = () => this.#store.events.nowMs * this.#clockRate;
  wallTimeMs = () => this.#store.events.nowMs + this.wallClockStepMs;
  random = () => 0.5;
  yieldToEventLoop = () => new Promise<void>((resolve) => this.after(0, resolve));
  warn = (line: string) => void this.warnings.push(line);

  /** Includes the instant of resuming, in which overdue timers run. */
  get isPaused(): boolean {
    return this.#store.events.nowMs <= this.#pausedUntilMs;
  }

  pause(durationMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#store.events.nowMs + durationMs);
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = () => this.timers.delete(timer) && run();
    this.timers.add(timer);
    this.#schedule(Math.ceil(delayMs / this.#clockRate), timer);
    return () => this.timers.delete(timer);
  }

  connect({ port }: ServerAddress): Promise<ByteStream> {
    const inbox: Uint8Array[] = [];
    let wake = () => {};
    // Each delivery takes the oldest message, so a connection stays FIFO when the delays change.
    const requests: Uint8Array[] = [];
    const responses: Uint8Array[] = [];
    let broken = false;
    const deliverResponse = () => {
      if ((broken ||= this.partitioned || this.#store.isDown)) return;
      inbox.push(...responses.splice(0, 1));
      wake();
    };
    const deliverRequests = () => {
      if ((broken ||= this.partitioned || this.#store.isDown)) return;
      for (const packet of decodePackets(requests.shift() as Uint8Array)) {
        if (packet.family !== "request") continue;
        if (packet.message.type === "HelloRequest") continue;
        void this.#store.serve(packet.message, (message) => {
          const frame = encodePacket({ family: "response", envelope: packet.envelope, message });
          for (const { bytes, delayMs } of this.#download(frame, port)) {
            responses.push(bytes);
            this.#schedule(this.responseDelayMs + delayMs, deliverResponse);
          }
        }, packet.envelope.headers && decodeAfter(packet.envelope.headers));
      }
    };
    return Promise.resolve({
      read: async (buffer) => {
        if (inbox.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const frame = inbox.shift() as Uint8Array;
        if (frame.length > buffer.length) inbox.unshift(frame.subarray(buffer.length));
        buffer.set(frame.subarray(0, buffer.length));
        return Math.min(frame.length, buffer.length);
      },
      write: (bytes) => {
        requests.push(bytes.slice());
        this.#store.events.after(this.requestDelayMs, deliverRequests);
        return Promise.resolve(bytes.length);
      },
      close: () => {},
    });
  }

  /** Splits a response into the chunks in which it arrives: on a slow link, ten a second. */
  *#download(frame: Uint8Array, port: number): Generator<{ bytes: Uint8Array; delayMs: number }> {
    if (port !== (this.nearPort ?? port)) return yield { bytes: frame, delayMs: FAR_SERVER_DELAY_MS };
    const { nowMs } = this.#store.events;
    const chunkBytes = Math.ceil(this.downloadBytesPerSecond / 10);
    for (let start = 0; start < frame.length; start += chunkBytes) {
      const bytes = frame.subarray(start, start + chunkBytes);
      const durationMs = Math.round(1_000 * bytes.length / this.downloadBytesPerSecond);
      const downloadedMs = Math.max(this.#downloadedMs.get(port) ?? 0, nowMs) + durationMs;
      this.#downloadedMs.set(port, downloadedMs);
      yield { bytes, delayMs: downloadedMs - nowMs };
    }
  }

  #schedule(delayMs: number, run: () => void): void {
    const { events } = this.#store;
    const runUnlessPaused = (): void =>
      events.nowMs < this.#pausedUntilMs ? events.at(this.#pausedUntilMs, runUnlessPaused) : run();
    events.after(delayMs, runUnlessPaused);
  }
}

type Scenario = (client: Client, host: VirtualHost, store: VirtualStore) => Promise<void>;

/** Registers a test that runs on virtual time, for up to ten minutes of it. */
export function virtualTest(name: string, scenario: Scenario): void {
  Deno.test(name, () => runScenario(scenario));
}

/** For a scenario with thousands of requests. */
export function slowVirtualTest(name: string, scenario: Scenario): void {
  slowTest(name, () => runScenario(scenario));
}

async function runScenario(scenario: Scenario): Promise<void> {
  const store = new VirtualStore();
  const host = new VirtualHost(store);
  let isDone = false;
  const running = scenario(host.client, host, store).finally(() => isDone = true);
  running.catch(() => {});
  while (!isDone && store.events.nowMs < 600_000) await store.run(50, () => {});
  assert(isDone, "the scenario hangs");
  await running;
}
