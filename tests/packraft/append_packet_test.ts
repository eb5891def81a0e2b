import { assert, assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import { concat } from "@std/bytes";
import fc from "../support/fast_check.ts";
import {
  appendPacket,
  ByteWriter,
  crc32,
  encodePacket,
  type Entry,
  MAX_FRAME_BYTES,
  MAX_VALUE_BYTES,
  type Packet,
  PacketReader,
  PackraftError,
} from "../../packraft/mod.ts";
import { ANY_PACKET } from "./arbitraries.ts";
import { append } from "../support/packraft/peer_packets.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/append_packet.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function entry(index: number, data = new Uint8Array(3)): Entry {
  return { index, term: 1, kind: "command", data };
}

Deno.test("appendPacket() appends the same frames as encodePacket()", async () => {
  await fc.assert(fc.property(fc.array(ANY_PACKET, { maxLength: 6 }), fc.nat(40), (packets, lead) => {
    const writer = new ByteWriter(16);
    writer.zeros(lead);
    for (const packet of packets) appendPacket(writer, packet);
    const frames = packets.map((packet) => encodePacket(packet));
    assertEquals(writer.finish(), concat([new Uint8Array(lead), ...frames]));
  }));
});

Deno.test("a failed appendPacket() leaves the writer unchanged", () => {
  const writer = new ByteWriter(16);
  const good = append([entry(1)]);
  appendPacket(writer, good);
  const invalid: readonly Packet[] = [
    append([entry(1), entry(2), entry(-1)]),
    append([entry(1, new Uint8Array(MAX_VALUE_BYTES * 3))]),
    append(new Array(5).fill(entry(1, new Uint8Array(MAX_VALUE_BYTES)))),
    { family: "request", envelope: { transactionId: "\ud800" }, message: { type: "PingRequest" } },
    {
      family: "request",
      envelope: { transactionId: "" },
      message: { type: "Nonsense" },
    } as unknown as Packet,
  ];
  for (const packet of invalid) {
    const error = assertThrows(() => appendPacket(writer, packet), PackraftError);
    const alone = assertThrows(() => encodePacket(packet), PackraftError);
    assertEquals(
      [error.code, error.message.replace(/^.*\d B or/, "")],
      [alone.code, alone.message.replace(/^.*\d B or/, "")],
    );
    assertEquals(writer.finish(), encodePacket(good));
  }
  appendPacket(writer, good);
  assertEquals(writer.length, 2 * encodePacket(good).length);
});

Deno.test("appendPacket() applies the size limit per frame, not per buffer", () => {
  const big = new Uint8Array(MAX_FRAME_BYTES / 4);
  const withLast = (bytes: number) =>
    append([...[1, 2, 3].map((i) => entry(i, big)), entry(4, new Uint8Array(bytes))]);
  const overhead = encodePacket(withLast(1_000_000)).length - 1_000_000;
  for (const initialBytes of [1, 3 * MAX_FRAME_BYTES]) {
    const writer = new ByteWriter(initialBytes);
    writer.u8(1);
    appendPacket(writer, withLast(MAX_FRAME_BYTES - overhead));
    appendPacket(writer, withLast(MAX_FRAME_BYTES - overhead));
    assertEquals(writer.length, 1 + 2 * MAX_FRAME_BYTES);
    const error = assertThrows(
      () => appendPacket(writer, withLast(MAX_FRAME_BYTES - overhead + 1)),
      PackraftError,
    );
    golden("entry-too-large", error.message);
    assertEquals(writer.length, 1 + 2 * MAX_FRAME_BYTES);
    writer.zeros(1);
  }
});

Deno.test("appendPacket() respects a lower limit on the writer", () => {
  const frame = encodePacket(append([entry(1)]));
  const writer = new ByteWriter(1, frame.length * 2 - 1);
  appendPacket(writer, append([entry(1)]));
  golden("writer-full", assertThrows(() => appendPacket(writer, append([entry(1)])), PackraftError).message);
  assertEquals(writer.finish(), frame);
});

Deno.test("a mutable entry array is re-encoded on every call", () => {
  const entries = [entry(1)];
  const before = encodePacket(append(entries));
  entries.push(entry(2));
  const reader = new PacketReader();
  reader.push(encodePacket(append(entries)));
  assertEquals(reader.next(), append([entry(1), entry(2)]));
  assertEquals(encodePacket(append([entry(1)])), before);
});

Deno.test("ByteWriter does not reuse a taken buffer until it is recycled", () => {
  const writer = new ByteWriter(8);
  writer.u32(1);
  const first = writer.take();
  assertEquals(writer.length, 0);
  writer.u32(2);
  writer.u32(3);
  writer.u32(4);
  const second = writer.take();
  assertEquals([first.toHex(), second.toHex()], ["00000001", "000000020000000300000004"]);
  assert(first.buffer !== second.buffer);
  writer.recycle(second);
  writer.recycle(first); // smaller than the current buffer
  writer.u32(5);
  const third = writer.take();
  assertStrictEquals(third.buffer, second.buffer);
  assertEquals([first.toHex(), third.toHex()], ["00000001", "00000005"]);
});

Deno.test("ByteWriter.recycle() rejects a buffer in use and discards an oversized one", () => {
  const writer = new ByteWriter(8);
  writer.u8(1);
  const taken = writer.take();
  writer.recycle(taken);
  writer.u8(2);
  golden("recycled-twice", assertThrows(() => writer.recycle(taken), Error).message);
  writer.zeros(3_000_000);
  const large = writer.take();
  writer.recycle(large);
  writer.u8(3);
  assert(writer.take().buffer !== large.buffer);
});

Deno.test("ByteWriter preserves its contents as it grows, with or without recycled buffers", async () => {
  const part = fc.uint8Array({ maxLength: 120 });
  await fc.assert(
    fc.property(fc.array(fc.array(part), { maxLength: 8 }), fc.nat(64), (rounds, initialBytes) => {
      const writer = new ByteWriter(initialBytes);
      for (const parts of rounds) {
        for (const bytes of parts) writer.raw(bytes);
        const taken = writer.take();
        assertEquals(taken.slice(), concat(parts));
        if (taken.length % 3 > 0) writer.recycle(taken);
      }
    }),
  );
});

Deno.test("ByteWriter.zeros() overwrites truncated bytes, and crc32() matches the contents", () => {
  const writer = new ByteWriter(200);
  writer.raw(new Uint8Array(150).fill(9));
  writer.truncate(200);
  assertEquals(writer.length, 150);
  writer.truncate(2);
  writer.zeros(3);
  writer.zeros(100);
  const bytes = writer.finish();
  assertEquals(bytes, concat([Uint8Array.of(9, 9), new Uint8Array(103)]));
  for (const [start, end] of [[0, 2], [1, 9], [0, 105], [3, 3]] as const) {
    assertEquals(writer.crc32(start, end, 77), crc32(bytes.subarray(start, end), 77));
  }
});
