/**
 * A bidirectional stream of messages. Its memory is charged to the watch pool.
 *
 * @module
 */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { concat } from "@std/bytes";
import { Fifo } from "../../../packraft/mod.ts";
import { WATCH_BYTES, type Watches } from "../kv_connect/watches.ts";
import type { HttpRequest, HttpResponse } from "../message.ts";
import { WRITE_BYTES } from "../transport/exchange.ts";
import { etcdError, type GrpcError } from "./errors.ts";
import { GRPC } from "./grpc.ts";
import { decodeRequest, encodeResponse, type Protocol } from "./protocol.ts";
import { runInBudget } from "../limits/slicing.ts";
import type { Bytes } from "./slices.ts";

/** A request has at most two keys. */
const MAX_REQUEST_BYTES = 16 * 1024;
/** No further requests are read while this many replies are pending or unsent. */
const MAX_REPLIES = 32;
const REPLY_BYTES = 1_024;
/** Not charged, so that leases can be renewed while the pool is full. */
const FREE_BYTES = 8 * 1024;

export interface StreamOptions<Input, Output> {
  readonly request: HttpRequest;
  readonly protocol: Protocol;
  readonly input: Input;
  readonly output: Output;
  readonly watches: Pick<Watches, "acquirePermit">;
  /** Logs an error if necessary, and converts it. */
  readonly report: (error: unknown) => GrpcError;
}

interface Outgoing {
  readonly chargedBytes: number;
  readonly isReply: boolean;
  /** Undefined until it is encoded. */
  bytes?: Bytes;
}

export class MessageStream<Input extends DescMessage, Output extends DescMessage> {
  /** The size of the responses that have not been sent completely. */
  queuedBytes = 0;
  readonly report: (error: unknown) => GrpcError;
  readonly #options: StreamOptions<Input, Output>;
  readonly #ended = new AbortController();
  readonly #queue = new Fifo<Outgoing>();
  readonly #permits: (() => void)[] = [];
  readonly #waiters: (() => void)[] = [];
  readonly #trailers: Record<string, string>;
  #failure: GrpcError | undefined;
  #sendingBytes = 0;
  #replyCount = 0;
  #chargedBytes = 0;
  #watchCount = 0;

  constructor(options: StreamOptions<Input, Output>) {
    this.#options = options;
    this.report = options.report;
    this.#trailers = { ...options.protocol.trailers };
    options.request.onClose(() => {
      this.end();
      for (const release of this.#permits.splice(0)) release();
    });
  }

  /** Aborted when the stream ends. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  async respond(): Promise<HttpResponse> {
    const { protocol } = this.#options;
    if (protocol !== GRPC) {
      // Patroni takes a failed renewal with status 200 for an expired lease.
      await this.until(() => this.#queue.first?.bytes !== undefined);
      if (this.#failure !== undefined) return protocol.reject(this.#failure);
    }
    // Not a generator, which would retain the previous chunk while it waits.
    const body = { [Symbol.asyncIterator]: () => ({ next: () => this.#nextChunk() }) };
    return { status: 200, headers: protocol.headers, body, trailers: protocol.trailers && this.#trailers };
  }

  /** Ends when the client has finished sending. */
  async *readRequests(): AsyncGenerator<MessageShape<Input>, void> {
    const { request, protocol, input } = this.#options;
    let unread: Uint8Array = new Uint8Array();
    const decodeNext = () => {
      const end = protocol.findEnd(unread.subarray(0, MAX_REQUEST_BYTES));
      if (end === undefined) return undefined;
      const bytes = unread.slice(0, end); // a watch's keys must not retain the whole chunk
      unread = unread.subarray(end);
      return decodeRequest(protocol, input, bytes);
    };
    for (let chunk = await request.read(); chunk !== undefined; chunk = await request.read()) {
      this.charge(chunk.length);
      unread = concat([unread, chunk]);
      const receivedBytes = unread.length;
      while (unread.length > 0) {
        await this.until(() => this.#replyCount < MAX_REPLIES);
        const message = await runInBudget(request.connection, decodeNext);
        if (this.signal.aborted) return;
        if (message === undefined) break;
        yield message;
      }
      if (unread.length >= MAX_REQUEST_BYTES) throw etcdError("requestTooLarge");
      unread = unread.slice();
      this.charge(unread.length - receivedBytes);
    }
    // Only JSON's trailing white space is valid here.
    if (unread.length > 0) decodeRequest(protocol, input, unread);
  }

  /** Queues a small response. Responses are sent in the order of the calls to `reply` and `send`. */
  reply(build: () => MessageInitShape<Output> | Promise<MessageInitShape<Output>>): void {
    try {
      this.charge(REPLY_BYTES);
    } catch (error) {
      this.report(error);
      return this.end(etcdError("timeout")); // so that the client reconnects
    }
    this.#replyCount++;
    void this.#enqueue({ chargedBytes: REPLY_BYTES, isReply: true }, build);
  }

  /** Queues a response that the caller has charged. The charge is released once it has been sent. */
  send(build: () => Promise<MessageInitShape<Output>>, chargedBytes: number): void {
    void this.#enqueue({ chargedBytes, isReply: false }, build);
  }

  /**
   * Accounts for memory or watches that are added (positive) or released (negative). Each watch takes a permit, which
   * also covers some memory.
   *
   * @throws {HttpError} if the pool or the token's part of it is full, in which case nothing is charged
   */
  charge(deltaBytes: number, deltaWatches = 0): void {
    const { request, watches } = this.#options;
    if (request.isClosed) return;
    this.#chargedBytes += deltaBytes;
    this.#watchCount += deltaWatches;
    const neededCount = Math.max(
      this.#watchCount,
      Math.ceil((this.#chargedBytes - FREE_BYTES) / WATCH_BYTES),
    );
    while (this.#permits.length > neededCount) this.#permits.pop()?.();
    try {
      while (this.#permits.length < neededCount) this.#permits.push(watches.acquirePermit());
    } catch (error) {
      this.charge(-deltaBytes, -deltaWatches);
      throw error;
    }
  }

  /** Waits until a condition on the queue holds, or the stream ends. */
  async until(condition: () => boolean): Promise<void> {
    while (!this.signal.aborted && !condition()) await new Promise<void>((wake) => this.#waiters.push(wake));
  }

  /** Discards the queued responses. Idempotent. */
  end(error?: unknown): void {
    if (this.signal.aborted) return;
    if (error !== undefined) this.#failure = this.report(error);
    this.#queue.clear();
    this.#ended.abort();
    this.#wakeAll();
  }

  async #enqueue(outgoing: Outgoing, build: Parameters<typeof this.reply>[0]): Promise<void> {
    const { protocol, request, output } = this.#options;
    if (this.signal.aborted) return;
    this.#queue.push(outgoing);
    this.queuedBytes += outgoing.chargedBytes;
    try {
      outgoing.bytes = await encodeResponse(protocol, request.connection, output, await build(), true);
      if (outgoing === this.#queue.first) this.#wakeAll();
    } catch (error) {
      this.end(error);
    }
  }

  async #nextChunk(): Promise<IteratorResult<Uint8Array>> {
    const { protocol } = this.#options;
    this.charge(-this.#sendingBytes);
    this.queuedBytes -= this.#sendingBytes;
    this.#sendingBytes = 0;
    this.#wakeAll();
    await this.until(() => this.#queue.first?.bytes !== undefined);
    const parts: Uint8Array[] = [];
    for (let next = this.#queue.first; next?.bytes !== undefined; next = this.#queue.first) {
      // Some JSON clients expect one message per chunk.
      if (parts.length > 0 && (protocol !== GRPC || this.#sendingBytes + next.chargedBytes > WRITE_BYTES)) {
        break;
      }
      this.#queue.shift();
      this.#sendingBytes += next.chargedBytes;
      if (next.isReply) this.#replyCount--;
      parts.push(next.bytes);
    }
    if (parts[0] !== undefined) return { value: parts.length === 1 ? parts[0] : concat(parts) };
    const end = this.#failure && protocol.interrupt(this.#failure);
    this.#failure = undefined;
    Object.assign(this.#trailers, end?.trailers);
    return end?.chunk ? { value: end.chunk } : { done: true, value: undefined };
  }

  #wakeAll(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
