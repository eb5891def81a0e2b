/** Responses that are encoded while they are sent. */
import { fromBinary } from "@bufbuild/protobuf";
import { assert, assertEquals, assertLess } from "@std/assert";
import { concat } from "@std/bytes";
import { toGrpcError } from "../../../src/api/etcd/errors.ts";
import { RangeResponseSchema, TxnResponseSchema } from "../../../src/api/etcd/etcd_pb.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { createEntryEncoder, KeyValueStreamer } from "../../../src/api/etcd/kv.ts";
import { StreamedResponse } from "../../../src/api/etcd/streaming.ts";
import { SMALL_RESPONSE_BYTES } from "../../../src/service/mod.ts";
import { MAX_RETAINED_BYTES } from "../../../src/kv/history/retention.ts";
import { EtcdService } from "../../../src/service/mod.ts";
import { ALL, Harness, outcome } from "../../support/kv/history_harness.ts";

Deno.test("a response holds one slice and survives compaction, and beyond the bound ends as Unavailable", async () => {
  const store = new Harness();
  const etcd = new EtcdService(store.calls, createEntryEncoder(GRPC));
  const streamer = new KeyValueStreamer(GRPC, { isClosed: false, onClose() {} });
  const put = (n: number, sizeBytes: number) =>
    etcd.put({ key: Uint8Array.of(n), value: new Uint8Array(sizeBytes).fill(n) });
  for (const [overwriteCount, status] of [[3, "0"], [MAX_RETAINED_BYTES / 2 ** 20 + 4, "14"]] as const) {
    for (let n = 1; n <= 20; n++) await put(n, 100_000);
    const encoded = GRPC.encode(RangeResponseSchema, { ...await etcd.range(ALL, { streamer }) }, false);
    const response = new StreamedResponse(GRPC, encoded, toGrpcError);
    assertLess(response.length, 300_000);
    const chunks: Uint8Array[] = [];
    for await (const chunk of response.body) {
      if (chunks.push(chunk.slice()) !== 3) continue;
      for (let i = 0; i < overwriteCount; i++) await put(20, 2 ** 20);
      await etcd.history.compact(store.machine.etcdRevision);
      store.pass(2_000);
    }
    const body = concat(chunks);
    const { kvs, count } = fromBinary(RangeResponseSchema, body.subarray(5));
    assertEquals([GRPC.findEnd(body), count, response.trailers?.["grpc-status"]], [body.length, 20n, status]);
    assertEquals(kvs.length, status === "0" ? 20 : 4);
    assert(kvs.every(({ value }, at) => value.length === 100_000 && value.at(-1) === at + 1));
  }
  streamer.measure = () => 2 ** 30;
  assertEquals(await outcome(etcd.range(ALL, { streamer })), "responseTooLarge");
});

Deno.test("a streamed response is charged for all its ranges, which share the limit on sorted keys", async () => {
  const store = new Harness();
  const etcd = new EtcdService(store.calls, createEntryEncoder(GRPC));
  const streamer = new KeyValueStreamer(GRPC, { isClosed: false, onClose() {} });
  for (let n = 0; n < 520; n++) await etcd.put({ key: Uint8Array.of(1, n >> 8, n) });
  const measure = async (count: number, range: object = ALL) => {
    const result = await etcd.txn({ success: Array(count).fill({ range }) }, { streamer });
    const responses = result.responses.map(({ range }) => ({ responseRange: range }));
    return new StreamedResponse(GRPC, GRPC.encode(TxnResponseSchema, { responses }, false), toGrpcError)
      .length;
  };
  assertLess(SMALL_RESPONSE_BYTES, await measure(1));
  assertLess(40_000, await measure(40));
  assertEquals(await outcome(measure(100, { ...ALL, sortTarget: "modRevision" })), "sortTooLarge");
});
