import { create, type DescField, type DescMessage, ScalarType, toBinary, toJson } from "@bufbuild/protobuf";
import { concat } from "@std/bytes";
import fc from "../../support/fast_check.ts";
import { assertEquals, assertThrows } from "@std/assert";
import { GrpcError } from "../../../src/api/etcd/errors.ts";
import * as pb from "../../../src/api/etcd/etcd_pb.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { JSON_GATEWAY } from "../../../src/api/etcd/json.ts";
import { decodeRequest, type Init, type Protocol, tooComplex } from "../../../src/api/etcd/protocol.ts";
import { parseHead } from "../../../src/net/http/fields.ts";

const encode = (text: string) => new TextEncoder().encode(text);
const frame = (hex: string) => Uint8Array.fromHex((hex.length / 2).toString(16).padStart(10, "0") + hex);
const reject = (protocol: Protocol, bytes: Uint8Array) =>
  assertThrows(() => decodeRequest(protocol, pb.TxnRequestSchema, bytes), GrpcError);

Deno.test("requests with too many fields or levels are rejected before they are decoded", () => {
  let deep = {};
  for (let i = 0; i < 300; i++) deep = { success: [{ requestTxn: deep }] };
  const errors = [
    reject(GRPC, frame("1200".repeat(1e6))),
    reject(GRPC, frame("7800".repeat(1e6))),
    reject(GRPC, concat([...GRPC.encode(pb.TxnRequestSchema, deep, false).parts])),
    reject(JSON_GATEWAY, encode(`{"x":"\\"","success":[${"{},".repeat(1e6)}{}]}`)),
    reject(JSON_GATEWAY, encode("[".repeat(1e6))),
  ];
  for (const { message } of errors) assertEquals(message, tooComplex().message);
});

Deno.test("malformed requests are invalid arguments", () => {
  const errors = [
    reject(GRPC, frame("1000".repeat(1_000))), // a varint that the library would read as a message
    reject(GRPC, frame("7b".repeat(1e6))), // nested groups
    reject(GRPC, frame("1200").subarray(0, 6)),
    reject(JSON_GATEWAY, encode('{"compare":[{"key":"colour"}]}')), // not encoded as base64
    ...["{", '{"compare":[{"target":"mod"}]}', `{"compare":[{"lease":"${"9".repeat(1e6)}"}]}`]
      .map((text) => reject(JSON_GATEWAY, encode(text))),
  ];
  for (const { status } of errors) assertEquals(status, "InvalidArgument");
});

Deno.test("a 64-bit id in a JSON number is not rounded", () => {
  assertEquals(
    JSON_GATEWAY.decode(pb.LeaseIdSchema, encode('{"ID":9223372036854775807}')).ID,
    2n ** 63n - 1n,
  );
});

function generateMessage(schema: DescMessage, depth = 0): fc.Arbitrary<Init> {
  const generateItem = (field: DescField): fc.Arbitrary<unknown> => {
    if (field.message) return depth < 4 ? generateMessage(field.message, depth + 1) : fc.constant({});
    if (field.enum) return fc.nat(field.enum.values.length - 1);
    if (field.scalar === ScalarType.BOOL) return fc.boolean();
    if (field.scalar === ScalarType.STRING) return fc.string({ unit: "grapheme" });
    if (field.scalar === ScalarType.BYTES) {
      return fc.constantFrom(0, 1, 127, 128, 17_000).map((length) => new Uint8Array(length).fill(length));
    }
    const wrap = field.scalar === ScalarType.INT64 ? BigInt.asIntN : BigInt.asUintN;
    return fc.tuple(fc.bigInt(0n, 64n), fc.bigInt(-2n, 1n)).map(([bits, offset]) =>
      wrap(64, 2n ** bits + offset)
    );
  };
  const fields = schema.fields.map((
    field,
  ) => [
    field.localName,
    field.fieldKind === "list" ? fc.array(generateItem(field), { maxLength: 3 }) : generateItem(field),
  ]);
  return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
}

/** Encodes the items of the innermost lists in advance, two at a time. */
function encodeLists(protocol: Protocol, schema: DescMessage, message: Init): Init {
  return Object.fromEntries(schema.fields.map((field) => {
    const value = message[field.localName];
    const descend = (child: unknown) =>
      child && field.message ? encodeLists(protocol, field.message, child as Init) : child;
    if (!Array.isArray(value)) return [field.localName, descend(value)];
    const groups = [value.slice(0, 2), value.slice(2)].filter(({ length }) => length > 0);
    return [
      field.localName,
      field.name === "responses"
        ? value.map(descend)
        : groups.map((items) => protocol.encodeItems(field, items)),
    ];
  }));
}

Deno.test("every response is encoded as the protobuf library does it, also from encoded items", async () => {
  for (const schema of pb.file_etcd_etcd.messages.filter(({ name }) => name.endsWith("Response"))) {
    await fc.assert(
      fc.property(generateMessage(schema), fc.boolean(), (message, inAdvance) => {
        const encodeWith = (protocol: Protocol) =>
          concat([
            ...protocol.encode(schema, inAdvance ? encodeLists(protocol, schema, message) : message, true)
              .parts,
          ]);
        const expected = create(schema, message);
        assertEquals(encodeWith(GRPC).toHex(), frame(toBinary(schema, expected).toHex()).toHex());
        assertEquals(JSON.parse(new TextDecoder().decode(encodeWith(JSON_GATEWAY))), {
          result: toJson(schema, expected, { useProtoFieldName: true }),
        });
      }),
      { numRuns: 30 },
    );
  }
});

Deno.test("the endpoints of etcd's Go clients are accepted as an authority", () => {
  for (
    const authority of [
      "http://[::1]:9101",
      "#initially=[[::1]:9101]",
      "#initially=[https://[::1]:9101;https://b:9101]",
    ]
  ) {
    assertEquals(parseHead("POST", "/", authority, new Map())?.authority, "[::1]:9101");
  }
});

Deno.test("a JSON request with a repeated field is refused, because its first value may be a comparison", () => {
  const body = encode('{"compare":[{"key":"YQ==","target":"VERSION","version":"9"}],"compare":[]}');
  assertThrows(
    () => decodeRequest(JSON_GATEWAY, pb.TxnRequestSchema, body),
    GrpcError,
    '"compare" is repeated',
  );
});
