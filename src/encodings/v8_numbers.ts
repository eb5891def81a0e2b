/**
 * Encodes and decodes single V8-serialized numbers, which is all that atomic sums need of the format.
 *
 * @module
 */
import { V8Input } from "./v8_input.ts";
import { V8Output } from "./v8_output.ts";
import { TAG } from "./v8_tags.ts";

/** Returns undefined unless the bytes encode a number or bigint. */
export function decodeV8Number(bytes: Uint8Array): number | bigint | undefined {
  try {
    const input = new V8Input(bytes);
    return input.number(input.tag());
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return undefined;
  }
}

export function encodeV8Number(value: number | bigint): Uint8Array<ArrayBuffer> {
  const output = new V8Output();
  if (typeof value === "number") output.number(value);
  else {
    output.tag(TAG.bigint);
    output.bigint(value);
  }
  return output.finish();
}
