/**
 * What differs between gRPC and the JSON gateway.
 *
 * @module
 */
import type { DescField, DescMessage, MessageShape } from "@bufbuild/protobuf";
import { ByteArena, ByteWriter } from "../../../packraft/mod.ts";
import { ByteParts, type Fields, type HttpResponse } from "../../net/http/mod.ts";
import { GrpcError } from "./errors.ts";

/** Bounds the time that a request takes to decode. */
export const MAX_FIELDS = 16_384;
/** Enough for etcd's 128 levels of transactions. */
export const MAX_DEPTH = 400;

/** Encoded items are copied into a message up to this size. */
export const MAX_COPIED_BYTES = 96 * 1024;

/**
 * The fields of a message by their local names. A 64-bit integer may be a number, and any item may be
 * `Encoded` or `Deferred`.
 */
export type Init = Readonly<Record<string, unknown>>;

/** One or more items of a field, in their final form. */
export class Encoded {
  readonly length: number;

  constructor(readonly bytes: Uint8Array) {
    this.length = bytes.length;
  }
}

/** All items of a field, which are encoded while the message is sent. */
export abstract class Deferred {
  /** The result of `Protocol.measureItems`. */
  abstract readonly length: number;
  /** The memory that sending them takes. */
  abstract readonly bufferBytes: number;
  /** The memory that is in use until then. */
  abstract readonly heldBytes: number;
  /** Resolves to bytes that are valid until the next call, or to undefined at the end. */
  abstract next(): Promise<Uint8Array | undefined>;
  /** Idempotent. */
  abstract close(): void;
}

export type Piece = Uint8Array | Deferred;

/** Encoded messages. `parts` and `length` lack the deferred pieces. */
export class Messages extends ByteParts {
  constructor(readonly pieces: readonly Piece[]) {
    super(pieces.filter((piece) => piece instanceof Uint8Array));
  }

  get isComplete(): boolean {
    return this.parts.length === this.pieces.length;
  }
}

/** Assembles one message at a time. */
class Output {
  readonly writer = new ByteWriter(4_096);
  /** Its blocks are small, because an unsent response retains its whole block. */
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
  /** Those of a successful call. */
  readonly trailers?: Fields;
  /** Enough for 1.5 MiB of values and their keys. */
  readonly maxBodyBytes: number;
  /** The length of the first message of a stream, or undefined if it is incomplete. */
  findEnd(bytes: Uint8Array): number | undefined;
  decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema>;
  /** Runs in one step, so long lists must have gone through `encodeItems` in slices. */
  encode(schema: DescMessage, messages: Init | Init[], isStream: boolean): Messages;
  /** @param buffer may be used for the result */
  encodeItems(field: DescField, items: readonly unknown[], buffer?: Uint8Array<ArrayBuffer>): Encoded;
  /** The length of that result. An estimate will do if messages do not state their length. */
  measureItems(field: DescField, items: readonly Init[]): number;
  /** The bytes at the start of encoded items that a field's first ones omit. */
  readonly separatorBytes: number;
  /** Bytes that take the place of missing items, so that a client reads on to the status. */
  pad?(sizeBytes: number): Uint8Array[];
  /** The response to a call that fails before its first message. */
  reject(error: GrpcError, isStream?: boolean): HttpResponse;
  /** The end of a stream that fails later. */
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
    const problem = error instanceof SyntaxError ? "malformed JSON" : (error as Error).message;
    throw new GrpcError("InvalidArgument", `invalid ${schema.name}: ${problem}`);
  }
}

export function tooComplex(): GrpcError {
  return new GrpcError(
    "InvalidArgument",
    `a request can have ${MAX_FIELDS} fields and ${MAX_DEPTH} levels of nesting; split it`,
  );
}
