/**
 * Messages that are encoded while they are sent, one slice at a time.
 *
 * @module
 */
import type { DescField } from "@bufbuild/protobuf";
import { isRejection } from "../../calls/mod.ts";
import { type RetainedRead, SMALL_RESPONSE_BYTES } from "../../service/mod.ts";
import type { HttpResponse } from "../../net/http/mod.ts";
import { GrpcError } from "./errors.ts";
import { Deferred, type Init, type Messages, type Piece, type Protocol } from "./protocol.ts";

/**
 * The size of a buffer that fits one full slice of encoded items. Such buffers are reused, because allocating
 * them triggers major garbage collections.
 */
const PAGE_BYTES = 256 * 1024;
const MAX_FREE_PAGES = 16;
const freePages: Uint8Array<ArrayBuffer>[] = [];

export class StreamedItems<Item> extends Deferred {
  readonly length: number;
  readonly bufferBytes: number;
  readonly heldBytes: number;
  #page: Uint8Array<ArrayBuffer> | undefined;
  #isFirst = true;

  constructor(
    readonly protocol: Protocol,
    readonly field: DescField,
    readonly read: RetainedRead<Item>,
    readonly toInit: (item: Item) => Init,
  ) {
    super();
    const { totalBytes, largestBytes, heldBytes } = read.size;
    this.length = totalBytes;
    this.heldBytes = heldBytes;
    this.bufferBytes = this.#usesPage
      ? PAGE_BYTES + (largestBytes > PAGE_BYTES ? largestBytes : 0)
      : totalBytes;
  }

  get #usesPage(): boolean {
    return this.length > PAGE_BYTES / 2;
  }

  next(): Promise<Uint8Array | undefined> {
    return this.read.next((items) => this.#encode(items)).catch((error) => {
      if (!isRejection(error, "compacted")) throw error;
      throw new GrpcError(
        "Unavailable",
        "the response's revision was compacted while it was being sent; retry",
      );
    });
  }

  close(): void {
    this.read[Symbol.dispose]();
    if (this.#page !== undefined && freePages.length < MAX_FREE_PAGES) freePages.push(this.#page);
    this.#page = undefined;
  }

  #encode(items: readonly Item[]): Uint8Array {
    if (this.#usesPage) this.#page ??= freePages.pop() ?? new Uint8Array(PAGE_BYTES);
    const { bytes } = this.protocol.encodeItems(this.field, items.map(this.toInit), this.#page);
    const start = this.#isFirst ? this.protocol.separatorBytes : 0;
    this.#isFirst = false;
    return bytes.subarray(start);
  }
}

/**
 * The response to a unary call whose message has deferred pieces, which are encoded while it is sent. The
 * code that created those pieces must close them when the request closes.
 */
export class StreamedResponse implements HttpResponse {
  readonly status = 200;
  readonly isFinite = true;
  readonly headers: Protocol["headers"];
  readonly trailers: Record<string, string> | undefined;
  readonly body = { [Symbol.asyncIterator]: () => ({ next: () => this.#next() }) };
  /** The memory to reserve for this response, in bytes. This is not the length of its body. */
  readonly length: number;
  readonly #protocol: Protocol;
  readonly #report: (error: unknown) => GrpcError;
  /** The pieces that remain to be sent, in reverse order. */
  #pieces: Piece[];
  /** How many bytes of the current deferred piece have been sent. */
  #sentBytes = 0;

  constructor(protocol: Protocol, { pieces, length }: Messages, report: (error: unknown) => GrpcError) {
    this.headers = protocol.headers;
    this.trailers = protocol.trailers && { ...protocol.trailers };
    this.#protocol = protocol;
    this.#report = report;
    this.#pieces = pieces.toReversed();
    const deferred = pieces.filter((piece) => piece instanceof Deferred);
    const sizeBytes = deferred.reduce((sum, { heldBytes }) => sum + heldBytes, length) +
      Math.max(...deferred.map(({ bufferBytes }) => bufferBytes));
    // Report more than SMALL_RESPONSE_BYTES, because only such responses are charged to the response pool.
    // The HTTP transport accounts for smaller ones, but not if they are streamed, as this one is.
    this.length = Math.max(sizeBytes, SMALL_RESPONSE_BYTES + 1);
  }

  async #next(): Promise<IteratorResult<Uint8Array>> {
    for (let piece = this.#pieces.pop(); piece !== undefined; piece = this.#pieces.pop()) {
      if (piece instanceof Uint8Array) return { value: piece };
      const missingBytes = piece.length - this.#sentBytes;
      const value = await piece.next().catch((error) => this.#fail(error, missingBytes));
      if (value !== undefined) {
        this.#sentBytes += value.length;
        this.#pieces.push(piece);
        return { value };
      }
      piece.close();
      this.#sentBytes = 0;
    }
    return { done: true, value: undefined };
  }

  /**
   * Handles a failure to read a deferred piece, of which `missingBytes` are still unsent. Over gRPC, it pads
   * the message to its declared length and puts the error in the trailers. Clients discard a complete message
   * whose status is an error, but after a truncated one they ignore the status and report an internal error.
   * JSON has no trailers, so the error is rethrown and the response is reset.
   */
  #fail(error: unknown, missingBytes: number): undefined {
    const protocol = this.#protocol;
    if (protocol.pad === undefined) throw error;
    if (missingBytes === 0) return;
    Object.assign(this.trailers!, protocol.interrupt(this.#report(error)).trailers);
    this.#pieces = this.#pieces.concat(protocol.pad(missingBytes).reverse());
  }
}
