/**
 * What differs between gRPC and the JSON gateway.
 *
 * @module
 */
import type { DescField, DescMessage, MessageShape } from "@bufbuild/protobuf";
import { ByteArena, ByteWriter, errorMessage } from "../../../packraft/mod.ts";
import { ByteParts, type Fields, type HttpResponse } from "../../net/http/mod.ts";
import { GrpcError } from "./errors.ts";

/**
 * The most fields and list items in one request, at all levels. It bounds the time that a request takes to
 * decode.
 */
export const MAX_FIELDS = 16_384;
/** The deepest nesting of a request. It is enough for the 128 levels of transactions that etcd allows. */
export const MAX_DEPTH = 400;

/**
 * Encoded items are copied into a message's buffer as long as the message stays within this size. Beyond it,
 * they are kept as separate parts.
 */
export const MAX_COPIED_BYTES = 96 * 1024;

/**
 * A protobuf message to encode, as a plain object keyed by the fields' TypeScript names. A 64-bit integer may
 * be given as a number, and any item may be `Encoded` or `Deferred`.
 */
export type Init = Readonly<Record<string, unknown>>;

/**
 * One or more items of a protobuf field, already encoded for gRPC or JSON, which can be placed in a message
 * as they are.
 */
export class Encoded {
  readonly length: number;

  constructor(readonly bytes: Uint8Array) {
    this.length = bytes.length;
  }
}

/**
 * A placeholder for all items of a protobuf field. The items are encoded only while the message is being
 * sent.
 */
export abstract class Deferred {
  /** The encoded size of all items in bytes, according to `Protocol.measureItems`. */
  abstract readonly length: number;
  /** The size of the buffers that are needed while the items are being sent. */
  abstract readonly bufferBytes: number;
  /** The memory that this object holds apart from those buffers, even before sending starts. */
  abstract readonly heldBytes: number;
  /**
   * Resolves to the next encoded items, or to undefined at the end. The bytes are valid only until the next
   * call.
   */
  abstract next(): Promise<Uint8Array | undefined>;
  /** Releases the resources that the items hold. Idempotent. */
  abstract close(): void;
}

export type Piece = Uint8Array | Deferred;

/**
 * One or more encoded messages, as a list of pieces that are either bytes or `Deferred`. The inherited
 * `parts` and `length` leave out the deferred pieces.
 */
export class Messages extends ByteParts {
  constructor(readonly pieces: readonly Piece[]) {
    super(pieces.filter((piece) => piece instanceof Uint8Array));
  }

  get isComplete(): boolean {
    return this.parts.length === this.pieces.length;
  }
}

/** A reusable buffer that collects the pieces of encoded messages, for one response at a time. */
class Output {
  readonly writer = new ByteWriter(4_096);
  /**
   * Allocates the copies that `take` returns. Its blocks are small, because an unsent response retains its
   * whole block.
   */
  readonly #arena = new ByteArena(8 * 1024);
  readonly #parts: Piece[] = [];

  append(bytes: Piece): void {
    if (
      bytes instanceof Uint8Array && this.#parts.length === 0 &&
      this.writer.length + bytes.length <= MAX_COPIED_BYTES
    ) {
      return this.writer.raw(bytes);
    }
    if (this.writer.length > 0) this.#parts.push(this.take());
    this.#parts.push(bytes);
  }

  take(): Uint8Array {
    const bytes = this.#arena.copy(this.writer.view());
    this.writer.reset();
    return bytes;
  }

  finish(): Messages {
    if (this.writer.length > 0) this.#parts.push(this.take());
    return new Messages(this.#parts.splice(0));
  }
}

export const OUTPUT = new Output();

export interface Protocol {
  readonly headers: Fields;
  /** The HTTP trailers of a successful call, if the protocol uses trailers. */
  readonly trailers?: Fields;
  /** The size limit of a unary request's body. It is enough for 1.5 MiB of values and their keys. */
  readonly maxBodyBytes: number;
  /** The length of the first message of a stream, or undefined if it is incomplete. */
  findEnd(bytes: Uint8Array): number | undefined;
  decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema>;
  /**
   * Encodes one or more messages. This runs without yielding, so long lists must already have been encoded in
   * slices with `encodeItems`.
   */
  encode(schema: DescMessage, messages: Init | Init[], isStream: boolean): Messages;
  /**
   * Encodes items of a field in advance, so that they can be placed in a message later.
   *
   * @param buffer may be used to hold the result
   */
  encodeItems(field: DescField, items: readonly unknown[], buffer?: Uint8Array<ArrayBuffer>): Encoded;
  /**
   * Returns the length in bytes of what `encodeItems` would return. An estimate is enough if the protocol's
   * messages do not state their length.
   */
  measureItems(field: DescField, items: readonly Init[]): number;
  /**
   * The length of the separator (JSON's comma) at the start of every `encodeItems` result. It is skipped for
   * the first items of a field.
   */
  readonly separatorBytes: number;
  /**
   * Returns `sizeBytes` of padding to send in place of items that could not be read. The message then has its
   * declared length, so the client reads on to the error status.
   */
  pad?(sizeBytes: number): Uint8Array[];
  /** The response to a call that fails before its first message. */
  reject(error: GrpcError, isStream?: boolean): HttpResponse;
  /** Returns the final chunk or the trailers that report an error after the response has started. */
  interrupt(error: GrpcError): { readonly chunk?: Uint8Array; readonly trailers?: Fields };
}

export function decodeRequest<Schema extends DescMessage>(
  protocol: Protocol,
  schema: Schema,
  bytes: Uint8Array,
) {
  try {
    return protocol.decode(schema, bytes);
  } catch (error) {
    if (error instanceof GrpcError) throw error;
    // Hide the message of a JSON syntax error: it quotes the surrounding text, which may contain a password.
    const problem = error instanceof SyntaxError ? "malformed JSON" : errorMessage(error);
    throw new GrpcError("InvalidArgument", `invalid ${schema.name}: ${problem}`);
  }
}

export function tooComplex(): GrpcError {
  return new GrpcError(
    "InvalidArgument",
    `a request can have ${MAX_FIELDS} fields and ${MAX_DEPTH} levels of nesting; split it`,
  );
}
