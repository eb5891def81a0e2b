/**
 * A bidirectional stream of messages.
 *
 * @module
 */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { concat } from "@std/bytes";
import { Fifo } from "../../../packraft/mod.ts";
import type { Account } from "../../runtime/mod.ts";
import { reserveWatch } from "../http/gateway/streams.ts";
import type { Output } from "../http/limits/output.ts";
import { type HttpRequest, type HttpResponse, WRITE_BYTES } from "../../net/http/mod.ts";
import { etcdError, type GrpcError } from "./errors.ts";
import { GRPC } from "./grpc.ts";
import { decodeRequest, Deferred, type Init, type Piece, type Protocol } from "./protocol.ts";
import { runStep } from "../http/limits/slicing.ts";

/**
 * The size limit of one request message on a stream. It can be small, because such a request has at most two
 * keys.
 */
const MAX_REQUEST_BYTES = 16 * 1024;
/** The approximate size of a response without events. */
const ENVELOPE_BYTES = 64;
/**
 * Deferred items whose buffers need at most this much memory are sent without waiting for the response pool.
 */
const FREE_BYTES = 1_024;

export interface StreamOptions<Input> {
  readonly request: HttpRequest;
  readonly protocol: Protocol;
  readonly input: Input;
  readonly output: DescMessage;
  readonly isUnary?: boolean;
  readonly isWatch?: boolean;
  /** The account that is charged for the stream's watches and for its input that has not been decoded yet. */
  readonly account: Account;
  readonly unsent: Output;
  readonly schedule: (take: () => void) => Promise<void>;
  /** Converts an error to its gRPC form, and logs it if necessary. */
  readonly report: (error: unknown) => GrpcError;
}

export interface Outgoing {
  readonly responses: readonly Init[];
  /** The memory that was charged for these responses. It is released once they have been sent. */
  readonly chargedBytes: number;
  /** Whether the responses contain `Deferred` items, which are encoded while they are sent. */
  readonly isStreamed?: boolean;
}

export class MessageStream<Input extends DescMessage> {
  /**
   * Supplies the next responses. The method's handler sets this function, and the stream calls it whenever
   * the connection can send. "paused" means that there is nothing yet but the stream should call again. After
   * undefined, the stream calls again only once the handler has called `wake`.
   */
  take: () => Outgoing | "paused" | undefined = () => undefined;
  onEnd = () => {};
  readonly report: (error: unknown) => GrpcError;
  readonly #options: StreamOptions<Input>;
  readonly #unsent = new Fifo<Piece>();
  /** Whether memory has been reserved in the response pool for the deferred piece that is being sent. */
  #isReserved = false;
  readonly #waiters: (() => void)[] = [];
  readonly #trailers: Record<string, string>;
  #failure: GrpcError | undefined;
  #isAwake = false;
  #isEnded = false;
  #sendingBytes = 0;

  constructor(options: StreamOptions<Input>) {
    this.#options = options;
    this.report = options.report;
    this.#trailers = { ...options.protocol.trailers };
    options.request.onClose(() => {
      this.end();
      this.#discardUnsent();
    });
  }

  get request(): HttpRequest {
    return this.#options.request;
  }

  get output(): Output {
    return this.#options.unsent;
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  async respond(): Promise<HttpResponse> {
    const { protocol } = this.#options;
    if (protocol !== GRPC) {
      // Wait for the first message before choosing the HTTP status, so that a failure gets an error status.
      // Patroni treats a failed lease renewal with status 200 as an expired lease.
      await this.#fill();
      if (this.#failure !== undefined) return protocol.reject(this.#failure, !this.#options.isUnary);
    }
    // A hand-written iterator, because a generator would retain the previous chunk while it waits for the
    // next.
    const body = { [Symbol.asyncIterator]: () => ({ next: () => this.#nextChunk() }) };
    // Mark a response that will end by itself as finite, so that the server still sends it after the client
    // half-closes the connection. A single lease renewal over JSON then gets its response, like any other
    // write.
    const isFinite = protocol !== GRPC && !this.#options.isWatch && this.request.isFullyRead === true;
    return {
      status: 200,
      headers: protocol.headers,
      body,
      isFinite,
      trailers: protocol.trailers && this.#trailers,
    };
  }

  /** Yields the client's decoded requests, until the client has finished sending or the stream has ended. */
  async *readRequests(): AsyncGenerator<MessageShape<Input>, void> {
    const { request, protocol, input, account } = this.#options;
    let unread: Uint8Array = new Uint8Array();
    const decodeNext = () => {
      const end = protocol.findEnd(unread.subarray(0, MAX_REQUEST_BYTES));
      if (end === undefined) return undefined;
      // Copy the message. A watch keeps its decoded keys, which would otherwise keep the whole chunk alive.
      const bytes = unread.slice(0, end);
      unread = unread.subarray(end);
      return decodeRequest(protocol, input, bytes);
    };
    for (let chunk = await request.read(); chunk !== undefined; chunk = await request.read()) {
      account.charge(chunk.length);
      unread = concat([unread, chunk]);
      // Drop the reference, or an idle stream would keep alive the shared buffer that the chunk is part of.
      chunk = undefined;
      const receivedBytes = unread.length;
      while (unread.length > 0) {
        const message = await runStep(request.connection, "request", decodeNext);
        if (this.#isEnded) return;
        if (message === undefined) break;
        yield message;
      }
      if (unread.length >= MAX_REQUEST_BYTES) throw etcdError("requestTooLarge");
      unread = unread.slice();
      account.charge(unread.length - receivedBytes);
    }
    // The input has ended. Decoding the leftover bytes throws, unless they are white space after a JSON
    // message.
    if (unread.length > 0) decodeRequest(protocol, input, unread);
  }

  readonly wake = (): void => {
    this.#isAwake = true;
    this.#notify();
  };

  /**
   * Charges memory for unsent events and for watches, or releases it if the amount is negative. Returns false
   * if an increase does not fit. See `WatchSink.tryCharge`.
   */
  readonly tryCharge = (eventBytes: number, watchBytes = 0): boolean => {
    const { account, unsent } = this.#options;
    try {
      if (watchBytes !== 0) reserveWatch(account, watchBytes);
      return unsent.tryCharge(eventBytes);
    } catch (error) {
      this.report(error);
      return false;
    }
  };

  /**
   * Waits until `condition` holds or the stream ends. The condition is checked again after the stream has
   * called `take`, so it must be one that `take` makes true.
   */
  async until(condition: () => boolean): Promise<void> {
    while (!this.#isEnded && !condition()) await new Promise<void>((wake) => this.#waiters.push(wake));
  }

  /**
   * Ends the stream, with `error` as its status if one is given. Responses that `take` has already returned
   * are still sent. Idempotent.
   */
  end(error?: unknown): void {
    if (this.#isEnded) return;
    if (error !== undefined) this.#failure = this.report(error);
    this.#isEnded = true;
    this.onEnd();
    this.#notify();
  }

  async #fill(): Promise<void> {
    while (this.#unsent.length === 0 && !this.#isEnded) {
      this.#releaseSent();
      if (!this.#isAwake) await new Promise<void>((wake) => this.#waiters.push(wake));
      await this.#options.schedule(this.#takeSome).catch((error) => this.end(error));
    }
  }

  #releaseSent(): void {
    this.tryCharge(-this.#sendingBytes);
    this.#sendingBytes = 0;
  }

  readonly #takeSome = (): void => {
    const { protocol, output } = this.#options;
    const responses: Init[] = [];
    // Batch gRPC messages up to WRITE_BYTES. For JSON, a budget of 1 byte yields one message per HTTP chunk,
    // which some clients expect.
    for (let leftBytes = protocol === GRPC ? WRITE_BYTES : 1; leftBytes > 0 && !this.#isEnded;) {
      const outgoing = this.take();
      this.#isAwake = outgoing !== undefined;
      if (typeof outgoing !== "object") break;
      this.#sendingBytes += outgoing.chargedBytes;
      responses.push(...outgoing.responses);
      leftBytes -= outgoing.isStreamed ? Infinity : ENVELOPE_BYTES + outgoing.chargedBytes;
      if (this.output.shouldFlush) break;
    }
    for (const part of protocol.encode(output, responses, !this.#options.isUnary).pieces) {
      this.#unsent.push(part);
    }
    this.#notify();
  };

  async #nextChunk(): Promise<IteratorResult<Uint8Array>> {
    await this.#fill();
    while (this.#unsent.first instanceof Deferred) {
      const value = await this.#readDeferred(this.#unsent.first);
      if (value !== undefined) return { value };
      await this.#fill();
    }
    const parts: Uint8Array[] = [];
    for (
      let sizeBytes = 0, next = this.#unsent.first;
      next instanceof Uint8Array;
      next = this.#unsent.first
    ) {
      if ((sizeBytes += next.length) > 2 * WRITE_BYTES && parts.length > 0) break;
      parts.push(next);
      this.#unsent.shift();
    }
    if (parts[0] !== undefined) return { value: parts.length === 1 ? parts[0] : concat(parts) };
    const end = this.#failure && this.#options.protocol.interrupt(this.#failure);
    this.#failure = undefined;
    Object.assign(this.#trailers, end?.trailers);
    return end?.chunk ? { value: end.chunk } : { done: true, value: undefined };
  }

  /**
   * Returns the next bytes of a deferred piece, or undefined once the piece is finished or has failed. A
   * failure ends the stream and truncates the message, so that no client mistakes it for a whole revision.
   * Clients then resume on a new stream.
   */
  async #readDeferred(items: Deferred): Promise<Uint8Array | undefined> {
    try {
      if (!this.#isReserved && items.bufferBytes > FREE_BYTES) {
        // Release the memory of the responses already sent before waiting for more. Otherwise this stream
        // would hold memory and send nothing while it waits, and could be mistaken for a slow reader and
        // evicted.
        this.#releaseSent();
        await this.output.acquireEvents(items.bufferBytes).catch(() => Promise.reject(etcdError("timeout")));
        this.#isReserved = true;
      }
      const bytes = await items.next();
      if (bytes !== undefined) return bytes;
      this.#discardUnsent(1);
    } catch (error) {
      this.end(error);
      this.#discardUnsent();
    }
  }

  #discardUnsent(count = this.#unsent.length): void {
    this.output.release();
    this.#isReserved = false;
    for (; count > 0; count--) {
      const piece = this.#unsent.shift();
      if (piece instanceof Deferred) piece.close();
    }
  }

  #notify(): void {
    while (this.#waiters.length > 0) this.#waiters.pop()?.();
  }
}
