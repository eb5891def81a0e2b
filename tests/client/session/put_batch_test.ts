/** Puts issued in one event loop iteration are batched, but each has its own outcome. */
import { assertEquals, assertRejects } from "@std/assert";
import { MAX_PUT_BYTES_PER_MESSAGE, MAX_PUTS_PER_MESSAGE } from "../../../packraft/mod.ts";
import {
  ClientClosedError,
  denoPlatform,
  ForbiddenError,
  OutcomeUnknownError,
  RequestError,
  RpcClient,
} from "../../../src/client/mod.ts";
import { permitted } from "../../support/cli/capture.ts";
import { errorResponse, FakeServer, type Handler, type Reply } from "../../support/client/fake_server.ts";

const { isAllowed, named } = await permitted("net");

/** Acknowledges each write with its sequence number as the index. */
const done: Handler = (request) => {
  if (request.type === "DeleteRequest") {
    return { type: "DeleteResponse", index: request.sequence, found: true };
  }
  return request.type === "PutRequest" ? { type: "PutResponse", index: request.sequence } : "silence";
};

/** Runs a test after a first write (sequence 1) has discovered the leader. */
function batchTest(name: string, run: (client: RpcClient, server: FakeServer) => Promise<void>): void {
  Deno.test(named(name), { ignore: !isAllowed }, async () => {
    const server = new FakeServer(done);
    try {
      using client = new RpcClient({
        servers: [server.address],
        timeoutMs: 60_000,
        attemptTimeoutMs: 60_000,
        platform: { ...denoPlatform(), now: () => 0 }, // a slow iteration would flush the batch
      });
      await client.put("k", "v");
      server.requests.length = 0;
      await run(client, server);
    } finally {
      await server.stop();
    }
  });
}

async function putMany(client: RpcClient, count: number, valueBytes = 1): Promise<number[]> {
  const puts = Array.from({ length: count }, () => client.put("k", new Uint8Array(valueBytes)));
  return (await Promise.all(puts)).map(({ index }) => index);
}

const takeBatchSizes = ({ batches }: FakeServer) => batches.splice(0).map(({ entries }) => entries.length);
const receivedSequences = ({ requests }: FakeServer) =>
  requests.map((request) => "sequence" in request && request.sequence);

batchTest("a batch is limited by count and by size", async (client, server) => {
  const indexes = await putMany(client, MAX_PUTS_PER_MESSAGE + 2);
  assertEquals(indexes, indexes.map((_, offset) => offset + 2));
  assertEquals(takeBatchSizes(server), [MAX_PUTS_PER_MESSAGE, 2]);
  await putMany(client, 4, MAX_PUT_BYTES_PER_MESSAGE / 2 - 1);
  assertEquals(takeBatchSizes(server), [2, 2]);
  await putMany(client, 4, MAX_PUT_BYTES_PER_MESSAGE / 2);
  assertEquals(takeBatchSizes(server), []);
});

batchTest("no request overtakes the puts before it", async (client, server) => {
  await Promise.all([putMany(client, 2), client.delete("k"), putMany(client, 3)]);
  assertEquals([takeBatchSizes(server), receivedSequences(server)], [[2, 3], [2, 3, 4, 5, 6, 7]]);
});

batchTest("only the unapplied puts of a batch are retried", async (client, server) => {
  server.handleBatch = () => ({ type: "PutManyResponse", indexes: [70, 0, 72] });
  assertEquals([await putMany(client, 3), receivedSequences(server)], [[70, 3, 72], [3]]);
});

batchTest("a forbidden key does not fail the rest of its batch", async (client, server) => {
  server.handler = (request) =>
    "sequence" in request && request.sequence === 3 ? errorResponse("forbidden") : done(request, server);
  const mine = client.put("mine", "v");
  const other = client.put("other", "v");
  await assertRejects(() => other, ForbiddenError);
  assertEquals([await mine, takeBatchSizes(server)], [{ index: 2 }, [2]]);
});

const FAILURES: readonly [string, Reply, typeof RequestError | typeof OutcomeUnknownError][] = [
  ["a broken connection", "close", OutcomeUnknownError],
  ["lost leadership", errorResponse("leadershipLost", { outcome: "unknown" }), OutcomeUnknownError],
  ["too few indexes", { type: "PutManyResponse", indexes: [70] }, OutcomeUnknownError],
  ["a single PutResponse", { type: "PutResponse", index: 70 }, OutcomeUnknownError],
  ["a busy leader", errorResponse("busy"), RequestError],
];
for (const [what, reply, failure] of FAILURES) {
  batchTest(
    `after ${what}, batched puts retry individually and track whether they may have applied`,
    async (client, server) => {
      server.handleBatch = () => reply;
      server.handler = () => errorResponse("badRequest");
      await Promise.all(["a", "b"].map((key) => assertRejects<Error>(() => client.put(key, "v"), failure)));
      assertEquals(receivedSequences(server).sort(), [2, 3]);
    },
  );
}

batchTest(
  "close() fails all unsent puts with ClientClosedError",
  async (client, server) => {
    const puts = Array.from(
      { length: 5_000 },
      () => assertRejects(() => client.put("k", "v"), ClientClosedError),
    );
    client.close();
    await Promise.all(puts);
    assertEquals(server.requests, []);
  },
);
