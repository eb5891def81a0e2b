/**
 * Builds frames that the encoder would never produce.
 *
 * @module
 */
import { ByteWriter, crc32 } from "../../packraft/mod.ts";

/** Wraps an arbitrary body in a valid header and checksum. */
export function framed(type: number, body: Uint8Array): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  writer.raw(new TextEncoder().encode("pkrf"));
  writer.u8(1);
  writer.u8(type);
  writer.u16(0);
  writer.u32(body.length);
  writer.u32(crc32(body, crc32(writer.view(4))));
  writer.raw(body);
  return writer.finish();
}
