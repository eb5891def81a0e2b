/**
 * The public surface of the client.
 */
import { assertEquals, assertInstanceOf } from "@std/assert";
import { Entry } from "../../src/calls/mod.ts";
import { VirtualHost, VirtualStore } from "../support/client/virtual_store.ts";

Deno.test("a watch event is an entry, and an entry can be written back", async () => {
  const store = new VirtualStore();
  await using client = new VirtualHost(store).client;
  const scenario = async () => {
    await client.put("other", "");
    using watcher = client.watch();
    await client.put("k", "v");
    const { value: event } = await watcher[Symbol.asyncIterator]().next();
    assertInstanceOf(event, Entry);
    assertEquals<unknown>({ ...event }, { ...await client.get("k"), kind: "set", previous: undefined });
    await client.put("copy", event);
    assertEquals((await client.get("copy"))?.text, "v");
  };
  await Promise.all([scenario(), store.run(1_000, () => {})]);
});

Deno.test("get() is linearizable unless stale is set", async () => {
  const store = new VirtualStore();
  await using client = new VirtualHost(store).client;
  const modes: string[] = [];
  store.onRequest = (request) => request.type === "GetRequest" && modes.push(request.mode);
  await Promise.all([client.get("k").then(() => client.get("k", { stale: true })), store.run(100, () => {})]);
  assertEquals(modes, ["leader", "stale"]);
});
