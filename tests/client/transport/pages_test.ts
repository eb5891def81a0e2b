/** Tests streaming of paged responses. */
import { assertEquals, assertRejects } from "@std/assert";
import { type ClientResponse, encodePacket } from "../../../packraft/mod.ts";
import { readAge } from "../../../src/calls/read_results.ts";
import { RpcClient, TimeoutError } from "../../../src/client/mod.ts";
import { FakeServer, type Handler } from "../../support/client/fake_server.ts";
import { SocketTime } from "../../support/client/fake_time.ts";
import { streamAll } from "../../support/client/raw_reads.ts";

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";
const encoder = new TextEncoder();

function page(key: string, more: boolean): ClientResponse {
  const results = [encoder.encode(key)];
  return { type: "QueryResponse", more, appliedIndex: 7, isAgeKnown: true, ageMs: 3, results };
}

function pagesTest(
  name: string,
  handler: Handler,
  body: (client: RpcClient, server: FakeServer) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? name : `${name} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      const server = new FakeServer(handler);
      using client = new RpcClient({ servers: [server.address], timeoutMs: 20_000 });
      try {
        await body(client, server);
      } finally {
        await server.stop();
      }
    },
  });
}

pagesTest(
  "stream() yields all pages in order, with their age",
  () => [page("a", true), page("b", true), page("c", false)],
  async (client) => {
    const pages = await Array.fromAsync(streamAll(client));
    assertEquals(
      pages.map(({ results, ...age }) => [new TextDecoder().decode(results[0]), readAge(age)]),
      [
        ["a", { appliedIndex: 7, ageMs: 3 }],
        ["b", { appliedIndex: 7, ageMs: 3 }],
        ["c", { appliedIndex: 7, ageMs: 3 }],
      ],
    );
  },
);

/** Sends the first page and then stalls. */
const FIRST_PAGE: Handler = () => ({
  bytes: encodePacket({ family: "response", envelope: { transactionId: "1" }, message: page("a", true) }),
});

pagesTest(
  "stream() yields pages as they arrive and fails if the connection drops",
  FIRST_PAGE,
  async (client, server) => {
    const pages = streamAll(client);
    assertEquals((await pages.next()).value?.results.length, 1);
    const next = pages.next();
    await server.stop();
    const error = await assertRejects(() => next, TimeoutError);
    assertEquals(error.code, "timeout");
    // No retry: another node could not resume the response.
    assertEquals(server.requests.length, 1);
  },
);

pagesTest("stream() closes its connection when the consumer stops early", FIRST_PAGE, async (client) => {
  for await (const { results } of streamAll(client)) {
    assertEquals(results.length, 1);
    break;
  } // a leaked connection fails the test
});

pagesTest("stream() rejects when its signal is aborted", FIRST_PAGE, async (client) => {
  const controller = new AbortController();
  const pages = streamAll(client, { signal: controller.signal });
  await pages.next();
  const next = pages.next();
  controller.abort(new Error("enough"));
  await assertRejects(() => next, Error, "enough");
});

pagesTest("a backup survives a long pause between pages", () => "silence", async (_, server) => {
  const resumed = Promise.withResolvers<void>();
  const empty = { type: "QueryResponse", appliedIndex: 7, isAgeKnown: true, ageMs: 0, results: [] } as const;
  server.handler = async function* () {
    yield { ...empty, more: true };
    await resumed.promise;
    yield { ...empty, more: false };
  };
  const platform = new SocketTime();
  using client = new RpcClient({ servers: [server.address], platform });
  const pages = client.stream({ type: "BackupRequest", mode: "any" }, "QueryResponse");
  await pages.next();
  for (let second = 0; second < 30; second++) await platform.pass(1_000);
  resumed.resolve();
  assertEquals((await Array.fromAsync(pages)).map(({ more }) => more), [false]);
});
