/**
 * The receiving half of a connection: decodes packets, and reuses the read buffer when it can.
 *
 * A decoded value points into the read buffer, which the next read would overwrite. So small responses are
 * copied out, while a large one keeps the buffer, and the next read gets a new one.
 *
 * @module
 */
import { ByteArena, type ClientResponse, type Packet, PacketReader } from "../../../packraft/mod.ts";

/**
 * The initial size of the read buffer. It is small because many connections carry only one response, and
 * doubles, up to `MAX_READ_BYTES`, whenever a read fills the buffer.
 */
const INITIAL_READ_BYTES = 4 * 1024;
const MAX_READ_BYTES = 256 * 1024;
/**
 * The block size of the arena into which values are copied from the read buffer. Blocks are small, because
 * one value that is retained keeps its whole block in memory.
 */
const VALUE_ARENA_BYTES = 8 * 1024;
/**
 * A response with up to this many results, events or messages has them copied out of the read buffer, so that
 * they don't keep that whole buffer in memory.
 */
const MAX_COPIED_RESULTS = 8;

/**
 * Frequent response types that have no byte array fields, and so cannot share memory with the read buffer.
 */
const WITHOUT_BYTES: ReadonlySet<ClientResponse["type"]> = new Set([
  "PutResponse",
  "PutManyResponse",
  "DeleteResponse",
  "RedirectResponse",
  "ErrorResponse",
]);

export class ResponseReader {
  readonly #packets = new PacketReader({ families: ["response"] });
  readonly #values = new ByteArena(VALUE_ARENA_BYTES);
  #buffer = new Uint8Array();
  #lastReadBytes = 0;
  /** Whether a delivered response points into the buffer. */
  #isBufferShared = false;
  #hasDecoded = false;

  /** Whether the server has ever sent a valid packet. */
  get hasDecoded(): boolean {
    return this.#hasDecoded;
  }

  /** Whether the latest read only continued a packet that is still incomplete. */
  get isInsidePacket(): boolean {
    return this.#packets.pendingBytes > this.#lastReadBytes;
  }

  /** Returns the buffer for the next read. Call `next()` until it returns undefined first. */
  prepareRead(): Uint8Array<ArrayBuffer> {
    const { length } = this.#buffer;
    if (this.#lastReadBytes === length && length < MAX_READ_BYTES) {
      this.#buffer = new Uint8Array(Math.max(INITIAL_READ_BYTES, 2 * length));
    } else if (this.#isBufferShared) {
      this.#buffer = new Uint8Array(length);
    }
    this.#isBufferShared = false;
    return this.#buffer;
  }

  onRead(byteCount: number): void {
    this.#lastReadBytes = byteCount;
    this.#packets.push(this.#buffer.subarray(0, byteCount));
  }

  /** Returns the next complete packet, if any. Throws a `PackraftError` if the bytes are invalid. */
  next(): Packet | undefined {
    if (this.#packets.unreadBytes === 0) return undefined;
    const packet = this.#packets.next();
    if (packet !== undefined) this.#hasDecoded = true;
    return packet;
  }

  /** Returns the response in a form that later reads do not overwrite. */
  retain(response: ClientResponse): ClientResponse {
    if (response.type === "GetResponse") return { ...response, value: this.#values.copy(response.value) };
    if (response.type === "SubmitResponse") {
      return { ...response, result: this.#values.copy(response.result) };
    }
    if (response.type === "ClaimResponse" && response.messages.length <= MAX_COPIED_RESULTS) {
      const { type, index } = response;
      const messages = response.messages.map((message) => this.#values.copy(message));
      return { type, index, result: this.#values.copy(response.result), messages };
    }
    if (response.type === "QueryResponse" && response.results.length <= MAX_COPIED_RESULTS) {
      const { type, more, appliedIndex, isAgeKnown, ageMs } = response;
      const results = response.results.map((result) => this.#values.copy(result));
      return { type, more, appliedIndex, isAgeKnown, ageMs, results };
    }
    if (response.type === "SubscribeResponse" && response.events.length <= MAX_COPIED_RESULTS) {
      const { type, done, progressVersion } = response;
      const events = response.events.map((event) => this.#values.copy(event));
      return { type, done, progressVersion, events };
    }
    if (!WITHOUT_BYTES.has(response.type)) this.#isBufferShared = true;
    return response;
  }

  close(): void {
    this.#packets.close();
  }
}
