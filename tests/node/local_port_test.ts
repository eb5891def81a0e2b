/**
 * In-process connections to a node.
 *
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { DraftyError } from "../../packraft/mod.ts";
import { LocalPort } from "../../src/node/local_port.ts";
import type { ByteStream, Port, StreamHandler } from "../../src/runtime/platform.ts";

const NULL_PORT: Port = { start() {}, close: (freed) => freed() };

/** The node's end of a connection. Records its callbacks. */
class NodeEndpoint implements StreamHandler {
  readonly events: string[] = [];
  readonly buffer = new Uint8Array(4);

  constructor(readonly stream: ByteStream) {
    stream.start(this);
    stream.read(this.buffer);
  }

  onRead(byteCount: number | null): void {
    this.events.push(`read ${this.buffer.slice(0, byteCount ?? 0).toHex()}`);
    this.stream.read(this.buffer);
  }

  onWritten(bytesLeft: number): void {
    this.events.push(`${bytesLeft} left`);
  }

  onError(): void {
    this.events.push("closed");
  }
}

function connected() {
  const port = new LocalPort(NULL_PORT, { soon: queueMicrotask });
  assertEquals(port.connect(), undefined);
  let node: NodeEndpoint | undefined;
  port.start((stream) => node = new NodeEndpoint(stream), () => {});
  const client = port.connect();
  if (client === undefined || node === undefined) throw new Error("connect failed");
  return { port, client, node };
}

Deno.test("writes in both directions are split to fit the reader's buffer", async () => {
  const { client, node } = connected();
  assertEquals(await client.write(Uint8Array.of(1, 2, 3, 4, 5)), 4);
  assertEquals(await client.write(Uint8Array.of(5)), 1);
  assertEquals(node.events, ["read 01020304", "read 05"]);

  const buffer = new Uint8Array(2);
  const reading = client.read(buffer);
  node.stream.write(Uint8Array.of(7, 8, 9));
  // Callbacks are never invoked synchronously.
  assertEquals(node.events.length, 2);
  assertEquals([await reading, ...buffer], [2, 7, 8]);
  assertEquals([await client.read(buffer), buffer[0]], [1, 9]);
  assertEquals(node.events.slice(2), ["1 left", "0 left"]);
});

Deno.test("each end detects that the other has closed", async () => {
  const first = connected();
  first.client.close();
  await Promise.resolve();
  assertEquals(first.node.events, ["closed"]);

  const { client, node, port } = connected();
  const reading = client.read(new Uint8Array(1));
  node.stream.close();
  assertEquals([await reading, await client.read(new Uint8Array(1))], [null, null]);
  const error = await assertRejects(() => client.write(new Uint8Array(1)), DraftyError);
  assertEquals(error.code, "connectionClosed");
  port.close(() => {});
  assertEquals(port.connect(), undefined);
});
