/** Requests that exceed `limits.frame_bytes`, on a manually driven stream. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePacket } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { ResponseBuffers } from "../../../src/node/clients/response_buffers.ts";
import { Semaphore } from "../../../src/node/net/semaphore.ts";
import { ClientConnection } from "../../../src/node/clients/client_connection.ts";
import { RequestReader } from "../../../src/node/clients/request_reader.ts";
import { ReadResources } from "../../../src/node/net/packet_receiver.ts";
import type { ByteStream } from "../../../src/node/platform.ts";
import { LoopBudget } from "../../../src/node/loop/loop_budget.ts";

function oversizedFrame(transactionId: string): Uint8Array {
  const message = { type: "GetRequest", key: new Uint8Array(200), mode: "leader" } as const;
  return encodePacket({ family: "request", envelope: { transactionId }, message });
}

/** A reader limited to 100 B frames and one request in flight. */
class Fixture {
  readonly rejected: string[] = [];
  readonly client: ClientConnection;
  readonly #reader: RequestReader;
  /** The buffer of the pending read. */
  #buffer: Uint8Array | undefined;
  nowMs = 0;

  constructor() {
    const timers = { now: () => this.nowMs, after: () => () => {}, soon: () => {} };
    const stream: ByteStream = {
      remoteHost: "",
      localHost: "",
      start() {},
      read: (buffer) => void (this.#buffer = buffer),
      write() {},
      close() {},
    };
    const budget = new LoopBudget(Infinity, timers);
    const client = this.client = new ClientConnection("client", stream, timers, {
      budget,
      unsent: new Semaphore(Infinity),
      buffers: new ResponseBuffers(),
      limits: { ...DEFAULT_LIMITS, requestsInFlight: 1 },
      stallDetector: { measure: (_luid, _operation, step) => step() },
    });
    this.#reader = new RequestReader(client, new ReadResources(budget), 100, {
      handle: () => true,
      whenCanRead: (run) => client.whenCanRead(run),
      reject: (transactionId, rejection) => {
        this.rejected.push(transactionId);
        client.startRequest();
        client.enqueue(transactionId, [rejection]);
      },
      onProtocolError() {},
      onClose() {},
    });
    this.#reader.start();
  }

  get isReading(): boolean {
    return this.#buffer !== undefined;
  }

  send(...parts: Uint8Array[]): void {
    const [buffer, bytes] = [this.#buffer, concat(parts)];
    if (buffer === undefined) throw new Error("no read is pending");
    this.#buffer = undefined;
    buffer.set(bytes);
    this.#reader.onRead(bytes.length);
  }

  drainResponses(): void {
    this.client.write();
    this.#reader.onWritten(0);
  }
}

Deno.test("each oversized request is rejected, and reading pauses until the rejections drain", () => {
  const fixture = new Fixture();
  fixture.send(oversizedFrame("1"), oversizedFrame("2"), oversizedFrame("3"));
  assertEquals([fixture.rejected, fixture.isReading], [["1", "2", "3"], false]);
  fixture.drainResponses();
  fixture.send(oversizedFrame("4"));
  assertEquals(fixture.rejected.at(-1), "4");
});

Deno.test("the frame timeout restarts after an oversized frame", () => {
  const fixture = new Fixture();
  const frame = oversizedFrame("1");
  fixture.send(frame.subarray(0, 50));
  fixture.nowMs = 4_000;
  fixture.send(frame.subarray(50), frame.subarray(0, 50));
  fixture.drainResponses();
  assertEquals(fixture.client.incomplete?.sinceMs, 4_000);
});
