/**
 * The messages that are read and written by hand, beside the library.
 *
 * @module
 */
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { type StoredPair, versionstampOf } from "../../../packraft/mod.ts";
import {
  AtomicWriteOutputSchema,
  AtomicWriteSchema,
  AtomicWriteStatus,
  SnapshotReadOutputSchema,
  SnapshotReadSchema,
  SnapshotReadStatus,
  ValueEncoding,
  WatchOutputSchema,
} from "../../../src/http/kv_connect/datapath_pb.ts";
import {
  doneOutputOf,
  readMessageOf,
  readOutputOf,
  watchFrameOf,
  writeMessageOf,
} from "../../../src/http/kv_connect/hot_messages.ts";

const bytes = fc.uint8Array({ maxLength: 200 });
const encoding = fc.constantFrom(...[0, 1, 2, 3] as ValueEncoding[]);

const reads = fc.record({
  ranges: fc.array(fc.record({ start: bytes, end: bytes, limit: fc.nat(), reverse: fc.boolean() }), {
    maxLength: 4,
  }),
});

const writes = fc.record({
  checks: fc.array(fc.record({ key: bytes, versionstamp: bytes }), { maxLength: 3 }),
  mutations: fc.array(
    fc.record({
      key: bytes,
      value: fc.option(fc.record({ data: bytes, encoding }), { nil: undefined }),
      mutationType: fc.nat(9),
      expireAtMs: fc.bigInt(0n, 2n ** 53n - 1n),
      sumMin: bytes,
      sumMax: bytes,
      sumClamp: fc.boolean(),
    }),
    { maxLength: 3 },
  ),
});

/** Bytes that are put into a message somewhere, in place of others: most of what comes out is no message any more. */
const damage = fc.record({ at: fc.nat(400), remove: fc.nat(3), add: fc.uint8Array({ maxLength: 3 }) });

/** What is read by hand is what the library reads, of whole messages and of damaged ones. */
function checkReading<Schema extends DescMessage>(
  schema: Schema,
  messages: fc.Arbitrary<MessageInitShape<Schema>>,
  read: (body: Uint8Array) => object | undefined,
): void {
  fc.assert(fc.property(messages, fc.option(damage), (message, harm) => {
    const whole = toBinary(schema, create(schema, message));
    const body = harm === null ? whole : damaged(whole, harm);
    const found = read(body);
    if (found !== undefined || harm === null) {
      assertEquals(plain(found), plain(fromBinary(schema, body, { readUnknownFields: false })));
    }
  }));
}

function damaged(
  bytes: Uint8Array,
  { at, remove, add }: { readonly at: number; readonly remove: number; readonly add: Uint8Array },
): Uint8Array {
  const place = at % (bytes.length + 1);
  return Uint8Array.of(...bytes.subarray(0, place), ...add, ...bytes.subarray(place + remove));
}

/** Without the names of types, and without fields that are not there. */
function plain(message: unknown): unknown {
  return JSON.parse(JSON.stringify(message, (key, value) => {
    if (key === "$typeName") return undefined;
    if (typeof value === "bigint") return `${value}`;
    return value instanceof Uint8Array ? value.toHex() : value;
  }));
}

Deno.test("reads are read as the library reads them", () => {
  checkReading(SnapshotReadSchema, reads, readMessageOf);
});

Deno.test("writes are read as the library reads them", () => {
  checkReading(AtomicWriteSchema, writes, writeMessageOf);
});

const storedPair = fc.record({
  key: fc.uint8Array({ minLength: 1, maxLength: 300 }),
  value: fc.oneof(bytes, fc.constant(new Uint8Array(17_000).fill(7))),
  encoding: fc.constantFrom("bytes" as const, "v8" as const, "u64" as const),
  version: fc.maxSafeNat(),
  expiresAtMs: fc.constant(0),
  ttlMs: fc.constant(0),
  lease: fc.constant(0),
});
const ENCODINGS = { bytes: ValueEncoding.VE_BYTES, v8: ValueEncoding.VE_V8, u64: ValueEncoding.VE_LE64 };

function entryOf({ key, value, encoding, version }: StoredPair) {
  return {
    key,
    value,
    encoding: ENCODINGS[encoding],
    versionstamp: Uint8Array.fromHex(versionstampOf(version)),
  };
}

Deno.test("what a read finds is written as the library writes it", () => {
  const pairs = fc.array(storedPair, { maxLength: 4 });
  fc.assert(fc.property(fc.array(fc.record({ pairs }), { maxLength: 4 }), (ranges) => {
    const output = create(SnapshotReadOutputSchema, {
      ranges: ranges.map(({ pairs }) => ({ values: pairs.map(entryOf) })),
      readIsStronglyConsistent: true,
      status: SnapshotReadStatus.SR_SUCCESS,
    });
    assertEquals(readOutputOf(ranges).toHex(), toBinary(SnapshotReadOutputSchema, output).toHex());
  }));
});

Deno.test("the frame of a watch is its length, and what the library writes", () => {
  fc.assert(fc.property(fc.array(fc.option(storedPair, { nil: undefined }), { maxLength: 10 }), (pairs) => {
    const output = create(WatchOutputSchema, {
      status: SnapshotReadStatus.SR_SUCCESS,
      keys: pairs.map((pair) => ({ changed: true, ...(pair && { entryIfChanged: entryOf(pair) }) })),
    });
    const frame = watchFrameOf(pairs);
    assertEquals(frame.subarray(4).toHex(), toBinary(WatchOutputSchema, output).toHex());
    assertEquals(new DataView(frame.buffer, frame.byteOffset).getUint32(0, true), frame.length - 4);
  }));
});

Deno.test("the answer to a write that was done is as the library writes it", () => {
  fc.assert(fc.property(fc.maxSafeNat(), (version) => {
    const versionstamp = Uint8Array.fromHex(versionstampOf(version));
    const output = create(AtomicWriteOutputSchema, { status: AtomicWriteStatus.AW_SUCCESS, versionstamp });
    assertEquals(doneOutputOf(version).toHex(), toBinary(AtomicWriteOutputSchema, output).toHex());
  }));
});
