import { fromBinary } from "@bufbuild/protobuf";
import { assertEquals, assertGreater, assertThrows } from "@std/assert";
import { GrpcError } from "../../../src/http/etcd/errors.ts";
import * as pb from "../../../src/http/etcd/etcd_pb.ts";
import { GRPC } from "../../../src/http/etcd/grpc.ts";
import { JSON_GATEWAY } from "../../../src/http/etcd/json.ts";
import { decodeRequest, encodeResponse, type Protocol, tooComplex } from "../../../src/http/etcd/protocol.ts";
import { parseHead } from "../../../src/http/transport/fields.ts";
import { createConnection } from "../test_request.ts";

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
    reject(GRPC, GRPC.encode(pb.TxnRequestSchema, deep, false)),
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

Deno.test("a large response is encoded in slices, with the same result", async () => {
  const kvs = Array.from(
    { length: 3_000 },
    (_, i) => ({ key: encode(`${i}`), value: new Uint8Array(i % 999 ? 9 : 1e5) }),
  );
  const responses = [{ responsePut: {} }, { responseRange: { kvs, more: true } }, {
    responsePut: { prevKv: kvs[0] },
  }];
  const message = { succeeded: true, responses: [{ responseTxn: { responses } }, ...responses] };
  const schema = pb.TxnResponseSchema;
  for (const protocol of [GRPC, JSON_GATEWAY]) {
    let sliceCount = 0;
    const runInBudget = (work: () => void) => {
      sliceCount++;
      work();
    };
    const decode = (bytes: Uint8Array) =>
      protocol === GRPC
        ? GRPC.encode(schema, fromBinary(schema, bytes.subarray(5, GRPC.findEnd(bytes) ?? 0)), true).toHex()
        : JSON.parse(new TextDecoder().decode(bytes));
    const sliced = await encodeResponse(
      protocol,
      { ...createConnection(), runInBudget },
      schema,
      message,
      true,
    );
    assertEquals(decode(sliced), decode(protocol.encode(schema, message, true)));
    assertGreater(sliceCount, 30);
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
