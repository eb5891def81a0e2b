/** Requests beyond `limits.frame_bytes`, on a stream whose reads and writes the test ends by hand. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePacket } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { AnswerBuffers } from "../../../src/node/clients/response_buffers.ts";
import { Semaphore } from "../../../src/node/net/semaphore.ts";
import { ClientConnection } from "../../../src/node/clients/client_connection.ts";
import { Conversation } from "../../../src/node/clients/request_reader.ts";
import { SharedReading } from "../../../src/node/net/packet_receiver.ts";
import type { ByteStream } from "../../../src/node/platform.ts";
import { TurnBudget } from "../../../src/node/loop/loop_budget.ts";

function longFrame(transactionId: string): Uint8Array {
  const message = { type: "GetRequest", key: new Uint8Array(200), mode: "leader" } as const;
  return encodePacket({ family: "request", envelope: { transactionId }, message });
}

/** A node that takes frames of 100 B, and one request at a time. */
class Talk {
  readonly refused: string[] = [];
  readonly client: ClientConnection;
  readonly #conversation: Conversation;
  /** The buffer of the present read. */
  #buffer: Uint8Array | undefined;
  nowMs = 0;

  constructor() {
    const timers = { now: () => this.nowMs, after: () => () => {}, soon: () => {} };
    const stream: ByteStream = {
      remoteHost: "",
      localHost: "",
      begin() {},
      read: (buffer) => void (this.#buffer = buffer),
      write() {},
      close() {},
    };
    const budget = new TurnBudget(Infinity, timers);
    const client = this.client = new ClientConnection("client", stream, timers, {
      budget,
      unread: new Semaphore(Infinity),
      buffers: new AnswerBuffers(),
      limits: { ...DEFAULT_LIMITS, requestsInFlight: 1 },
      watch: { during: (_who, _what, step) => step() },
    });
    this.#conversation = new Conversation(client, new SharedReading(budget), 100, {
      handle: () => true,
      whenRoom: (run) => client.whenRoomForMore(run),
      refuse: (transactionId, refusal) => {
        this.refused.push(transactionId);
        client.expectAnswer();
        client.enqueue(transactionId, [refusal]);
      },
      broken() {},
      ended() {},
    });
    this.#conversation.begin();
  }

  get isReading(): boolean {
    return this.#buffer !== undefined;
  }

  send(...parts: Uint8Array[]): void {
    const [buffer, bytes] = [this.#buffer, concat(parts)];
    if (buffer === undefined) throw new Error("the node does not read");
    this.#buffer = undefined;
    buffer.set(bytes);
    this.#conversation.came(bytes.length);
  }

  takeAnswers(): void {
    this.client.write();
    this.#conversation.taken(0);
  }
}

Deno.test("each request that is too long gets its refusal, and no more is read while there is no room for them", () => {
  const talk = new Talk();
  talk.send(longFrame("1"), longFrame("2"), longFrame("3"));
  assertEquals([talk.refused, talk.isReading], [["1", "2", "3"], false]);
  talk.takeAnswers();
  talk.send(longFrame("4"));
  assertEquals(talk.refused.at(-1), "4");
});

Deno.test("the time for a frame does not count from the beginning of one that was too long", () => {
  const talk = new Talk();
  const frame = longFrame("1");
  talk.send(frame.subarray(0, 50));
  talk.nowMs = 4_000;
  talk.send(frame.subarray(50), frame.subarray(0, 50));
  talk.takeAnswers();
  assertEquals(talk.client.incomplete?.sinceMs, 4_000);
});
