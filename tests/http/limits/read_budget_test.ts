/** Reads that wait must not take the room of writes. */
import { assertEquals } from "@std/assert";
import { bytesOf, Door, exchangeWith, SET_A } from "../test_server.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/read_budget.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const GET_A = "0a0d 0a03026100 120402610000 1801";
/** It holds 127 requests. */
const SHARE_BYTES = 1024 * 1024;

const lengthOf = (hex: string) => ({ "content-length": `${bytesOf(hex).length}` });

Deno.test("reads have half of the room for requests, and one on each connection", async () => {
  const door = new Door(undefined, { httpRequestBytes: SHARE_BYTES });
  const [answered, read] = [Promise.withResolvers<void>(), door.store.read.bind(door.store)];
  let waitingCount = 0;
  door.store.read = (what) => (waitingCount++, answered.promise.then(() => read(what)));
  const exchange = exchangeWith("127.0.0.1");
  const get = () => door.respond("/kv/snapshot_read", bytesOf(GET_A), lengthOf(GET_A), { exchange });
  const gets = [];
  while (gets.length < 200) {
    gets.push(get());
    await new Promise((resolve) => setTimeout(resolve));
  }
  assertEquals((await door.send("/kv/atomic_write", SET_A, lengthOf(SET_A))).status, 200);
  assertEquals(waitingCount, 64);
  const refusal = await get();
  assertEquals(refusal.status, 503);
  golden("queue-full", await refusal.text());
  const other = door.send("/kv/snapshot_read", GET_A, lengthOf(GET_A));
  await new Promise((resolve) => setTimeout(resolve));
  answered.resolve();
  await Promise.all(gets);
  assertEquals([(await other).status, (await get()).status], [200, 200]);
});
