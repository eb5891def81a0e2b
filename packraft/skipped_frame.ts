/**
 * A request that the protocol allows, and that is longer than this end takes. Its bytes pass by, and only its transaction
 * id is kept. To close the connection would tell the client nothing: it would send the request again and again, and all
 * other requests on that connection would fail with it.
 *
 * @module
 */
import { ByteReader } from "./bytes/byte_reader.ts";
import { crc32 } from "./bytes/crc32.ts";
import { checkChecksum, FRAME_HEADER_BYTES, headerChecksumOf } from "./frame.ts";
import { MAX_LUID_BYTES } from "./limits.ts";
import { CLIENT_ENVELOPE } from "./messages/messages.ts";

export class SkippedFrame {
  readonly #header: Uint8Array;
  /** The beginning of the body: the length of the transaction id, and the id. */
  readonly #envelope = new Uint8Array(1 + MAX_LUID_BYTES);
  readonly #bodyBytes: number;
  #passedBytes = 0;
  #checksum: number;

  constructor(header: Uint8Array, frameBytes: number) {
    this.#header = header;
    this.#bodyBytes = frameBytes - FRAME_HEADER_BYTES;
    this.#checksum = headerChecksumOf(header, 0);
  }

  get leftBytes(): number {
    return this.#bodyBytes - this.#passedBytes;
  }

  /** Takes the next bytes of the body. */
  pass(bytes: Uint8Array): void {
    const wantedBytes = this.#envelope.length - this.#passedBytes;
    if (wantedBytes > 0) this.#envelope.set(bytes.subarray(0, wantedBytes), this.#passedBytes);
    this.#checksum = crc32(bytes, this.#checksum);
    this.#passedBytes += bytes.length;
  }

  /** When all has passed. Throws for a damaged frame: its id might be that of a request which was carried out. */
  transactionId(): string {
    checkChecksum(this.#header, 0, this.#checksum);
    const end = Math.min(this.#envelope.length, this.#bodyBytes);
    return CLIENT_ENVELOPE.read(new ByteReader(this.#envelope, 0, end)).transactionId;
  }
}
