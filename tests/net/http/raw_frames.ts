/**
 * Builds arbitrary HTTP/2 frames. Payloads are written in hex, as in the RFCs' examples.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import { encodeField } from "../../../src/net/http/hpack.ts";
import { FRAME } from "../../../src/net/http/http2_frames.ts";
import { frame } from "../../support/api/http2_frames.ts";

export const u32 = (value: number) => value.toString(16).padStart(8, "0");
export const zeros = (byteCount: number) => "00".repeat(byteCount);

export function raw(
  type: keyof typeof FRAME | number,
  flags: number,
  streamId: number,
  hex = "",
): Uint8Array {
  return frame(typeof type === "number" ? type : FRAME[type], flags, streamId, Uint8Array.fromHex(hex));
}

export function field(name: string, value: string): string {
  const output = new ByteWriter();
  encodeField(output, name, value);
  return output.view().toHex();
}

/** A SETTINGS frame that sets `id` to each value in turn. */
export function setting(id: number, ...values: number[]): Uint8Array {
  return raw("settings", 0, 0, values.map((value) => u32(id).slice(4) + u32(value)).join(""));
}

export function windowUpdate(streamId: number, increment: number): Uint8Array {
  return raw("windowUpdate", 0, streamId, u32(increment));
}
