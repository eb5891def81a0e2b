/** Reads of more than one page are streamed from one point in time. */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { assertEquals, assertLess, assertMatch } from "@std/assert";
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { SnapshotReadOutputSchema, SnapshotReadSchema } from "../../../src/api/kv_connect/datapath_pb.ts";
import { TestGateway } from "../../support/api/test_gateway.ts";
import { bytes } from "../../support/kv/commands.ts";
import { mutation } from "../../support/kv/store_commands.ts";

/** Around each length at which a varint grows, for the value and for its entry. */
const LENGTHS = [0, 1, 105, 106, 127, 128, 16_360, 16_361, 16_383, 16_384, ...Array(60).fill(65_536)];
const POOL_BYTES = 4_000_000;

async function fill(server: TestGateway, lengths: readonly number[], byte: number): Promise<void> {
  for (const [i, length] of lengths.entries()) {
    const set = { ...mutation("set", `k${100 + i}`), value: new Uint8Array(length).fill(byte) };
    await server.store.write({ database: DEFAULT_DATABASE, checks: [], mutations: [set] });
  }
}

function read(server: TestGateway): Promise<Response> {
  const range = (start: string, limit: number) => ({ start: bytes(start), end: bytes(`${start}z`), limit });
  const ranges = [range("a", 1), range("k", 500), range("x", 1), range("k", 2)];
  return server.respond(
    "/kv/snapshot_read",
    toBinary(SnapshotReadSchema, create(SnapshotReadSchema, { ranges })),
  );
}

Deno.test("unread responses hold a page each, block no others, and ignore later writes", async () => {
  const server = new TestGateway(undefined, { responseBytes: POOL_BYTES });
  const { responses: pool } = server.capacity;
  await fill(server, LENGTHS, 1);
  const responses = await Promise.all([1, 2, 3, 4].map(() => read(server)));
  assertLess(pool.used, POOL_BYTES / 2);
  await fill(server, LENGTHS.toReversed(), 2);
  for (const response of responses) {
    const body = await response.bytes();
    const output = fromBinary(SnapshotReadOutputSchema, body);
    assertEquals(output.ranges.map(({ values }) => values.map(({ value }) => value.length)), [
      [],
      LENGTHS,
      [],
      [0, 1],
    ]);
    assertEquals(output.ranges[1]!.values.some(({ value }) => value.includes(2)), false);
    assertEquals(toBinary(SnapshotReadOutputSchema, output).length, body.length);
  }
  assertEquals([pool.used, pool.viewReaders.size], [0, 0]);
});

Deno.test("readers that retain too many overwritten values are evicted, oldest first", async () => {
  const server = new TestGateway(undefined, { responseBytes: POOL_BYTES });
  for (const byte of [1, 2, 3, 4]) {
    await fill(server, LENGTHS, byte);
    await read(server);
  }
  server.capacity.responses.limitViews(() => server.store.machine.retainedBytes);
  assertMatch(server.requests[0]!.abortReason ?? "", /slow readers pinned/);
  assertEquals(server.requests.map(({ isClosed }) => isClosed), [true, true, false, false]);
});
