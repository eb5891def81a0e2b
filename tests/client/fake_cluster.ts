/**
 * Scriptable fake nodes and a `Caller` on virtual time.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  encodePacket,
  NO_METADATA,
  type ReadMode,
} from "../../packraft/mod.ts";
import { Caller } from "../../src/client/routing/caller.ts";
import type { ClientError } from "../../src/calls/errors.ts";
import type {
  ConnectCallbacks,
  EventPlatform,
  StreamEvents,
} from "../../src/client/transport/event_platform.ts";
import type { CallOptions } from "../../src/calls/validation.ts";
import { PageQueue } from "../../src/client/transport/page_queue.ts";
import { EventQueue } from "../../sim/platform/event_queue.ts";
import { Random } from "../../sim/platform/random.ts";
import { decodePackets } from "../../sim/workload/raw_client.ts";
import { errorResponse } from "../support/client/fake_server.ts";
import { encodeQuery } from "../../src/calls/mod.ts";

const KEY = new Uint8Array([1]);
export const GET = { type: "GetRequest", key: KEY, mode: "leader" } as const;
export const GET_ANY = { ...GET, mode: "any" } as const;
export const GET_STALE = { ...GET, mode: "stale" } as const;
export const SHORT_TIMEOUT = { timeoutMs: 500 };
const KEEP_ALIVE = encodePacket({
  family: "response",
  envelope: { transactionId: "0" },
  message: { type: "KeepAliveResponse" },
});
const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };

/** Three nodes on ports 1 to 3. Paged responses stall after the first page. */
export class FakeCluster implements EventPlatform {
  readonly #queue = new EventQueue();
  readonly random = new Random(1, "outages").next;
  readonly timers = new Set<object>();
  readonly caller: Caller;
  readonly requests: { node: number; type: ClientRequest["type"] }[] = [];
  frozen: readonly number[] = [];
  /** Nodes that drop all traffic on new connections. */
  full: readonly number[] = [];
  /** 0 for none. */
  leader = 3;
  responseDelayMs = 1;
  connectMs = 0;
  /** How long a node takes to process a request. */
  workMs?: (node: number, request: ClientRequest) => number;
  sendsKeepAlives = false;
  /** If set, a response arrives byte by byte over this time. */
  transferMs = 0;
  /** Overrides a node's default response unless it returns undefined. */
  override?: (
    node: number,
    request: ClientRequest,
    headers?: Uint8Array,
  ) => ClientResponse | "silence" | "close" | undefined;
  #lossCount = 0;

  constructor(
    { oneShot = false, onWaiting }: { oneShot?: boolean; onWaiting?: (reason: string) => void } = {},
  ) {
    this.caller = new Caller({
      servers: [1, 2, 3].map((port) => ({ host: "a", port })),
      timeoutMs: 5_000,
      attemptTimeoutMs: 1_000,
      oneShot,
      onWaiting,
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

  connect(_host: string, node: number, { onConnect }: ConnectCallbacks): () => void {
    let events: StreamEvents | undefined;
    let buffer: Uint8Array;
    const lossCount = this.full.includes(node) ? -1 : this.#lossCount;
    const deliver = (delayMs: number, bytes: Uint8Array) =>
      this.#queue.after(this.responseDelayMs + delayMs, () => {
        if (delayMs > 0 && this.frozen.includes(node)) return;
        buffer.set(bytes);
        events?.onRead(bytes.length);
      });
    const write = (bytes: Uint8Array) => {
      this.soon(() => events?.onWritten(0));
      for (const packet of decodePackets(bytes)) {
        if (packet.family !== "request" || packet.message.type === "HelloRequest") continue;
        this.requests.push({ node, type: packet.message.type });
        if (this.frozen.includes(node) || lossCount < this.#lossCount) continue;
        const message = this.override?.(node, packet.message, packet.envelope.headers) ??
          this.#defaultResponse(node, packet.message);
        if (message === "silence") continue;
        if (message === "close") return this.#queue.after(this.responseDelayMs, () => events?.onRead(null));
        const frame = encodePacket({ family: "response", envelope: packet.envelope, message });
        const workMs = this.workMs?.(node, packet.message) ?? 0;
        for (let ms = 150; this.sendsKeepAlives && ms < workMs; ms += 150) deliver(ms, KEEP_ALIVE);
        if (this.transferMs === 0) deliver(workMs, frame);
        else {
          frame.forEach((byte, i) =>
            deliver(workMs + this.transferMs * i / frame.length, Uint8Array.of(byte))
          );
        }
      }
    };
    const close = () => events = undefined;
    return this.after(
      this.connectMs,
      () => onConnect({ start: (to) => events = to, read: (into) => buffer = into, write, close }),
    );
  }

  #defaultResponse(node: number, request: ClientRequest): ClientResponse {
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
      ? { type: "GetResponse", ...NO_METADATA, found: true, value: KEY, ...AGE }
      : { type: "QueryResponse", results: [], more: true, ...AGE };
  }

  /** Silently drops all further traffic on the currently open connections. */
  loseConnections(): void {
    this.#lossCount++;
  }

  pass(forMs: number): void {
    const untilMs = this.now() + forMs;
    while (this.#queue.runNext(untilMs));
  }

  /**
   * Starts `count` concurrent calls. Each appends "done" or its error code to the returned array when it
   * completes.
   */
  start(count: number, request: ClientRequest, options?: CallOptions): string[] {
    const results: string[] = [];
    for (let i = 0; i < count; i++) {
      this.caller.call(request, this.caller.limits(options), {
        onResponse: () => results.push("done"),
        onError: (error) => results.push((error as ClientError).code),
      });
    }
    return results;
  }

  /** Makes `count` sequential calls. */
  call(count: number, request: ClientRequest, options?: CallOptions): string[] {
    return Array.from({ length: count }).flatMap(() => {
      const results = this.start(1, request, options);
      for (let ms = 0; results.length === 0 && ms < 10_000; ms++) this.pass(1);
      return results;
    });
  }

  stream(mode: ReadMode, options?: CallOptions): PageQueue {
    const pages = new PageQueue();
    this.caller.stream(
      { type: "QueryRequest", mode, query: encodeQuery("data", {}) },
      this.caller.limits(options),
      pages,
    );
    return pages;
  }

  /** Returns the nodes that received requests of this type, and clears the request log. */
  takeRecipients(type: ClientRequest["type"] = "GetRequest"): number[] {
    return this.requests.splice(0).filter((request) => request.type === type).map(({ node }) => node);
  }
}
