/**
 * The way in for the process that a node runs in: whatever the client library asks over it is answered, in pieces of any
 * size, and its end is told on both sides.
 *
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { DraftyError } from "../../../packraft/mod.ts";
import { LocalPort } from "../../../src/node/clients/local_port.ts";
import type { ByteStream, Port, StreamUser } from "../../../src/node/platform.ts";

const NOWHERE: Port = { begin() {}, close: (freed) => freed() };

/** The end that a node has, and what it was told. */
class NodeEnd implements StreamUser {
  readonly told: string[] = [];
  readonly buffer = new Uint8Array(4);

  constructor(readonly stream: ByteStream) {
    stream.begin(this);
    stream.read(this.buffer);
  }

  came(byteCount: number | null): void {
    this.told.push(`came ${this.buffer.slice(0, byteCount ?? 0).toHex()}`);
    this.stream.read(this.buffer);
  }

  taken(bytesLeft: number): void {
    this.told.push(`${bytesLeft} left`);
  }

  ended(): void {
    this.told.push("ended");
  }
}

function connected() {
  const port = new LocalPort(NOWHERE, { soon: queueMicrotask });
  assertEquals(port.connect(), undefined);
  let node: NodeEnd | undefined;
  port.begin((stream) => node = new NodeEnd(stream), () => {});
  const client = port.connect();
  if (client === undefined || node === undefined) throw new Error("there is no connection");
  return { port, client, node };
}

Deno.test("what a client writes comes in pieces that fit the node's memory, and the other way round", async () => {
  const { client, node } = connected();
  assertEquals(await client.write(Uint8Array.of(1, 2, 3, 4, 5)), 4);
  assertEquals(await client.write(Uint8Array.of(5)), 1);
  assertEquals(node.told, ["came 01020304", "came 05"]);

  const buffer = new Uint8Array(2);
  const reading = client.read(buffer);
  node.stream.write(Uint8Array.of(7, 8, 9));
  // Nothing is told before the call that began it has returned.
  assertEquals(node.told.length, 2);
  assertEquals([await reading, ...buffer], [2, 7, 8]);
  assertEquals([await client.read(buffer), buffer[0]], [1, 9]);
  assertEquals(node.told.slice(2), ["1 left", "0 left"]);
});

Deno.test("each end learns that the other has gone", async () => {
  const first = connected();
  first.client.close();
  await Promise.resolve();
  assertEquals(first.node.told, ["ended"]);

  const { client, node, port } = connected();
  const reading = client.read(new Uint8Array(1));
  node.stream.close();
  assertEquals([await reading, await client.read(new Uint8Array(1))], [null, null]);
  const error = await assertRejects(() => client.write(new Uint8Array(1)), DraftyError);
  assertEquals(error.code, "connectionClosed");
  port.close(() => {});
  assertEquals(port.connect(), undefined);
});
