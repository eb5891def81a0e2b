/**
 * Nodes that do as a test says, and a client of them, on virtual time.
 *
 * @module
 */
import { type ClientRequest, type ClientResponse, encodePacket, type ReadMode } from "../../packraft/mod.ts";
import { Caller } from "../../src/client/routing/caller.ts";
import type { ClientError } from "../../src/client/errors.ts";
import type { Connecting, EventPlatform, StreamEvents } from "../../src/client/transport/event_platform.ts";
import type { CallOptions } from "../../src/client/options.ts";
import { PageQueue } from "../../src/client/transport/page_queue.ts";
import { EventQueue } from "../../src/platform/virtual/event_queue.ts";
import { Random } from "../../src/platform/virtual/random.ts";
import { packetsIn } from "../../src/sim/workload/raw_client.ts";
import { errorResponse } from "./fake_server.ts";

const KEY = new Uint8Array([1]);
export const GET = { type: "GetRequest", key: KEY, mode: "leader" } as const;
export const GET_ANY = { ...GET, mode: "any" } as const;
export const GET_STALE = { ...GET, mode: "stale" } as const;
export const HASTY = { timeoutMs: 500 };
const SEEN = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };

/** Three nodes at the ports 1 to 3, and a client of them. A long answer never gets beyond its first page. */
export class FakeCluster implements EventPlatform {
  readonly #queue = new EventQueue();
  readonly random = new Random(1, "outages").next;
  readonly timers = new Set<object>();
  readonly caller: Caller;
  readonly asked: { node: number; type: ClientRequest["type"] }[] = [];
  frozen: readonly number[] = [];
  /** The nodes whose new connections carry nothing. */
  full: readonly number[] = [];
  /** 0 for none. */
  leader = 3;
  answerMs = 1;
  /** What a node does instead of its usual answer, if anything. */
  override?: (node: number, request: ClientRequest) => ClientResponse | "silence" | "close" | undefined;
  #lossCount = 0;

  constructor({ oneShot = false } = {}) {
    this.caller = new Caller({
      servers: [1, 2, 3].map((port) => ({ host: "a", port })),
      timeoutMs: 5_000,
      attemptTimeoutMs: 1_000,
      oneShot,
      cluster: { id: "", uid: "" },
      onRedirect: undefined,
      platform: this,
    });
  }

  now = () => this.#queue.nowMs;
  soon = (run: () => void) => this.#queue.after(0, run);
  randomBytes = (count: number) => new Uint8Array(count);

  after(delayMs: number, run: () => void): () => void {
    const timer = {};
    this.timers.add(timer);
    this.#queue.after(delayMs, () => this.timers.delete(timer) && run());
    return () => this.timers.delete(timer);
  }

  connect(_host: string, node: number, { opened }: Connecting): () => void {
    let events: StreamEvents | undefined;
    let buffer: Uint8Array;
    const lossCount = this.full.includes(node) ? -1 : this.#lossCount;
    const write = (bytes: Uint8Array) => {
      this.soon(() => events?.taken(0));
      for (const packet of packetsIn(bytes)) {
        if (packet.family !== "request" || packet.message.type === "HelloRequest") continue;
        this.asked.push({ node, type: packet.message.type });
        if (this.frozen.includes(node) || lossCount < this.#lossCount) continue;
        const message = this.override?.(node, packet.message) ?? this.#responseOf(node, packet.message);
        if (message === "silence") continue;
        if (message === "close") return this.#queue.after(this.answerMs, () => events?.came(null));
        const frame = encodePacket({ family: "response", envelope: packet.envelope, message });
        this.#queue.after(this.answerMs, () => {
          buffer.set(frame);
          events?.came(frame.length);
        });
      }
    };
    const close = () => events = undefined;
    return this.after(
      0,
      () => opened({ begin: (to) => events = to, read: (into) => buffer = into, write, close }),
    );
  }

  #responseOf(node: number, request: ClientRequest): ClientResponse {
    const { leader } = this;
    const redirect = { type: "RedirectResponse", leader, host: "a", clientPort: leader } as const;
    if (request.type === "PingRequest") {
      return { type: "PingResponse", node, role: node === leader ? "leader" : "follower", leader };
    }
    if (request.type === "DeleteRequest" && node !== leader) return redirect;
    if (!("mode" in request)) return errorResponse("forbidden");
    if (request.mode !== "stale" && leader === 0) return errorResponse("noLeader");
    if (request.mode === "leader" && node !== leader) return redirect;
    return request.type === "GetRequest"
      ? { type: "GetResponse", found: true, value: KEY, ...SEEN }
      : { type: "DataResponse", pairs: [], more: true, ...SEEN };
  }

  /** The connections that are open carry nothing from now on. */
  loseConnections(): void {
    this.#lossCount++;
  }

  pass(forMs: number): void {
    const untilMs = this.now() + forMs;
    while (this.#queue.runNext(untilMs));
  }

  /** Begins `count` calls. The list fills with how they end: "done", or the code of the error. */
  begin(count: number, request: ClientRequest, options?: CallOptions): string[] {
    const ends: string[] = [];
    for (let i = 0; i < count; i++) {
      this.caller.call(request, this.caller.limits(options), {
        answered: () => ends.push("done"),
        failed: (error) => ends.push((error as ClientError).code),
      });
    }
    return ends;
  }

  /** Makes `count` calls, one after the other. */
  call(count: number, request: ClientRequest, options?: CallOptions): string[] {
    return Array.from({ length: count }).flatMap(() => {
      const ends = this.begin(1, request, options);
      for (let ms = 0; ends.length === 0 && ms < 10_000; ms++) this.pass(1);
      return ends;
    });
  }

  stream(mode: ReadMode, options?: CallOptions): PageQueue {
    const pages = new PageQueue();
    this.caller.stream({ type: "DataRequest", mode }, this.caller.limits(options), pages);
    return pages;
  }

  /** The nodes that got requests of this type since the last look. */
  takeAsked(type: ClientRequest["type"] = "GetRequest"): number[] {
    return this.asked.splice(0).filter((one) => one.type === type).map(({ node }) => node);
  }
}
