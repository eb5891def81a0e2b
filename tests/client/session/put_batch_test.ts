/** Puts of one turn travel together, and each has an outcome of its own. */
import { assertEquals, assertRejects } from "@std/assert";
import { MAX_PUT_BYTES_AT_ONCE, MAX_PUTS_AT_ONCE } from "../../../packraft/mod.ts";
import {
  ClientClosedError,
  denoPlatform,
  ForbiddenError,
  OutcomeUnknownError,
  RequestError,
  RpcClient,
} from "../../../src/client/mod.ts";
import { permitted } from "../../cli/capture.ts";
import { errorResponse, FakeServer, type Handler, type Reply } from "../fake_server.ts";

const { isAllowed, named } = await permitted("net");

/** The index of a write is its sequence. */
const done: Handler = (request) => {
  if (request.type === "DeleteRequest") {
    return { type: "DeleteResponse", index: request.sequence, found: true };
  }
  return request.type === "PutRequest" ? { type: "PutResponse", index: request.sequence } : "silence";
};

/** The client knows its leader, by write 1. */
function groupTest(sentence: string, run: (client: RpcClient, server: FakeServer) => Promise<void>): void {
  Deno.test(named(sentence), { ignore: !isAllowed }, async () => {
    const server = new FakeServer(done);
    try {
      using client = new RpcClient({
        servers: [server.address],
        timeoutMs: 60_000,
        attemptTimeoutMs: 60_000,
        platform: { ...denoPlatform(), now: () => 0 }, // a turn that takes long would end a group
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

const sizesAt = ({ groups }: FakeServer) => groups.splice(0).map(({ pairs }) => pairs.length);
const sequencesAt = ({ requests }: FakeServer) =>
  requests.map((request) => "sequence" in request && request.sequence);

groupTest("a group ends at the most puts and at the most bytes", async (client, server) => {
  const indexes = await putMany(client, MAX_PUTS_AT_ONCE + 2);
  assertEquals(indexes, indexes.map((_, place) => place + 2));
  assertEquals(sizesAt(server), [MAX_PUTS_AT_ONCE, 2]);
  await putMany(client, 4, MAX_PUT_BYTES_AT_ONCE / 2 - 1);
  assertEquals(sizesAt(server), [2, 2]);
  await putMany(client, 4, MAX_PUT_BYTES_AT_ONCE / 2);
  assertEquals(sizesAt(server), []);
});

groupTest("no request overtakes the puts before it", async (client, server) => {
  await Promise.all([putMany(client, 2), client.delete("k"), putMany(client, 3)]);
  assertEquals([sizesAt(server), sequencesAt(server)], [[2, 3], [2, 3, 4, 5, 6, 7]]);
});

groupTest("of a group only those are sent again for which nothing was done", async (client, server) => {
  server.handleGroup = () => ({ type: "PutManyResponse", indexes: [70, 0, 72] });
  assertEquals([await putMany(client, 3), sequencesAt(server)], [[70, 3, 72], [3]]);
});

groupTest("a forbidden key does not make its companions fail", async (client, server) => {
  server.handler = (request) =>
    "sequence" in request && request.sequence === 3 ? errorResponse("forbidden") : done(request, server);
  const [mine, other] = [client.put("mine", "v"), client.put("other", "v")];
  await assertRejects(() => other, ForbiddenError);
  assertEquals([await mine, sizesAt(server)], [{ index: 2 }, [2]]);
});

const ENDS: readonly [string, Reply, typeof RequestError | typeof OutcomeUnknownError][] = [
  ["a broken connection", "close", OutcomeUnknownError],
  ["a lost leadership", errorResponse("leadershipLost", { outcome: "unknown" }), OutcomeUnknownError],
  ["too few indexes", { type: "PutManyResponse", indexes: [70] }, OutcomeUnknownError],
  ["the answer to one put", { type: "PutResponse", index: 70 }, OutcomeUnknownError],
  ["a busy leader", errorResponse("busy"), RequestError],
];
for (const [what, reply, failure] of ENDS) {
  groupTest(
    `after ${what} each put of a group goes on alone, and knows if it may be done`,
    async (client, server) => {
      server.handleGroup = () => reply;
      server.handler = () => errorResponse("badRequest");
      await Promise.all(["a", "b"].map((key) => assertRejects<Error>(() => client.put(key, "v"), failure)));
      assertEquals(sequencesAt(server).sort(), [2, 3]);
    },
  );
}

groupTest(
  "puts that have not left when the client closes are not done, however many wait",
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
