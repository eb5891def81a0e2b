/** Requests that exceed the reader's frame limit but not the protocol's. */
import { assertEquals, assertLessOrEqual, assertThrows } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePacket, MAX_FRAME_BYTES, PacketReader, PackraftError } from "../../packraft/mod.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/skipped_frame.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function frameOf(transactionId: string, keyBytes: number): Uint8Array<ArrayBuffer> {
  const message = { type: "GetRequest", key: new Uint8Array(keyBytes), mode: "leader" } as const;
  return encodePacket({ family: "request", envelope: { transactionId }, message });
}

/** Pushes the bytes in chunks and lists the requests that were read or skipped. */
function read(bytes: Uint8Array, maxFrameBytes: number, chunkBytes = bytes.length): string[] {
  const seen: string[] = [];
  const reader = new PacketReader({
    maxFrameBytes,
    onTooLong: (transactionId, frameBytes) => seen.push(`${transactionId} has ${frameBytes} B`),
  });
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    reader.push(bytes.subarray(at, at + chunkBytes));
    for (let packet = reader.next(); packet?.family === "request"; packet = reader.next()) {
      seen.push(packet.envelope.transactionId);
    }
    assertLessOrEqual(reader.pendingBytes, maxFrameBytes);
  }
  reader.end();
  return seen;
}

Deno.test("an oversized frame is reported and skipped, regardless of chunking", () => {
  const longestId = "x".repeat(64);
  const [fitting, barely, long] = [frameOf("a", 1), frameOf("b", 2), frameOf(longestId, 200)];
  const bytes = concat([fitting, barely, long, fitting]);
  for (let chunkBytes = 1; chunkBytes <= bytes.length; chunkBytes++) {
    assertEquals(
      read(bytes, fitting.length, chunkBytes),
      ["a", `b has ${barely.length} B`, `${longestId} has ${long.length} B`, "a"],
    );
  }
});

Deno.test("an oversized frame is an error if it is corrupt, truncated or above the protocol limit", () => {
  const codeOf = (bytes: Uint8Array) => assertThrows(() => read(bytes, 100), PackraftError).code;
  const frame = frameOf("1", 200);
  assertEquals(codeOf(frame.with(17, "2".charCodeAt(0))), "badChecksum");
  assertEquals(codeOf(frame.subarray(0, -1)), "truncated");
  new DataView(frame.buffer).setUint32(8, MAX_FRAME_BYTES);
  assertEquals(codeOf(frame), "badFrameLength");
});

Deno.test("the error for a truncated oversized frame reports how much arrived", () => {
  const frame = frameOf("1", 200);
  golden("truncated", assertThrows(() => read(frame.subarray(0, 150), 100), PackraftError).message);
});
