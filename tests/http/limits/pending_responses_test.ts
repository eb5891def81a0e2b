/**
 * The room for long answers: who waits, who is let in, and whose connection is closed.
 *
 * @module
 */
import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { type ClientLine, Refusal } from "../../../src/http/mod.ts";
import { OwedAnswer, OwedAnswers } from "../../../src/http/limits/pending_responses.ts";
import { Writers } from "../../../src/http/limits/writers.ts";
import { ManualClock } from "../test_server.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/pending_responses.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ROOM_BYTES = 1_000_000;
/** What one connection may hold. */
const SHARE_BYTES = ROOM_BYTES / 4;
const SHORT_BYTES = 100;
const LIMITS = { frameTimeoutMs: 5_000, idleTimeoutMs: 12_000 };

class Line implements ClientLine {
  closedBecause: string | undefined;

  closeAsStalled(why: string): void {
    this.closedBecause = why;
  }
}

/** What has become of a read so far. */
interface Asked {
  readonly line: Line;
  madeCount: number;
  result?: Uint8Array | OwedAnswer | Refusal;
}

class Room {
  readonly clock = new ManualClock();
  readonly writers = new Writers(this.clock, LIMITS.idleTimeoutMs);
  readonly answers = new OwedAnswers(this.clock, ROOM_BYTES, LIMITS, this.writers);

  /** @param make gets the number of the making, from 1. A number stands for an answer of that length */
  async ask(make: number | ((count: number) => Promise<number>), line = new Line()): Promise<Asked> {
    const asked: Asked = { line, madeCount: 0 };
    const note = (result: NonNullable<Asked["result"]>) => asked.result = result;
    this.answers.make(line, SHORT_BYTES, async () => {
      asked.madeCount++;
      return new Uint8Array(typeof make === "number" ? make : await make(asked.madeCount));
    }).then(note, note);
    await settled();
    return asked;
  }

  /** Four connections, each with all that it may hold. */
  async fill(): Promise<[Asked, Asked, Asked, Asked]> {
    const ask = () => this.ask(SHARE_BYTES);
    return [await ask(), await ask(), await ask(), await ask()];
  }

  write(line: Line, done = Promise.resolve()): Promise<void> {
    return this.writers.whileWriting(line, () => done);
  }

  async passSeconds(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.clock.pass(1_000);
      await settled();
    }
  }
}

function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve));
}

function owedBy({ result }: Asked): OwedAnswer {
  assertInstanceOf(result, OwedAnswer);
  return result;
}

async function take(asked: Asked): Promise<void> {
  owedBy(asked).settle();
  await settled();
}

Deno.test("a long answer comes in pieces of its own memory, and counts until it is settled", async () => {
  const room = new Room();
  const asked = await room.ask(150_000);
  const owed = owedBy(asked);
  const pieces = [owed.nextPiece(), owed.nextPiece(), owed.nextPiece(), owed.nextPiece()];
  assertEquals(pieces.map((piece) => piece?.buffer.byteLength), [65_536, 65_536, 18_928, undefined]);
  assertEquals([asked.madeCount, room.answers.bytes], [1, 150_000]);
  owed.settle();
  owed.settle();
  assertEquals([room.answers.bytes, room.clock.timerCount], [0, 0]);
});

Deno.test("without room long answers wait in their order and are made again; short ones do not wait", async () => {
  const room = new Room();
  const [first] = await room.fill();
  const [early, late] = [await room.ask(SHARE_BYTES), await room.ask(SHORT_BYTES + 1)];
  assertEquals((await room.ask(SHORT_BYTES)).result, new Uint8Array(SHORT_BYTES));
  assertEquals([early.result, late.result, room.answers.bytes], [undefined, undefined, ROOM_BYTES]);
  await take(first);
  assertEquals([early.madeCount, late.result, room.answers.bytes], [2, undefined, ROOM_BYTES]);
  await take(early);
  assertEquals(owedBy(late).byteCount, SHORT_BYTES + 1);
});

Deno.test("an answer that is short or fails the second time gives its room back", async () => {
  const room = new Room();
  const [first] = await room.fill();
  const shrunk = await room.ask((count) => Promise.resolve(count === 1 ? SHARE_BYTES : 1));
  const failure = new Refusal("notDone", "nobody leads");
  const failed = await room.ask((count) =>
    count === 1 ? Promise.resolve(SHARE_BYTES) : Promise.reject(failure)
  );
  await take(first);
  assertEquals([shrunk.result, failed.result], [new Uint8Array(1), failure]);
  assertEquals(room.answers.bytes, 3 * SHARE_BYTES);
});

Deno.test("a connection that holds its share waits alone, is not closed for that, and is refused after 20 s", async () => {
  const room = new Room();
  const { line } = await room.ask(SHARE_BYTES);
  const more = await room.ask(1_000, line);
  assertEquals(owedBy(await room.ask(1_000)).byteCount, 1_000);
  await room.passSeconds(19);
  assertEquals(more.result, undefined);
  await room.passSeconds(1);
  assertInstanceOf(more.result, Refusal);
  assertEquals([more.result.status, line.closedBecause, room.clock.timerCount], [503, undefined, 0]);
});

Deno.test("answers that are longer than a share go one at a time, and do not stop shorter ones", async () => {
  const room = new Room();
  const [first, second] = [await room.ask(3 * ROOM_BYTES), await room.ask(SHARE_BYTES + 1)];
  assertEquals([second.result, room.answers.bytes], [undefined, SHARE_BYTES]);
  assertEquals(owedBy(await room.ask(SHARE_BYTES)).byteCount, SHARE_BYTES);
  await take(first);
  assertEquals(owedBy(second).byteCount, SHARE_BYTES + 1);
});

Deno.test("who takes nothing is closed only while others wait, and later if he has written", async () => {
  const room = new Room();
  const [deaf, writer, slow, other] = await room.fill();
  for (const { line } of [writer, other]) await room.write(line);
  await room.passSeconds(30);
  const waiting = [await room.ask(SHARE_BYTES), await room.ask(SHARE_BYTES)];
  const passReading = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      for (const { result } of [slow, ...waiting]) if (result instanceof OwedAnswer) result.nextPiece();
      await room.passSeconds(1);
    }
  };
  await passReading(5);
  assertEquals(deaf.line.closedBecause, undefined);
  await passReading(1);
  golden("stalled-reader", deaf.line.closedBecause ?? "");
  assertEquals(waiting.map(({ madeCount }) => madeCount), [2, 1]);
  await passReading(6);
  assertEquals(writer.line.closedBecause, undefined);
  await passReading(1);
  golden("stalled-writer", writer.line.closedBecause ?? "");
  assertEquals([waiting.map(({ madeCount }) => madeCount), slow.line.closedBecause], [[2, 2], undefined]);
});

Deno.test("a connection is not closed while it writes, for its client would write again", async () => {
  const room = new Room();
  const [busy, waiting, ...others] = await room.fill();
  void room.write(waiting.line, new Promise(() => {}));
  await room.ask(SHARE_BYTES);
  for (let second = 0; second < 19; second++) {
    await room.write(busy.line);
    for (const other of others) owedBy(other).nextPiece();
    await room.passSeconds(1);
  }
  assertEquals([busy.line.closedBecause, waiting.line.closedBecause], [undefined, undefined]);
});

Deno.test("only those are closed who are in the way, the longest first", async () => {
  const room = new Room();
  const paused = await room.ask(1_000);
  const oversized = await room.ask(2 * SHARE_BYTES);
  const next = await room.ask(2 * SHARE_BYTES);
  await room.passSeconds(6);
  golden("stalled-reader", oversized.line.closedBecause ?? "");
  assertEquals([next.madeCount, paused.line.closedBecause], [2, undefined]);

  await room.ask(SHARE_BYTES);
  await room.ask(SHARE_BYTES);
  const last = await room.ask(1_000);
  await room.passSeconds(6);
  golden("stalled-reader", next.line.closedBecause ?? "");
  assertEquals([last.madeCount, paused.line.closedBecause], [2, undefined]);
});

Deno.test("a frame that is not taken does not keep the longest answer from its connection", async () => {
  const room = new Room();
  const { line } = await room.ask(1_000);
  assertEquals(owedBy(await room.ask(3 * ROOM_BYTES, line)).byteCount, 3 * ROOM_BYTES);
});

Deno.test("a client is not closed because the store is slow to answer again", async () => {
  const room = new Room();
  const [first, ...others] = await room.fill();
  for (const { line } of others) await room.write(line);
  const patient = await room.ask((count) =>
    count === 1 ? Promise.resolve(SHARE_BYTES) : new Promise(() => {})
  );
  await room.ask(SHARE_BYTES);
  await take(first);
  await room.passSeconds(10);
  assertEquals([patient.madeCount, patient.line.closedBecause], [2, undefined]);
});

Deno.test("those who wait are refused when the node stops", async () => {
  const room = new Room();
  await room.fill();
  const waiting = await room.ask(1_000);
  room.answers.close();
  await settled();
  assert(waiting.result instanceof Refusal && waiting.result.status === 503);
  assertEquals(room.clock.timerCount, 0);
});

Deno.test("whoever makes an answer is told whether room is held for it", async () => {
  const room = new Room();
  const [first] = await room.fill();
  const told: boolean[] = [];
  const made = room.answers.make(new Line(), SHORT_BYTES, (isAgain) => {
    told.push(isAgain);
    return Promise.resolve(new Uint8Array(SHARE_BYTES));
  });
  await settled();
  assertInstanceOf(first.result, OwedAnswer);
  first.result.settle();
  await made;
  assertEquals(told, [false, true]);
});
