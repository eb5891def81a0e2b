/** Pending reads must not starve writes of request memory. */
import { assertEquals } from "@std/assert";
import { fromHex, SET_A, TestGateway } from "../test_gateway.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/read_budget.golden" with { type: "text" };
import { createConnection } from "../test_request.ts";

const golden = goldenFile(import.meta, expected);

const GET_A = "0a0d 0a03026100 120402610000 1801";
/** Fits 127 requests. */
const POOL_BYTES = 1024 * 1024;

const lengthHeader = (hex: string) => ({ "content-length": `${fromHex(hex).length}` });

Deno.test("pending reads are limited to half the request pool, plus one per connection", async () => {
  const server = new TestGateway(undefined, { httpRequestBytes: POOL_BYTES });
  const [unblocked, read] = [Promise.withResolvers<void>(), server.store.read.bind(server.store)];
  let waitingCount = 0;
  server.store.read = (query) => (waitingCount++, unblocked.promise.then(() => read(query)));
  const connection = createConnection();
  const get = () => server.respond("/kv/snapshot_read", fromHex(GET_A), lengthHeader(GET_A), { connection });
  const gets = [];
  while (gets.length < 200) {
    gets.push(get());
    await new Promise((resolve) => setTimeout(resolve));
  }
  assertEquals((await server.send("/kv/atomic_write", SET_A, lengthHeader(SET_A))).status, 200);
  assertEquals(waitingCount, 64 + 1, "the shared capacity plus this connection's reserve");
  const rejection = await get();
  assertEquals(rejection.status, 503);
  golden("queue-full", await rejection.text());
  const other = server.send("/kv/snapshot_read", GET_A, lengthHeader(GET_A));
  await new Promise((resolve) => setTimeout(resolve));
  assertEquals(waitingCount, 64 + 2, "another connection has its own reserve");
  assertEquals((await server.send("/kv/atomic_write", SET_A, lengthHeader(SET_A))).status, 200);
  unblocked.resolve();
  await Promise.all(gets);
  assertEquals([(await other).status, (await get()).status], [200, 200]);
});
