/**
 * Message sizes and socket helpers for the floor benchmark.
 *
 * @module
 */

/** Wire sizes of a 256-byte put and its response in drafty, including envelopes. */
export const REQUEST_BYTES = 330;
export const RESPONSE_BYTES = 66;
/** Holds the batch length. */
export const BATCH_HEADER_BYTES = 8;
/** Holds the number of batches that the follower has made durable. */
export const ACKNOWLEDGEMENT_BYTES = 16;

export const HOST = "127.0.0.1";

export async function writeAll(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  for (let offset = 0; offset < bytes.length;) {
    offset += await connection.write(offset === 0 ? bytes : bytes.subarray(offset));
  }
}

/** Reads until the connection closes. `consume` returns the number of bytes it used. */
export async function readAll(
  connection: Deno.Conn,
  bufferBytes: number,
  consume: (bytes: Uint8Array<ArrayBuffer>) => number,
): Promise<void> {
  const buffer = new Uint8Array(bufferBytes);
  let filled = 0;
  for (;;) {
    const count = await connection.read(buffer.subarray(filled)).catch(() => null);
    if (count === null) return;
    filled += count;
    const used = consume(buffer.subarray(0, filled));
    buffer.copyWithin(0, used, filled);
    filled -= used;
  }
}

export function readUint32(bytes: Uint8Array, at: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(at);
}

export function writeUint32(bytes: Uint8Array, at: number, number: number): void {
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(at, number);
}
