/**
 * Answers that are walked while they come.
 */
import { assertEquals, assertRejects } from "@std/assert";
import { type ClientResponse, encodePacket } from "../../../packraft/mod.ts";
import { readAge, RpcClient, TimeoutError } from "../../../src/client/mod.ts";
import { FakeServer, type Handler } from "../fake_server.ts";
import { streamAll } from "../raw_reads.ts";

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";
const encoder = new TextEncoder();

function page(key: string, more: boolean): ClientResponse {
  const pairs = [{ key: encoder.encode(key), value: encoder.encode(key) }];
  return { type: "DataResponse", more, appliedIndex: 7, isAgeKnown: true, ageMs: 3, pairs };
}

function pagesTest(
  sentence: string,
  handler: Handler,
  body: (client: RpcClient, server: FakeServer) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? sentence : `${sentence} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      const server = new FakeServer(handler);
      using client = new RpcClient({ servers: [server.address], timeoutMs: 2_000 });
      try {
        await body(client, server);
      } finally {
        await server.stop();
      }
    },
  });
}

pagesTest(
  "stream() gives all pages in their order, with their age",
  () => [page("a", true), page("b", true), page("c", false)],
  async (client) => {
    const pages = await Array.fromAsync(streamAll(client));
    assertEquals(pages.map(({ pairs, ...age }) => [new TextDecoder().decode(pairs[0]?.key), readAge(age)]), [
      ["a", { appliedIndex: 7, ageMs: 3 }],
      ["b", { appliedIndex: 7, ageMs: 3 }],
      ["c", { appliedIndex: 7, ageMs: 3 }],
    ]);
  },
);

/** One page of an answer, after which nothing comes. */
const FIRST_PAGE: Handler = () => ({
  bytes: encodePacket({ family: "response", envelope: { transactionId: "1" }, message: page("a", true) }),
});

pagesTest(
  "stream() gives the first page before the last has come, and fails if that never does",
  FIRST_PAGE,
  async (client, server) => {
    const pages = streamAll(client);
    assertEquals((await pages.next()).value?.pairs.length, 1);
    const next = pages.next();
    await server.stop();
    const error = await assertRejects(() => next, TimeoutError);
    assertEquals(error.code, "timeout");
    // Another node's answer could not go on where this one stopped.
    assertEquals(server.requests.length, 1);
  },
);

pagesTest("stream() lets go of the connection when nobody wants the rest", FIRST_PAGE, async (client) => {
  for await (const { pairs } of streamAll(client)) {
    assertEquals(pairs.length, 1);
    break;
  } // a connection that stays open fails the test
});

pagesTest("stream() ends when its signal says so", FIRST_PAGE, async (client) => {
  const controller = new AbortController();
  const pages = streamAll(client, { signal: controller.signal });
  await pages.next();
  const next = pages.next();
  controller.abort(new Error("enough"));
  await assertRejects(() => next, Error, "enough");
});
