/**
 * The HTTP listener on the virtual platform, with clients that send raw bytes.
 *
 * @module
 */
import { setImmediate } from "node:timers/promises";
import { readU32 } from "../../../packraft/bytes/byte_reader.ts";
import { ByteWriter } from "../../../packraft/mod.ts";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { readBody } from "../../../src/api/http/limits/body_reader.ts";
import { type HttpHandler, HttpListener } from "../../../src/net/http/mod.ts";
import { decodeLatin1 } from "../../../src/net/http/fields.ts";
import { HpackDecoder } from "../../../src/net/http/hpack.ts";
import { ERROR, FLAG, FRAME, type Frame, FrameReader, PREFACE } from "../../../src/net/http/http2_frames.ts";
import type { AcceptFailure, ByteStream, Capacity, Port } from "../../../src/runtime/mod.ts";
import {
  EventQueue,
  LocalClock,
  Process,
  Random,
  SimDisk,
  Stream,
  WallClock,
} from "../../../sim/platform/mod.ts";
import { createHttpOptions, type TestListenerOptions } from "./test_listener.ts";

/** Any Authorization field authenticates. */
export const TOKEN = { authorization: "x" };
export const HEAD = "HTTP/1.1\r\nHost: localhost\r\nAuthorization: x\r\n";

const RESET = new Error("connection reset");

export const echo: HttpHandler = async (request) => ({
  status: 200,
  body: await readBody(request, Infinity),
});

export class VirtualServer {
  readonly warnings: string[] = [];
  readonly listener: HttpListener;
  readonly capacity: Capacity;
  readonly process: Process;
  /** The timers that have neither fired nor been cancelled. */
  readonly timers = new Set<unknown>();
  failAccept = (_failure: AcceptFailure) => {};
  /** Counts scheduled callbacks, to detect when there is nothing left to do. */
  #activity = 0;
  readonly #queue = new EventQueue();
  #serve = (_stream: ByteStream) => {};

  constructor(handle: HttpHandler = echo, options: TestListenerOptions = {}) {
    const queue = this.#queue;
    const random = new Random(1, "http");
    const clock = new LocalClock(queue, new WallClock(queue, random, false));
    const files = new SimDisk({ random: random.next });
    this.process = new Process({
      hostId: 1,
      name: "host",
      files,
      queue,
      clock,
      random,
      connect: () => () => {},
    });
    const soon = this.process.soon.bind(this.process);
    this.process.soon = (run) => (this.#activity++, soon(run));
    const after = this.process.after.bind(this.process);
    this.process.after = (delayMs, run) => {
      const cancel: () => void = after(delayMs, () => (this.timers.delete(cancel), run()));
      this.timers.add(cancel);
      return () => (this.timers.delete(cancel), cancel());
    };
    const port: Port = {
      start: (...callbacks) => [this.#serve, this.failAccept] = callbacks,
      close: (done) => done(),
    };
    const all = createHttpOptions(port, this.process, {
      identify: ({ headers }) => headers.has("authorization") ? ANONYMOUS : undefined,
      onWarning: (kind) => this.warnings.push(kind),
      ...options,
    });
    this.capacity = all.capacity;
    this.listener = new HttpListener({ handle, close() {} }, all);
  }

  get usedBytes(): number {
    return this.capacity.memory.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  connect({ reads = true } = {}): RawClient {
    const near = new Stream(this.process, this.process);
    const far = new Stream(this.process, this.process);
    for (const [from, to] of [[near, far], [far, near]] as const) {
      from.remote = to;
      from.hasFlowControl = true;
      from.transport = {
        send: (bytes) => this.process.soon(() => to.receive(bytes)),
        close: () => this.process.soon(() => to.end()),
      };
    }
    this.process.handle(() => this.#serve(far));
    return new RawClient(this, near, reads);
  }

  /** Runs handlers and I/O until they are idle, while `durationMs` of virtual time passes. */
  async run(durationMs = 0): Promise<void> {
    const endMs = this.#queue.nowMs + durationMs;
    if (durationMs > 0) this.#queue.at(endMs, () => {});
    do {
      for (let seen = -1; seen < this.#activity;) {
        seen = this.#activity;
        this.process.handle(() => {});
        await setImmediate(); // handlers continue in real microtasks
        this.process.handle(() => {});
      }
    } while (this.#queue.runNext(endMs));
  }
}

export class RawClient {
  isClosed = false;
  /** True while the server applies backpressure. */
  isWriting = false;
  readonly #server: VirtualServer;
  readonly #stream: Stream;
  readonly #received = new ByteWriter();
  readonly #buffer = new Uint8Array(16 * 1024);
  /** How much more it reads before it stops. */
  #allowedBytes: number;

  constructor(server: VirtualServer, stream: Stream, reads: boolean) {
    this.#server = server;
    this.#stream = stream;
    this.#allowedBytes = reads ? Infinity : 0;
    const buffer = this.#buffer;
    stream.start({
      onRead: (byteCount) => {
        if (byteCount === null) return void (this.isClosed = true);
        this.#received.raw(buffer.subarray(0, byteCount));
        this.#allowedBytes -= byteCount;
        if (this.#allowedBytes > 0) stream.read(buffer);
      },
      onWritten: () => this.isWriting = false,
      onError: () => this.isClosed = true,
    });
    if (reads) stream.read(buffer);
  }

  /** Lets a client that was connected with `reads: false` read about this much. */
  read(byteCount: number): void {
    const wasReading = this.#allowedBytes > 0;
    this.#allowedBytes = byteCount;
    if (!wasReading) this.#server.process.handle(() => this.#stream.read(this.#buffer));
  }

  get receivedBytes(): number {
    return this.#received.length;
  }

  /** Each part arrives separately. */
  async send(...parts: readonly (string | Uint8Array)[]): Promise<this> {
    for (const part of parts) this.write(part);
    await this.#server.run();
    return this;
  }

  /** Sends one byte per read. Time passes, or the server would run out of budget and then read the rest together. */
  async trickle(input: string | Uint8Array): Promise<void> {
    for (const [i, byte] of toBytes(input).entries()) {
      this.write(Uint8Array.of(byte));
      if (i % 500 === 499) await this.#server.run(25);
    }
  }

  write(part: string | Uint8Array): void {
    this.isWriting = true;
    this.#server.process.handle(() => this.#stream.write(toBytes(part)));
  }

  /** Resets the TCP connection. */
  abort(): void {
    this.#server.process.handle(() => this.#stream.remote?.fail(RESET));
  }

  halfClose(): Promise<void> {
    this.#stream.transport?.close();
    return this.#server.run();
  }

  get text(): string {
    return decodeLatin1(this.#received.view());
  }

  /** The status of each HTTP/1.1 response. */
  get statuses(): number[] {
    return [...this.text.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status));
  }

  /** Describes and forgets the HTTP/2 frames received, by default except SETTINGS and connection window updates. */
  takeFrames({ all = false } = {}): string[] {
    const frames: string[] = [];
    const reader = new FrameReader((frame) => frames.push(describeFrame(frame)));
    for (const bytes of [PREFACE, this.#received.take()]) {
      for (let at = 0; at < bytes.length;) at = reader.read(bytes, at, bytes.length);
    }
    return frames.filter((text) => all || !text.startsWith("0 "));
  }
}

function toBytes(input: string | Uint8Array): Uint8Array {
  return typeof input === "string" ? new TextEncoder().encode(input) : input;
}

function describeFrame({ type, flags, streamId, payload }: Frame): string {
  const errorAt = (at: number) =>
    Object.entries(ERROR).find(([, code]) => code === readU32(payload, at))?.[0];
  const end = flags & FLAG.endStream ? " end" : "";
  switch (type) {
    case FRAME.data:
      return `${streamId} data ${payload.length}${end}`;
    case FRAME.headers:
      return `${streamId} headers ${new HpackDecoder().decode(payload).fields[0]?.value}${end}`;
    case FRAME.rstStream:
      return `${streamId} reset ${errorAt(0)}`;
    case FRAME.windowUpdate:
      return `${streamId} window ${readU32(payload, 0)}`;
    case FRAME.ping:
      return payload.some(Boolean) ? `ping ${payload.toHex()}` : "ping";
    case FRAME.goAway:
      return `goaway ${errorAt(4)}`;
    case FRAME.settings:
      return flags & FLAG.ack ? "0 settings ack" : "0 settings";
    default:
      throw new Error(`unexpected frame of type ${type}`);
  }
}
