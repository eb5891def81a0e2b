import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { assertEquals, assertInstanceOf, assertThrows } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { MAX_CHECKS, MAX_MUTATIONS, MAX_RANGES } from "../../../packraft/mod.ts";
import { HttpError } from "../../../src/net/http/http_error.ts";
import {
  AtomicWriteSchema,
  SnapshotReadSchema,
  type ValueEncoding,
} from "../../../src/api/kv_connect/datapath_pb.ts";
import { decodeRead, decodeWrite } from "../../../src/api/kv_connect/messages.ts";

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

/** Random splices, most of which make a message invalid. */
const corruptions = fc.record({ at: fc.nat(400), remove: fc.nat(3), add: fc.uint8Array({ maxLength: 3 }) });

async function checkDecoder<Schema extends DescMessage>(
  schema: Schema,
  messages: fc.Arbitrary<MessageInitShape<Schema>>,
  read: (body: Uint8Array) => object,
): Promise<void> {
  await fc.assert(fc.property(messages, corruptions, (message, corruption) => {
    const encoded = toBinary(schema, create(schema, message));
    assertEquals(normalize(read(encoded)), normalize(fromBinary(schema, encoded)));
    try {
      read(corrupt(encoded, corruption));
    } catch (error) {
      assertInstanceOf(error, HttpError);
    }
  }));
}

function corrupt(
  bytes: Uint8Array,
  { at, remove, add }: { readonly at: number; readonly remove: number; readonly add: Uint8Array },
): Uint8Array {
  const offset = at % (bytes.length + 1);
  return Uint8Array.of(...bytes.subarray(0, offset), ...add, ...bytes.subarray(offset + remove));
}

/** Drops type names and absent fields. */
function normalize(message: unknown): unknown {
  return JSON.parse(JSON.stringify(message, (key, value) => {
    if (key === "$typeName") return undefined;
    if (typeof value === "bigint") return `${value}`;
    return value instanceof Uint8Array ? value.toHex() : value;
  }));
}

Deno.test("read requests round-trip, and corrupt ones decode or are rejected", async () => {
  await checkDecoder(SnapshotReadSchema, reads, decodeRead);
});

Deno.test("write requests round-trip, and corrupt ones decode or are rejected", async () => {
  await checkDecoder(AtomicWriteSchema, writes, decodeWrite);
});

Deno.test("decoding a huge list stops one element past its limit", () => {
  const repeat = (hex: string) => Uint8Array.fromHex(hex.repeat(500_000));
  assertEquals(decodeRead(repeat("0a00")).ranges.length, MAX_RANGES + 1);
  assertEquals(decodeWrite(repeat("0a00")).checks.length, MAX_CHECKS + 1);
  assertEquals(decodeWrite(repeat("1200")).mutations.length, MAX_MUTATIONS + 1);
  assertEquals(decodeWrite(repeat("1a00")).enqueues.length, MAX_MUTATIONS + 1);
});

Deno.test("deeply nested groups and lengths beyond the body are rejected", () => {
  for (const hex of ["7b".repeat(500_000), "12ffffffff07", "12060affffffff07"]) {
    assertThrows(() => decodeWrite(Uint8Array.fromHex(hex)), HttpError);
  }
});
