/**
 * Converts values between the form of clients and that of the store.
 *
 * @module
 */
import type { Encoding } from "../../../packraft/mod.ts";
import { ValueEncoding } from "./datapath_pb.ts";
import { badRequest } from "./rejections.ts";

const U64_BYTES = 8;
/** The first byte of a value that V8 has serialised. The version of the format follows. */
const V8_MARK = 0xff;

/** What clients call each encoding. */
export const WIRE_ENCODINGS: Readonly<Record<Encoding, ValueEncoding>> = {
  bytes: ValueEncoding.VE_BYTES,
  v8: ValueEncoding.VE_V8,
  u64: ValueEncoding.VE_LE64,
};

/** A value in the form of the store. This may change the bytes of `data`. */
export function storedValueOf(
  { data, encoding }: { readonly data: Uint8Array; readonly encoding: ValueEncoding },
): { value: Uint8Array; encoding: Encoding } {
  switch (encoding) {
    case ValueEncoding.VE_V8:
      return { value: readableByAll(data), encoding: "v8" };
    case ValueEncoding.VE_LE64:
      if (data.length !== U64_BYTES) {
        throw badRequest(`a value of encoding VE_LE64 has ${data.length} bytes; give ${U64_BYTES}`);
      }
      return { value: data, encoding: "u64" };
    case ValueEncoding.VE_BYTES:
      return { value: data, encoding: "bytes" };
    default:
      throw badRequest(`a value has encoding ${encoding}, which is not known here; known are 1 to 3`);
  }
}

/**
 * Deno marks its values as version 16 of V8's format, which Node 20 refuses to read. Below 4 GiB the only difference
 * from version 15 is that mark, and both can read 15. So the store keeps 15.
 */
function readableByAll(data: Uint8Array): Uint8Array {
  if (data[0] === V8_MARK && data[1] === 16) data[1] = 15;
  return data;
}
