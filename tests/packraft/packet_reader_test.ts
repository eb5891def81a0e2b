import { assert, assertEquals, assertLess, assertStrictEquals, assertThrows } from "@std/assert";
import { concat } from "@std/bytes";
import {
  ByteWriter,
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  encodePacket,
  type Entry,
  MAX_ENTRIES_PER_MESSAGE,
  MAX_FRAME_BYTES,
  MAX_KEY_BYTES,
  MAX_SNAPSHOT_CHUNK_BYTES,
  MAX_VALUE_BYTES,
  NO_METADATA,
  type Packet,
  PacketReader,
  type PacketReaderOptions,
  PackraftError,
  type PackraftErrorCode,
  PEER_MESSAGES,
} from "../../packraft/mod.ts";
import { framed } from "./framed.ts";
import { append, PEER_ENVELOPE } from "../support/packraft/peer_packets.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/packet_reader.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const PING: Packet = {
  family: "request",
  envelope: { transactionId: "t1" },
  message: { type: "PingRequest" },
};
const PING_FRAME = encodePacket(PING);

function assertRejected(
  bytes: Uint8Array,
  code: PackraftErrorCode,
  name: string,
  options?: PacketReaderOptions,
): void {
  const reader = new PacketReader(options);
  reader.push(bytes);
  const error = assertThrows(() => reader.next(), PackraftError);
  assertEquals(error.code, code);
  golden(name, error.message);
}

/** The ping frame with some bytes replaced and the checksum not updated. */
function pingWith(changes: Readonly<Record<number, number>>): Uint8Array {
  const frame = PING_FRAME.slice();
  for (const [at, byte] of Object.entries(changes)) frame[Number(at)] = byte;
  return frame;
}

function get(key: Uint8Array): Packet {
  const message = { type: "GetRequest", key, mode: "leader" } as const;
  return { family: "request", envelope: { transactionId: "" }, message };
}

function found(value: Uint8Array): Packet {
  const age = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
  const message = { type: "GetResponse", ...NO_METADATA, found: true, value, ...age } as const;
  return { family: "response", envelope: { transactionId: "" }, message };
}

function chunk(data: Uint8Array, checksum = 2 ** 32 - 1): Packet {
  const snapshot = { lastIncludedIndex: 1, lastIncludedTerm: 1, totalBytes: 2 ** 32, checksum };
  const message = { type: "InstallSnapshotRequest", term: 1, ...snapshot, offset: 0, data } as const;
  return { family: "peer", envelope: PEER_ENVELOPE, message };
}

Deno.test("every message has a unique number in its family's range", () => {
  const ranges = [
    { messages: PEER_MESSAGES, from: 0x01, upTo: 0x3f },
    { messages: CLIENT_REQUESTS, from: 0x40, upTo: 0x7f },
    { messages: CLIENT_RESPONSES, from: 0x80, upTo: 0xbf },
  ];
  const numbers = ranges.flatMap(({ messages, from, upTo }) =>
    Object.entries(messages).map(([name, { number }]) => {
      assert(number >= from && number <= upTo, `${name} is number ${number}`);
      return number;
    })
  );
  assertEquals(new Set(numbers).size, numbers.length);
});

Deno.test("other protocols are rejected, and named if recognized", () => {
  const bytesOf = (text: string) => new TextEncoder().encode(text);
  assertRejected(bytesOf("GET / HTTP/1.1\r\n"), "badMagic", "http-request");
  assertRejected(bytesOf("HTTP/1.1 400 Bad Request"), "badMagic", "http-response");
  assertRejected(Uint8Array.of(0x16, 3, 1, 0, 0xa5), "badMagic", "tls");
  assertRejected(bytesOf("SSH-2.0"), "badMagic", "ssh");
  assertRejected(bytesOf("x"), "badMagic", "one-byte");
  assertRejected(bytesOf("pkrg"), "badMagic", "wrong-magic");
});

Deno.test("an invalid header is rejected before the body arrives, with the value and the limit", () => {
  const header = (changes: Readonly<Record<number, number>>) => pingWith(changes).subarray(0, 16);
  assertRejected(header({ 4: 9 }).subarray(0, 5), "unsupportedVersion", "version-9");
  assertRejected(header({ 4: 0 }), "unsupportedVersion", "version-0");
  assertRejected(header({ 5: 0x3f }), "unknownType", "unknown-type");
  assertRejected(header({ 6: 0x80 }), "unknownFlags", "unknown-flags");
  assertRejected(header({ 11: 0 }), "badFrameLength", "empty-body");
  assertRejected(
    header({ 8: 0xff, 9: 0xff, 10: 0xff, 11: 0xff }),
    "badFrameLength",
    "huge-frame",
  );
  assertRejected(PING_FRAME, "badFrameLength", "custom-frame-limit", { maxFrameBytes: 18 });
});

Deno.test("an invalid header is detected at any chunk boundary", () => {
  const frame = pingWith({ 5: 0xff });
  for (let cut = 1; cut < 16; cut++) {
    const reader = new PacketReader();
    reader.push(frame.subarray(0, cut));
    assertEquals(reader.next(), undefined);
    reader.push(frame.subarray(cut, 16));
    assertEquals(assertThrows(() => reader.next(), PackraftError).code, "unknownType");
  }
});

Deno.test("a message of an unexpected family is rejected from its header alone", () => {
  assertRejected(PING_FRAME.subarray(0, 16), "unknownType", "wrong-family", { families: ["peer"] });
  const reader = new PacketReader({ families: ["request"] });
  reader.push(PING_FRAME);
  assertEquals(reader.next(), PING);
});

Deno.test("a body error names the field, the value and the limit", () => {
  const session = [...new Uint8Array(16), 1, 0];
  assertRejected(pingWith({ 18: 0 }), "badChecksum", "checksum");
  assertRejected(framed(0x40, Uint8Array.of(0, 1, 2)), "trailingBytes", "trailing-bytes");
  assertRejected(framed(0x40, Uint8Array.of(5, 65)), "truncated", "truncated-field");
  assertRejected(framed(0x42, Uint8Array.of(0, 0)), "limitExceeded", "empty-key");
  assertRejected(
    framed(0x42, Uint8Array.of(0, 0x97, 16)),
    "limitExceeded",
    "long-key",
  );
  assertRejected(
    framed(0x40, Uint8Array.of(65)),
    "limitExceeded",
    "long-text",
  );
  assertRejected(
    framed(0x52, Uint8Array.of(0, ...session, 9, 1, 1)),
    "limitExceeded",
    "long-list",
  );
  assertRejected(
    framed(0x52, Uint8Array.of(0, ...session, 1, 0, 0, 0)),
    "limitExceeded",
    "nested-field",
  );
  assertRejected(
    framed(0x84, Uint8Array.of(0, 0x80, 0)),
    "nonCanonicalVarint",
    "non-canonical-varint",
  );
  assertRejected(
    framed(0x84, Uint8Array.of(0, 255, 255, 255, 255, 255, 255, 255, 16)),
    "integerOutOfRange",
    "varint-overflow",
  );
  assertRejected(
    framed(0x86, Uint8Array.of(0, 1, 0, 0x80, 0x80, 4)),
    "integerOutOfRange",
    "port-overflow",
  );
  assertRejected(
    framed(0x40, Uint8Array.of(1, 0xff)),
    "invalidText",
    "invalid-utf8",
  );
  assertRejected(framed(0x85, Uint8Array.of(0, 1, 2)), "invalidValue", "invalid-bool");
  assertRejected(
    framed(0x80, Uint8Array.of(0, 1, 5, 0)),
    "invalidValue",
    "invalid-enum",
  );
});

Deno.test("values at a limit round-trip, and the encoder rejects values above it", () => {
  for (
    const packet of [
      get(new Uint8Array(1)),
      get(new Uint8Array(MAX_KEY_BYTES)),
      found(new Uint8Array(MAX_VALUE_BYTES)),
      chunk(new Uint8Array(MAX_SNAPSHOT_CHUNK_BYTES)),
    ]
  ) {
    const reader = new PacketReader();
    reader.push(encodePacket(packet));
    assertEquals(reader.next(), packet);
  }
  const entry: Entry = { index: 1, term: 1, kind: "noop", data: new Uint8Array() };
  const most = append(new Array(MAX_ENTRIES_PER_MESSAGE).fill(entry));
  const reader = new PacketReader();
  reader.push(encodePacket(most));
  assertEquals(reader.next(), most);

  const errorCode = (packet: Packet) => assertThrows(() => encodePacket(packet), PackraftError).code;
  assertEquals(errorCode(get(new Uint8Array(0))), "limitExceeded");
  assertEquals(errorCode(get(new Uint8Array(MAX_KEY_BYTES + 1))), "limitExceeded");
  assertEquals(errorCode(found(new Uint8Array(MAX_VALUE_BYTES + 1))), "limitExceeded");
  assertEquals(errorCode(chunk(new Uint8Array(MAX_SNAPSHOT_CHUNK_BYTES + 1))), "limitExceeded");
  assertEquals(errorCode(chunk(new Uint8Array(), 2 ** 32)), "integerOutOfRange");
  assertEquals(errorCode(append(new Array(MAX_ENTRIES_PER_MESSAGE + 1).fill(entry))), "limitExceeded");
  assertEquals(errorCode({ ...PING, envelope: { transactionId: "\ud800" } }), "invalidText");
  assertEquals(errorCode({ ...PING, envelope: { transactionId: "č".repeat(33) } }), "limitExceeded");
  const mismatch = { ...PING, message: { type: "PingResponse" } } as unknown as Packet;
  assertEquals(errorCode(mismatch), "unknownType");
});

Deno.test("a frame of exactly MAX_FRAME_BYTES round-trips, and the encoder rejects one more byte", () => {
  const big = new Uint8Array(MAX_FRAME_BYTES / 4);
  const entriesOf = (lastBytes: number): Entry[] =>
    [...new Array(3).fill(big), new Uint8Array(lastBytes)]
      .map((data, i) => ({ index: i + 1, term: 1, kind: "command", data }));
  const overhead = encodePacket(append(entriesOf(big.length - 1000))).length - (big.length - 1000);
  const longest = append(entriesOf(MAX_FRAME_BYTES - overhead));
  const frame = encodePacket(longest);
  assertEquals(frame.length, MAX_FRAME_BYTES);
  const reader = new PacketReader();
  reader.push(frame);
  assertEquals(reader.next(), longest);
  const error = assertThrows(
    () => encodePacket(append(entriesOf(MAX_FRAME_BYTES - overhead + 1))),
    PackraftError,
  );
  assertEquals(error.code, "limitExceeded");
  assertEquals(encodePacket(PING), PING_FRAME, "the encoder works after an error");
});

Deno.test("after an error, the reader rethrows it and buffers no more input", () => {
  const reader = new PacketReader();
  reader.push(concat([PING_FRAME, Uint8Array.of(0x47), PING_FRAME]));
  assertEquals(reader.next(), PING);
  const first = assertThrows(() => reader.next(), PackraftError);
  reader.push(PING_FRAME);
  assertEquals(reader.pendingBytes, 0);
  assertStrictEquals(assertThrows(() => reader.next(), PackraftError), first);
});

Deno.test("PacketReader.end() reports how much of an incomplete frame arrived", () => {
  const errorMessage = (length: number) => {
    const reader = new PacketReader();
    reader.push(PING_FRAME.subarray(0, length));
    assertEquals(reader.next(), undefined);
    assertEquals(reader.pendingBytes, length);
    const error = assertThrows(() => reader.end(), PackraftError);
    assertEquals(error.code, "truncated");
    return error.message;
  };
  golden("incomplete-header", errorMessage(12));
  golden("incomplete-body", errorMessage(17));
  const reader = new PacketReader();
  reader.end();
  reader.push(PING_FRAME);
  reader.next();
  reader.end();
});

slowTest("a large frame pushed byte by byte takes linear time", () => {
  const frame = encodePacket(found(new Uint8Array(MAX_VALUE_BYTES).fill(7)));
  for (const readsEach of [true, false]) {
    const start = performance.now();
    const reader = new PacketReader();
    let got: Packet | undefined;
    for (let at = 0; at < frame.length; at++) {
      reader.push(frame.subarray(at, at + 1));
      if (readsEach) got = reader.next();
    }
    got ??= reader.next();
    const tookMs = performance.now() - start;
    assert(got?.message.type === "GetResponse");
    assertEquals(got.message.value.length, MAX_VALUE_BYTES);
    assertEquals(got.message.value.at(-1), 7);
    // Quadratic work would take minutes. The bound allows for a busy host.
    assertLess(tookMs, 20_000);
  }
});

Deno.test("a reassembled packet is not overwritten by the next partial frame", () => {
  const frame = encodePacket(get(Uint8Array.of(1, 2, 3)));
  const other = encodePacket(get(Uint8Array.of(7, 8, 9)));
  const reader = new PacketReader();
  reader.push(frame.subarray(0, 10));
  assertEquals(reader.next(), undefined);
  reader.push(frame.subarray(10));
  const packet = reader.next();
  reader.push(other.subarray(0, 18));
  assertEquals(reader.next(), undefined);
  reader.push(other.subarray(18));
  assertEquals(reader.next(), get(Uint8Array.of(7, 8, 9)));
  assertEquals(packet, get(Uint8Array.of(1, 2, 3)));
});

Deno.test("with `copiesPackets`, the pushed buffer can be reused", () => {
  const frame = encodePacket(get(Uint8Array.of(1, 2, 3)));
  const reader = new PacketReader({ copiesPackets: true });
  const pushed = concat([frame, frame]);
  reader.push(pushed);
  const packets = [reader.next(), reader.next()];
  pushed.fill(0xee);
  assertEquals(packets, [get(Uint8Array.of(1, 2, 3)), get(Uint8Array.of(1, 2, 3))]);
});

Deno.test("PacketReader.close() discards an incomplete frame and leaves decoded packets intact", () => {
  const frame = encodePacket(found(new Uint8Array(300_000).fill(7)));
  const reader = new PacketReader();
  for (const part of [frame.subarray(0, 100_000), frame.subarray(100_000)]) {
    reader.push(part);
    if (part.length === 100_000) assertEquals(reader.next(), undefined);
  }
  const packet = reader.next();
  reader.push(frame.subarray(0, 200_000));
  assertEquals(reader.next(), undefined);
  reader.close();
  assertEquals(reader.pendingBytes, 0);
  assertThrows(() => reader.next(), PackraftError);
  assertEquals(packet, found(new Uint8Array(300_000).fill(7)));
});

Deno.test("PacketReader reads a chunk with a non-zero byteOffset", () => {
  const buffer = new Uint8Array(100).fill(0xee);
  buffer.set(PING_FRAME, 37);
  const reader = new PacketReader();
  reader.push(buffer.subarray(37, 37 + PING_FRAME.length));
  assertEquals(reader.next(), PING);
});

Deno.test("PacketReader reads 100,000 frames in 1,000-byte chunks", () => {
  const writer = new ByteWriter(1 << 20);
  for (let i = 0; i < 1_000; i++) writer.raw(PING_FRAME);
  const bytes = writer.finish();
  const reader = new PacketReader();
  let count = 0;
  for (let round = 0; round < 100; round++) {
    for (let at = 0; at < bytes.length; at += 1_000) {
      reader.push(bytes.subarray(at, at + 1_000));
      while (reader.next() !== undefined) count++;
    }
  }
  reader.end();
  assertEquals(count, 100_000);
});
