import { assertEquals, assertRejects } from "@std/assert";
import { connectTo } from "../../../../src/platform/deno/net/connecting.ts";
import { HostNames, type Lookup } from "../../../../src/platform/deno/net/host_names.ts";
import { HOST, testOnLoopback } from "../../../node/loopback.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/host_names.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A resolver that answers when the test says so, and a clock that moves when it does. */
class Resolver {
  readonly asked: string[] = [];
  readonly names: HostNames;
  nowMs = 0;
  #waiting: PromiseWithResolvers<readonly string[]>[] = [];

  constructor() {
    const lookup: Lookup = (name) => {
      this.asked.push(name);
      const waiting = Promise.withResolvers<readonly string[]>();
      this.#waiting.push(waiting);
      return waiting.promise;
    };
    this.names = new HostNames(lookup, () => this.nowMs);
  }

  async answer(...addresses: string[]): Promise<void> {
    for (const { resolve } of this.#waiting.splice(0)) resolve(addresses);
    await new Promise((resolve) => setTimeout(resolve, 0));
  }
}

Deno.test("HostNames asks nobody for an address", async () => {
  const resolver = new Resolver();
  assertEquals(await resolver.names.addressesOf("10.0.0.1"), ["10.0.0.1"]);
  assertEquals(await resolver.names.addressesOf("fd00::1"), ["fd00::1"]);
  assertEquals(resolver.asked, []);
});

Deno.test("HostNames waits for a resolver only the first time, and asks once however many want to know", async () => {
  const resolver = new Resolver();
  const first = Promise.all([resolver.names.addressesOf("node1"), resolver.names.addressesOf("node1")]);
  await resolver.answer("10.0.0.1");
  assertEquals(await first, [["10.0.0.1"], ["10.0.0.1"]]);
  assertEquals(resolver.asked, ["node1"]);
  // The resolver says nothing from now on: that is in nobody's way.
  resolver.nowMs = 60_000;
  assertEquals(await resolver.names.addressesOf("node1"), ["10.0.0.1"]);
  assertEquals(await resolver.names.addressesOf("node1"), ["10.0.0.1"]);
  assertEquals(resolver.asked, ["node1", "node1"]);
});

Deno.test("made-up names that wait for a silent resolver do not push out those that are known", async () => {
  const resolver = new Resolver();
  void resolver.names.addressesOf("node1");
  await resolver.answer("10.0.0.1");
  for (let count = 0; count < 100; count++) resolver.names.addressesOf(`made-up-${count}`).catch(() => {});
  assertEquals(resolver.asked.length, 1 + 16);
  golden("too-many-lookups", (await assertRejects(() => resolver.names.addressesOf("node2"), Error)).message);
  assertEquals(await resolver.names.addressesOf("node1"), ["10.0.0.1"]);
  await resolver.answer("10.0.0.9");
  void resolver.names.addressesOf("node2");
  assertEquals(resolver.asked.at(-1), "node2");
});

Deno.test("HostNames tries another address after one that failed, and finds a name that has moved", async () => {
  const resolver = new Resolver();
  const first = resolver.names.addressesOf("node1");
  await resolver.answer("10.0.0.1", "10.0.0.2");
  await first;
  resolver.names.failed("node1", "10.0.0.1");
  assertEquals(await resolver.names.addressesOf("node1"), ["10.0.0.2", "10.0.0.1"]);
  assertEquals(resolver.asked.length, 1, "it was asked a moment ago");
  resolver.nowMs = 2_000;
  resolver.names.failed("node1", "10.0.0.2");
  await resolver.answer("10.0.0.3");
  assertEquals(await resolver.names.addressesOf("node1"), ["10.0.0.3"]);
});

testOnLoopback(
  "connectTo() goes on to the address that works, and begins with it the next time",
  async () => {
    using listener = Deno.listen({ hostname: HOST, port: 0 });
    const names = new HostNames(() => Promise.resolve(["127.0.0.2", HOST]), () => performance.now());
    const { signal } = new AbortController();
    for (let time = 0; time < 2; time++) {
      const stream = await connectTo(names, "node1", listener.addr.port, signal);
      using _accepted = await listener.accept();
      assertEquals(stream.remoteHost, HOST);
      stream.close();
    }
    assertEquals(await names.addressesOf("node1"), [HOST, "127.0.0.2"]);
  },
);

testOnLoopback("connectTo() gives up on a resolver that says nothing when it is told to", async () => {
  const names = new HostNames(() => new Promise(() => {}), () => performance.now());
  const attempt = new AbortController();
  const connecting = connectTo(names, "node1", 1, attempt.signal);
  attempt.abort(new Error("no connection within 1000 ms"));
  await assertRejects(() => connecting, Error, "no connection within 1000 ms");
});

testOnLoopback("connectTo() takes no connection of a port to itself for one to a node", async () => {
  const names = new HostNames(() => Promise.reject(new Error("no name")), () => performance.now());
  const { signal } = new AbortController();
  // Nobody listens there, and sooner or later the system gives a connection this very port, if it is an even one.
  const holder = Deno.listen({ hostname: HOST, port: 0 });
  const port = holder.addr.port & ~1;
  holder.close();
  const isBack = /self/;
  let reason = "";
  for (let attempt = 0; attempt < 20_000 && !isBack.test(reason); attempt++) {
    reason = (await assertRejects(() => connectTo(names, HOST, port, signal), Error)).message;
  }
  assertEquals(/refused/.test(reason) || isBack.test(reason), true, reason);
});
