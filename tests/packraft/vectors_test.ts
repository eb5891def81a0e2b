import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  CLIENT_REQUESTS,
  CLIENT_RESPONSES,
  encodePacket,
  type Packet,
  PacketReader,
  PackraftError,
  PEER_MESSAGES,
  type Shape,
} from "../../packraft/mod.ts";
import { decodeCommand, encodeCommand } from "../../src/kv/mod.ts";
import { PageCheck } from "../../src/storage/snapshot/page_check.ts";
import {
  COMMAND_VECTORS,
  INVALID_VECTORS,
  STALE_VECTOR,
  VALID_VECTORS,
} from "../support/packraft/vectors.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/vectors.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const ERROR_CODES = [
  "badMagic",
  "unsupportedVersion",
  "unknownFlags",
  "unknownType",
  "badFrameLength",
  "badChecksum",
  "truncated",
  "trailingBytes",
  "nonCanonicalVarint",
  "integerOutOfRange",
  "limitExceeded",
  "invalidText",
  "invalidValue",
];

/** Reads all chunks, then signals the end of the stream. */
function readAll(chunks: Iterable<Uint8Array>): Packet[] {
  const reader = new PacketReader();
  const packets: Packet[] = [];
  for (const chunk of chunks) {
    reader.push(chunk);
    for (let packet = reader.next(); packet !== undefined; packet = reader.next()) packets.push(packet);
  }
  reader.end();
  return packets;
}

function* splitIntoChunks(bytes: Uint8Array, chunkBytes: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
}

Deno.test("the vectors cover every message and error code", () => {
  const types = new Set(VALID_VECTORS.map(({ packet }) => packet.message.type));
  const defined = [PEER_MESSAGES, CLIENT_REQUESTS, CLIENT_RESPONSES].flatMap((family) => Object.keys(family));
  assertEquals([...types].sort(), defined.sort());
  assertEquals([...new Set(INVALID_VECTORS.map(({ error }) => error))].sort(), [...ERROR_CODES].sort());
});

/** Yields each enumeration in a shape with its field path, such as `.followers.role`. */
function* enumerationsOf(shape: Shape, path = ""): Generator<[path: string, names: readonly string[]]> {
  if (shape.kind === "oneOf") yield [path, shape.names];
  if (shape.kind === "list") yield* enumerationsOf(shape.item, path);
  if (shape.kind !== "record") return;
  for (const [name, field] of Object.entries(shape.fields)) yield* enumerationsOf(field, `${path}.${name}`);
}

/** Returns the values at a field path; several if the path crosses a list. */
function valuesAt(value: unknown, path: string): unknown[] {
  if (Array.isArray(value)) return value.flatMap((item) => valuesAt(item, path));
  const [, name, rest = ""] = /^\.(\w+)(.*)$/.exec(path) ?? [];
  if (name === undefined) return [value];
  const field = typeof value === "object" && value !== null ? Reflect.get(value, name) : undefined;
  return valuesAt(field, rest);
}

Deno.test("the vectors cover every tag of every enumeration", () => {
  const schemas = { ...PEER_MESSAGES, ...CLIENT_REQUESTS, ...CLIENT_RESPONSES };
  // Keyed by identity: a shared enumeration counts once, and two with the same tags count separately.
  const written = new Map<readonly string[], { readonly paths: string[]; readonly tags: Set<unknown> }>();
  for (const [type, { schema }] of Object.entries(schemas)) {
    const messages = VALID_VECTORS.map(({ packet }) => packet.message).filter((message) =>
      message.type === type
    );
    for (const [path, names] of enumerationsOf(schema.shape)) {
      const { paths, tags } = written.get(names) ?? { paths: [], tags: new Set() };
      paths.push(`${type}${path}`);
      for (const tag of valuesAt(messages, path)) tags.add(tag);
      written.set(names, { paths, tags });
    }
  }
  for (const [names, { paths, tags }] of written) {
    assertEquals([...tags].sort(), [...names].sort(), `${paths}`);
  }
  assert(written.size >= 12, `only ${written.size} enumerations were found`);
});

Deno.test("the complete snapshot in the vectors passes the page check", () => {
  const whole = VALID_VECTORS.find(({ name }) => name.includes("a complete snapshot in one chunk"));
  assert(whole?.packet.message.type === "InstallSnapshotRequest");
  const { data, totalBytes, checksum } = whole.packet.message;
  const check = new PageCheck();
  check.push(data);
  assertEquals(
    { isComplete: check.isComplete, totalBytes: check.totalBytes, checksum: check.checksum },
    { isComplete: true, totalBytes, checksum },
  );
});

for (const { name, packet, frame } of VALID_VECTORS) {
  Deno.test(`encodePacket() and PacketReader agree with the vector: ${name}`, () => {
    assertEquals(encodePacket(packet).toHex(), frame.toHex(), STALE_VECTOR);
    assertEquals(readAll([frame]), [packet]);
  });
}

slowTest("PacketReader reads every vector in any chunking", () => {
  for (const { name, packet, frame } of VALID_VECTORS) {
    for (let chunkBytes = 1; chunkBytes < frame.length; chunkBytes++) {
      assertEquals(
        readAll(splitIntoChunks(frame, chunkBytes)),
        [packet],
        `${name}: chunks of ${chunkBytes} B`,
      );
    }
    const twice = new Uint8Array(2 * frame.length);
    twice.set(frame);
    twice.set(frame, frame.length);
    assertEquals(readAll([twice]), [packet, packet], name);
    for (let cut = 1; cut < twice.length; cut++) {
      assertEquals(
        readAll([twice.subarray(0, cut), twice.subarray(cut)]),
        [packet, packet],
        `${name}: cut at ${cut}`,
      );
    }
  }
});

for (const { name, bytes, error } of INVALID_VECTORS) {
  Deno.test(`PacketReader rejects the vector as ${error}, whole and byte by byte: ${name}`, () => {
    assertEquals(assertThrows(() => readAll([bytes]), PackraftError).code, error);
    assertEquals(assertThrows(() => readAll(splitIntoChunks(bytes, 1)), PackraftError).code, error);
  });
}

for (const { name, command, bytes } of COMMAND_VECTORS) {
  Deno.test(`encodeCommand() and decodeCommand() agree with the vector: ${name}`, () => {
    const decoded = decodeCommand(bytes);
    assertEquals<unknown>(decoded, command, STALE_VECTOR);
    assertEquals(encodeCommand(decoded).toHex(), bytes.toHex());
    const longer = new Uint8Array(bytes.length + 1);
    longer.set(bytes);
    assertEquals(assertThrows(() => decodeCommand(longer), PackraftError).code, "trailingBytes");
    for (let length = 0; length < bytes.length; length++) {
      const shorter = bytes.subarray(0, length);
      assertEquals(assertThrows(() => decodeCommand(shorter), PackraftError).code, "truncated");
    }
  });
}

Deno.test("decodeCommand() rejects and names an unknown command kind", () => {
  const deletes = COMMAND_VECTORS.find(({ name }) => name === "delete");
  const bytes = deletes?.bytes.slice() ?? new Uint8Array();
  const kindAt = bytes.length - 4; // before the key length and the two-byte key
  assertEquals(bytes[kindAt], 1);
  bytes[kindAt] = 2;
  const error = assertThrows(() => decodeCommand(bytes), PackraftError);
  assertEquals(error.code, "invalidValue");
  golden("unknown-kind", error.message);
});
