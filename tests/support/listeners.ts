/**
 * What a listener needs, and a client port whose sockets, timers and replica are all up to the test.
 *
 * @module
 */
import { RequestMemory } from "../../src/service/requests/mod.ts";
import { concat } from "@std/bytes";
import { type ClientRequest, type ClientResponse, encodePacket } from "../../packraft/mod.ts";
import {
  ClientListener,
  type ClientListenerOptions,
  type ClientRequester,
} from "../../src/api/packraft/mod.ts";
import { AccessPolicy } from "../../src/auth/mod.ts";
import type { ListenerContext } from "../../src/net/mod.ts";
import {
  Account,
  type ByteStream,
  Capacity,
  computeMemoryPools,
  divideMemory,
  LuidSource,
  type MemoryPools,
  type NodeLimits,
  type Port,
  resolveLimits,
  Scheduler,
  type Share,
  type StreamHandler,
  type Timers,
} from "../../src/runtime/mod.ts";
import { ManualClock } from "./manual_clock.ts";
import { ManualStream } from "./manual_stream.ts";
import { DEFAULT_LIMITS, defaultClusterConfig } from "../../src/config/mod.ts";

const FALLBACK_POOLS = computeMemoryPools(divideMemory(0, defaultClusterConfig()).parts.pools);
/** The limits without settings, on an unknown host. */
export const FALLBACK_LIMITS = resolveLimits(DEFAULT_LIMITS, FALLBACK_POOLS);

export interface ContextOptions {
  readonly pools?: Partial<MemoryPools>;
  readonly limits?: NodeLimits;
  /** `kind` is without the port's name. */
  readonly onWarning?: (kind: string, message: string) => void;
}

export function createCapacity(
  timers: Pick<Timers, "after">,
  { pools, limits = FALLBACK_LIMITS }: ContextOptions = {},
) {
  return new Capacity(timers, { ...FALLBACK_POOLS, ...pools }, limits);
}

export function createListenerContext(timers: Timers, options: ContextOptions = {}): ListenerContext {
  return {
    timers,
    scheduler: new Scheduler(timers),
    capacity: createCapacity(timers, options),
    luids: new LuidSource(),
    warnings: { warn: (kind, message) => options.onWarning?.(kind.replace(/^\w+ /, ""), message) },
  };
}

/** Each step of its streams and its clock is followed by the callbacks that it deferred with `soon`. */
export class ManualPort extends ManualClock implements Port, Timers {
  readonly #deferred: (() => void)[] = [];
  #serve = (_stream: ByteStream) => {};

  start(serve: (stream: ByteStream) => void): void {
    this.#serve = serve;
  }

  close(onClosed: () => void): void {
    onClosed();
  }

  soon(run: () => void): void {
    this.#deferred.push(run);
  }

  settle(): void {
    while (this.#deferred.length > 0) this.#deferred.shift()!();
  }

  /** By default, only starts the scheduler's next turn. */
  override advance(ms = 0): void {
    super.advance(ms);
    this.settle();
  }

  advanceSeconds(count: number): void {
    while (count-- > 0) this.advance(1_000);
  }

  createStream(): ManualStream {
    const stream = new ManualStream();
    const start = stream.start.bind(stream);
    stream.start = (handler: StreamHandler) =>
      start({
        onRead: (byteCount) => (handler.onRead(byteCount), this.settle()),
        onWritten: (bytesLeft) => (handler.onWritten(bytesLeft), this.settle()),
        onError: (error) => (handler.onError(error), this.settle()),
      });
    return stream;
  }

  connect(properties: Partial<ByteStream> = {}): ManualStream {
    const stream = Object.assign(this.createStream(), properties);
    this.#serve(stream);
    return stream;
  }

  /** Delivers bytes over as many turns as it takes. Returns those that backpressure has left unread. */
  send(stream: ManualStream, bytes: Uint8Array): Uint8Array {
    do {
      bytes = stream.deliver(bytes);
      for (let turn = 0; turn < 20 && !stream.isReading; turn++) this.advance();
    } while (bytes.length > 0 && stream.isReading);
    return bytes;
  }

  /** Accepts everything that is written, over as many turns as it takes. */
  drain(stream: ManualStream, stepBytes = Infinity): void {
    do {
      stream.drain(stepBytes);
      for (let turn = 0; turn < 3; turn++) this.advance();
    } while (stream.isWriting);
  }
}

/** Their transaction ids count from 0. */
export function encodeRequests(count: number, message: ClientRequest = { type: "PingRequest" }): Uint8Array {
  return concat(
    Array.from(
      { length: count },
      (_, at) => encodePacket({ family: "request", envelope: { transactionId: `${at}` }, message }),
    ),
  );
}

/** A response of any size, with a number to recognize it by. */
export function createResponse(
  progressVersion: number,
  payload: Uint8Array = new Uint8Array(),
): ClientResponse {
  return { type: "SubscribeResponse", done: false, progressVersion, events: [payload] };
}

export class ClientPort extends ManualPort {
  readonly clients: ClientListener;
  readonly requesters: ClientRequester[] = [];
  readonly warnings: string[] = [];
  onRequest = (_requester: ClientRequester, _request: ClientRequest) => {};

  constructor(options: ContextOptions & Partial<ClientListenerOptions> = {}) {
    super();
    const context = createListenerContext(this, {
      ...options,
      onWarning: (kind) => this.warnings.push(kind),
    });
    this.clients = new ClientListener({
      ...context,
      requestMemory: new RequestMemory(options.capacity ?? context.capacity, context.warnings),
      gate: { isPaused: false, whenFinished() {} },
      forwarding: {
        node: 1,
        platform: { connect: () => () => {}, after: () => () => {} },
        addressOf: () => undefined,
      },
      stallDetector: { measure: (_luid, _operation, step) => step() },
      cluster: () => ({ clusterId: "home", clusterUid: "" }),
      access: new AccessPolicy(),
      trust: { clusterId: "home", tls: undefined },
      request: (requester, request) => (this.requesters.push(requester), this.onRequest(requester, request)),
      ...options,
    });
    this.clients.listener.listen(this);
  }

  /** Sends a request, and returns it if the node has read it. */
  request(stream: ManualStream, transactionId = "t"): ClientRequester | undefined {
    const { length } = this.requesters;
    this.send(
      stream,
      encodePacket({ family: "request", envelope: { transactionId }, message: { type: "PingRequest" } }),
    );
    return this.requesters[length];
  }

  respond(requester: ClientRequester | undefined, responses: Iterable<ClientResponse>): void {
    this.clients.completeRequest(requester!, responses);
    this.settle();
  }
}

/** Holds as much as vanished watchers do, so that large events wait until the account is closed. */
export function holdEventMemory(share: Share, fraction = 0.6): Account {
  const account = Account.open(share, Math.floor(share.limit * fraction));
  account.eventBytes = account.bytes;
  return account;
}
