/**
 * Converts values between the KV Connect wire format and the store's format.
 *
 * @module
 */
import type { Encoding } from "../../../packraft/mod.ts";
import { badRequest } from "../../net/http/mod.ts";
import { ValueEncoding } from "./datapath_pb.ts";

const U64_BYTES = 8;
/** First byte of a V8-serialized value. The format version follows. */
const V8_VERSION_TAG = 0xff;

export const WIRE_ENCODINGS: Readonly<Record<Encoding, ValueEncoding>> = {
  bytes: ValueEncoding.VE_BYTES,
  v8: ValueEncoding.VE_V8,
  u64: ValueEncoding.VE_LE64,
};

/** Converts a KV Connect value and its encoding to the store's format. May modify `data` in place. */
export function toStoredValue(
  { data, encoding }: { readonly data: Uint8Array; readonly encoding: ValueEncoding },
): { value: Uint8Array; encoding: Encoding } {
  switch (encoding) {
    case ValueEncoding.VE_V8:
      return { value: downgradeV8Header(data), encoding: "v8" };
    case ValueEncoding.VE_LE64:
      if (data.length !== U64_BYTES) {
        throw badRequest(`a VE_LE64 value must be ${U64_BYTES} bytes, got ${data.length}`);
      }
      return { value: data, encoding: "u64" };
    case ValueEncoding.VE_BYTES:
      return { value: data, encoding: "bytes" };
    default:
      throw badRequest(`unknown value encoding ${encoding}; expected 1 to 3`);
  }
}

/**
 * Changes the header of a V8-serialized value from format version 16 to 15, in place. Deno writes version 16,
 * which Node 26 rejects. Below 4 GiB the two versions differ only in the header, and both runtimes read 15.
 */
function downgradeV8Header(data: Uint8Array): Uint8Array {
  if (data[0] === V8_VERSION_TAG && data[1] === 16) data[1] = 15;
  return data;
}
