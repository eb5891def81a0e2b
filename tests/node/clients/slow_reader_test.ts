/**
 * Many answers for one client that reads slowly: each is compared with what its own request was to get. They are one
 * byte shorter than each size at which the connection does something else, as long, one longer, and much longer.
 */
import { assertEquals } from "@std/assert";
import { type ClientResponse, MAX_VALUE_BYTES, PacketReader } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { AnswerBuffers } from "../../../src/node/clients/response_buffers.ts";
import { Semaphore } from "../../../src/node/net/semaphore.ts";
import { TurnBudget } from "../../../src/node/loop/loop_budget.ts";
import { clientOn } from "../client_on.ts";
import { pause, PLATFORM, readToEnd, SocketPair, testOnLoopback, told } from "../loopback.ts";

/** What a buffer has at first; what of it is kept; how much of long answers is made at once; when no more is read. */
const LIMITS_BYTES = [4, 64, 256, 1_024].map((kib) => kib * 1024);
/** A frame with such a value is longer by this much, so that some frames are as long as the limits to the byte. */
const FRAME_OVERHEAD_BYTES = 30;
const ROUNDS = 3;

interface Expected {
  readonly id: string;
  readonly values: readonly Uint8Array[];
}

function valueOf(id: string, part: number, sizeBytes: number): Uint8Array {
  const value = new Uint8Array(sizeBytes).fill((part + 1) * 31 + id.length);
  new TextEncoder().encodeInto(`${id}/${part}`, value);
  return value;
}

function responseOf(value: Uint8Array): ClientResponse {
  return { type: "GetResponse", found: true, value, appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
}

function* laterOf({ values }: Expected): Generator<ClientResponse> {
  for (const value of values) yield responseOf(value);
}

/** Everything that came under each transaction, in order. */
function receivedIn(bytes: Uint8Array): Map<string, Uint8Array[]> {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const received = new Map<string, Uint8Array[]>();
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family !== "response" || packet.message.type !== "GetResponse") continue;
    const { transactionId } = packet.envelope;
    received.set(transactionId, [...received.get(transactionId) ?? [], packet.message.value]);
  }
  reader.end();
  return received;
}

/** Answers of one to three responses of these sizes, `ROUNDS` times. */
function expectedOf(sizes: readonly number[]): Expected[] {
  return Array.from({ length: ROUNDS }, (_, round) =>
    sizes.map((size, at) => {
      const id = `r${round}-${at}`;
      return { id, values: Array.from({ length: 1 + at % 3 }, (_, part) => valueOf(id, part, size)) };
    })).flat();
}

for (const limit of LIMITS_BYTES) {
  const sizes = [-FRAME_OVERHEAD_BYTES, -1, 0, 1, 2 * limit / 1_024].flatMap((
    more,
  ) => [Math.min(limit + more, MAX_VALUE_BYTES), 10]);
  for (const isReadEarly of [true, false]) {
    const reader = isReadEarly ? "while it reads" : "before it reads anything";
    testOnLoopback(
      `a client is given each answer of about ${limit / 1024} KiB under its own id, ${reader}`,
      async () => {
        using pair = await SocketPair.open();
        const client = clientOn(pair.near, {
          budget: new TurnBudget(512 * 1024, PLATFORM),
          buffers: new AnswerBuffers(),
          unread: new Semaphore(1024 * 1024),
          limits: DEFAULT_LIMITS,
          watch: { during: (_who, _what, step) => step() },
        });
        const expected = expectedOf(sizes);
        let received = isReadEarly ? readToEnd(pair.far) : undefined;
        for (const [at, one] of expected.entries()) {
          client.expectAnswer();
          // Long ones are made when there is room for them, short ones at once; some of each kind the other way round.
          const isLater = (one.values[0]?.length ?? 0) > 10 !== (at % 7 === 0);
          if (client.enqueue(one.id, isLater ? laterOf(one) : [...laterOf(one)])) client.write();
          if (at % 5 === 0) await pause(0);
        }
        received ??= readToEnd(pair.far);
        await told((done) => client.whenAnswered(done));
        pair.near.close();
        const found = receivedIn(await received);
        assertEquals(found.size, expected.length);
        for (const { id, values } of expected) assertEquals(found.get(id), values, id);
      },
    );
  }
}
