/**
 * What differs between gRPC and the JSON gateway.
 *
 * @module
 */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { runSliced } from "../limits/slicing.ts";
import type { Sliced } from "../../encodings/mod.ts";
import type { ConnectionHandle, Fields, HttpResponse } from "../message.ts";
import { GrpcError } from "./errors.ts";
import { type Bytes, type Init, isLarge } from "./slices.ts";

/** Bounds the time that a request takes to decode. */
export const MAX_FIELDS = 16_384;
/** Enough for etcd's 128 levels of transactions. */
export const MAX_DEPTH = 400;

export interface Protocol {
  readonly headers: Fields;
  /** Those of a successful call. */
  readonly trailers?: Fields;
  /** Enough for 1.5 MiB of values and their keys. */
  readonly maxBodyBytes: number;
  /** The length of the first message of a stream, or undefined if it is incomplete. */
  findEnd(bytes: Uint8Array): number | undefined;
  decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema>;
  encode(schema: DescMessage, message: Init, isStream: boolean): Bytes;
  encodeInSlices(schema: DescMessage, message: Init, isStream: boolean): Sliced<Bytes>;
  /** The response to a call that fails before its first message. */
  reject(error: GrpcError): HttpResponse;
  /** The end of a stream that fails later. */
  interrupt(error: GrpcError): { readonly chunk?: Bytes; readonly trailers?: Fields };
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
    // A syntax error quotes the text around it, which may be a password.
    const problem = error instanceof SyntaxError ? "malformed JSON" : (error as Error).message;
    throw new GrpcError("InvalidArgument", `invalid ${schema.name}: ${problem}`);
  }
}

export function encodeResponse(
  protocol: Protocol,
  connection: ConnectionHandle,
  schema: DescMessage,
  message: Init,
  isStream = false,
): Bytes | Promise<Bytes> {
  return isLarge(message)
    ? runSliced(connection, protocol.encodeInSlices(schema, message, isStream))
    : protocol.encode(schema, message, isStream);
}

export function tooComplex(): GrpcError {
  return new GrpcError(
    "InvalidArgument",
    `a request can have ${MAX_FIELDS} fields and ${MAX_DEPTH} levels of nesting; split it`,
  );
}
