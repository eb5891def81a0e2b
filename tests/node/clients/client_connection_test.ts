import { assertEquals } from "@std/assert";
import { Counter } from "../../../examples/counter/counter.ts";
import { ByteWriter, type ClientResponse, PacketReader, STORE_QUESTIONS } from "../../../packraft/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { AnswerBuffers } from "../../../src/node/clients/response_buffers.ts";
import { Semaphore } from "../../../src/node/net/semaphore.ts";
import { ClientConnection, type SharedWriting } from "../../../src/node/clients/client_connection.ts";
import { TurnBudget } from "../../../src/node/loop/loop_budget.ts";
import { NewsStream } from "../../../src/replica/requests/watch_stream.ts";
import { answersTo } from "../../../src/replica/requests/query_responses.ts";
import { clientOn } from "../client_on.ts";
import {
  countToEnd,
  pause,
  PLATFORM,
  readToEnd,
  SocketPair,
  testOnLoopback,
  told,
  until,
} from "../loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/client_connection.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** More than the sockets of both ends hold. */
const FLOOD_BYTES = 32 * 1024 * 1024;
const MAX_IN_FLIGHT = 4_096;
const UNWATCHED: SharedWriting["watch"] = { during: (_who, _what, step) => step() };

function connectionOn(
  pair: SocketPair,
  {
    budget = new TurnBudget(Infinity, PLATFORM),
    unread = new Semaphore(Infinity),
    buffers = new AnswerBuffers(),
    watch = UNWATCHED,
  }: Partial<
    SharedWriting
  > = {},
): ClientConnection {
  return clientOn(pair.near, { budget, unread, buffers, limits: DEFAULT_LIMITS, watch });
}

/** As the listener does it: what is answered in one turn leaves after it. */
function answer(client: ClientConnection, id: string, responses: Iterable<ClientResponse>): void {
  if (client.enqueue(id, responses)) queueMicrotask(() => client.write());
}

function pong(node: number): ClientResponse {
  return { type: "PingResponse", node, role: "leader", leader: 1 };
}

/** An answer of many responses, as a walk over all pairs is; `made` counts those that were asked for. */
function* flood(made: { count: number }): Generator<ClientResponse> {
  const value = new Uint8Array(64 * 1024);
  for (let bytes = 0; bytes < FLOOD_BYTES; bytes += value.length) {
    made.count++;
    yield { type: "GetResponse", found: true, value, appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
  }
}

/** Which node's PingResponses came under which transaction. */
function pongsIn(bytes: Uint8Array): string[] {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const seen: string[] = [];
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family !== "response" || packet.message.type !== "PingResponse") continue;
    seen.push(`${packet.envelope.transactionId}: ${packet.message.node}`);
  }
  reader.end();
  return seen;
}

testOnLoopback(
  "ClientConnection.write() sends what was answered at once, and what follows by itself",
  async () => {
    using pair = await SocketPair.open();
    const client = connectionOn(pair);
    for (let i = 0; i < 3; i++) client.expectAnswer();
    assertEquals(client.enqueue("a", [pong(1)]), true);
    assertEquals(client.enqueue("b", [pong(2)]), false, "it is to be written already");
    client.write();
    assertEquals(client.enqueue("c", [pong(3)]), false, "it is being written");
    await told((done) => client.whenAnswered(done));
    pair.near.close();
    assertEquals(pongsIn(await readToEnd(pair.far)), ["a: 1", "b: 2", "c: 3"]);
  },
);

testOnLoopback("ClientConnection writes the frames of all answers", async () => {
  using pair = await SocketPair.open();
  const client = connectionOn(pair);
  for (let i = 0; i < 3; i++) client.expectAnswer();
  answer(client, "a", [pong(1), pong(2)]);
  answer(client, "b", [].values());
  answer(client, "c", [pong(3)].values());
  answer(client, "d", [pong(4)]);
  await told((done) => client.whenAnswered(done));
  pair.near.close();
  assertEquals(pongsIn(await readToEnd(pair.far)).sort(), ["a: 1", "a: 2", "c: 3", "d: 4"]);
});

testOnLoopback("ClientConnection makes no frames before there is room for them, and then all", async () => {
  using pair = await SocketPair.open();
  const client = connectionOn(pair);
  const made = { count: 0 };
  client.expectAnswer();
  answer(client, "a", flood(made));
  await pause(50);
  // Between two writes it may wait for its turn, and then no write is untaken.
  await until(() => client.untakenSinceMs !== undefined, "a write waits");
  const madeUnread = made.count;
  assertEquals(
    madeUnread * 64 * 1024 < FLOOD_BYTES / 2,
    true,
    `${madeUnread} frames made for who reads nothing`,
  );
  assertEquals(client.isOwedAnAnswer(), true);
  const counted = countToEnd(pair.far);
  await told((done) => client.whenDrained(done));
  assertEquals([client.isOwedAnAnswer(), client.untakenSinceMs], [false, undefined]);
  pair.near.close();
  assertEquals(await counted > FLOOD_BYTES, true, "all of it arrives");
});

testOnLoopback(
  "told((done) => ClientConnection.whenDrained(done)) and answered() wait for what they say",
  async () => {
    using pair = await SocketPair.open();
    const client = connectionOn(pair);
    const log: string[] = [];
    client.expectAnswer();
    client.expectAnswer();
    const answered = told((done) => client.whenAnswered(done)).then(() => log.push("answered"));
    answer(client, "b", [pong(1)]);
    await told((done) => client.whenDrained(done)).then(() => log.push("drained"));
    await pause(5);
    assertEquals(log, ["drained"], "one request is unanswered yet");
    answer(client, "b", [pong(2)]);
    await answered;
    assertEquals(log, ["drained", "answered"]);
    await told((done) => client.whenAnswered(done)); // and at once from then on
  },
);

testOnLoopback(
  "ClientConnection.whenRoomForMore() holds back whoever has too many requests under way",
  async () => {
    using pair = await SocketPair.open();
    const client = connectionOn(pair);
    for (let i = 1; i < MAX_IN_FLIGHT; i++) client.expectAnswer();
    assertEquals(client.hasRoomForMore, true);
    client.expectAnswer();
    let hasRoom = false;
    const room = told((done) => client.whenRoomForMore(done)).then(() => hasRoom = true);
    await pause(5);
    assertEquals(hasRoom, false);
    answer(client, "b", [pong(1)]);
    await room;
    assertEquals([hasRoom, client.hasRoomForMore], [true, true]);
    await told((done) => client.whenDrained(done));
  },
);

testOnLoopback("ClientConnection.close() ends all waiting, also in the middle of a write", async () => {
  using pair = await SocketPair.open();
  const client = connectionOn(pair);
  const made = { count: 0 };
  for (let i = 0; i < MAX_IN_FLIGHT; i++) client.expectAnswer();
  const waits = [told((done) => client.whenRoomForMore(done)), told((done) => client.whenAnswered(done))];
  answer(client, "a", flood(made));
  waits.push(told((done) => client.whenDrained(done)));
  await pause(20);
  client.close();
  await Promise.all(waits);
  const madeThen = made.count;
  answer(client, "b", [pong(1)]);
  await pause(5);
  assertEquals(made.count, madeThen, "nothing more is made for a client that has gone");
  assertEquals(client.hasRoomForMore, true);
  await told((done) => client.whenAnswered(done)); // and at once from then on
  await told((done) => client.whenDrained(done));
});

testOnLoopback(
  "ClientConnection closes itself when the client goes while it is being written to",
  async () => {
    using pair = await SocketPair.open();
    const client = connectionOn(pair);
    client.expectAnswer();
    answer(client, "a", flood({ count: 0 }));
    await pause(20);
    pair.far.close(); // with unread bytes: a reset
    await told((done) => client.whenAnswered(done));
    let reading: unknown;
    await pair.near.read(new Uint8Array(1)).catch((error) => reading = error);
    assertEquals(reading instanceof Deno.errors.BadResource, true, "its socket is given back");
    await until(() => client.hasRoomForMore, "it holds nobody back");
  },
);

testOnLoopback(
  "ClientConnections make no more of long answers in a turn than their budget, all together",
  async () => {
    const budget = new TurnBudget(256 * 1024, PLATFORM);
    const pairs = [await SocketPair.open(), await SocketPair.open(), await SocketPair.open()];
    const made = { count: 0 };
    let most = 0;
    let before = 0;
    const turns = setInterval(() => {
      most = Math.max(most, made.count - before);
      before = made.count;
    }, 0);
    const reading = pairs.map(({ far }) => countToEnd(far));
    await Promise.all(pairs.map(async (pair) => {
      const client = connectionOn(pair, { budget });
      client.expectAnswer();
      answer(client, "a", flood(made));
      await told((done) => client.whenAnswered(done));
      pair.near.close();
    }));
    clearInterval(turns);
    for (const count of await Promise.all(reading)) assertEquals(count > FLOOD_BYTES, true);
    // What is made at once is a quarter of a MiB, in pages of 64 KiB; a turn of the test may be two of the loop.
    assertEquals(most <= 16, true, `${most} pages of ${made.count} in one turn`);
    for (const pair of pairs) pair[Symbol.dispose]();
  },
);

testOnLoopback(
  "ClientConnection makes no more of long answers while too much is unread, and short ones pass by",
  async () => {
    using stalled = await SocketPair.open();
    using waiting = await SocketPair.open();
    const shared = { unread: new Semaphore(1), budget: new TurnBudget(Infinity, PLATFORM) };
    const [first, second] = [connectionOn(stalled, shared), connectionOn(waiting, shared)];
    const [made, madeLater] = [{ count: 0 }, { count: 0 }];
    first.expectAnswer();
    answer(first, "stalled", flood(made));
    await until(() => !shared.unread.hasCapacity && made.count > 0, "the first takes the room");
    // Until its socket is full, it has the room again and again.
    for (let before = -1; before < made.count; await pause(20)) before = made.count;
    for (let i = 0; i < 2; i++) second.expectAnswer();
    answer(second, "long", flood(madeLater));
    answer(second, "short", [pong(7)]);
    const got = new Uint8Array(1_000);
    const count = await waiting.far.read(got) ?? 0;
    assertEquals(pongsIn(got.subarray(0, count)), ["short: 7"]);
    assertEquals([madeLater.count, second.hasRoomForMore], [0, true]);
    const all = countToEnd(waiting.far);
    stalled.near.close();
    await told((done) => second.whenAnswered(done));
    assertEquals(madeLater.count, FLOOD_BYTES / (64 * 1024));
    assertEquals(shared.unread.hasCapacity, true, "nothing is left of either");
    waiting.near.close();
    assertEquals(await all > FLOOD_BYTES, true);
  },
);

testOnLoopback("a client that has taken all, and waits for room that others hold, is not late", async () => {
  using pair = await SocketPair.open();
  const unread = new Semaphore(FLOOD_BYTES);
  const client = connectionOn(pair, { unread });
  const all = countToEnd(pair.far);
  client.expectAnswer();
  client.enqueue("long", flood({ count: 0 }));
  client.write();
  unread.adjust(FLOOD_BYTES);
  await until(() => unread.hasWaiters, "it waits for room");
  assertEquals([client.offeredSinceMs, client.untakenSinceMs], [undefined, undefined]);
  client.close();
  await all;
});

testOnLoopback("the refusal of a stranger is not owed, so it keeps no place", async () => {
  using pair = await SocketPair.open();
  const client = connectionOn(pair);
  client.expectAnswer();
  assertEquals(client.isOwedAnAnswer(), true);
  client.identity = undefined;
  assertEquals(client.isOwedAnAnswer(), false);
  client.close();
});

testOnLoopback("ClientConnection has each piece of a long answer watched, under its own name", async () => {
  using pair = await SocketPair.open();
  const seen = new Set<string>();
  let madeOutside = 0;
  let isWatched = false;
  const during: SharedWriting["watch"]["during"] = (who, what, step) => {
    seen.add(`${who}: ${what}`);
    isWatched = true;
    const result = step();
    isWatched = false;
    return result;
  };
  const client = connectionOn(pair, { watch: { during } });
  const all = countToEnd(pair.far);
  client.expectAnswer();
  answer(
    client,
    "long",
    function* () {
      for (const response of flood({ count: 0 })) {
        if (!isWatched) madeOutside++;
        yield response;
      }
    }(),
  );
  await told((done) => client.whenAnswered(done));
  pair.near.close();
  await all;
  assertEquals(madeOutside, 0);
  golden("stall-context", [...seen].join("\n"));
});

testOnLoopback(
  "a client that watches still gets one request at a time where others leave no room",
  async () => {
    using pair = await SocketPair.open();
    const client = connectionOn(pair, { unread: new Semaphore(0) });
    const question = new ByteWriter();
    question.raw(Uint8Array.of(0, STORE_QUESTIONS.watch.number));
    STORE_QUESTIONS.watch.schema.write(question, {
      space: "",
      keys: [Uint8Array.of(1)],
      ranges: [],
      afterVersion: 0,
    });
    client.expectAnswer();
    client.tell("watch", new NewsStream(new Store(), question.finish()), () => {}, () => {});
    assertEquals(client.hasRoomForMore, true);
    client.expectAnswer();
    assertEquals(client.hasRoomForMore, false);
    client.close();
  },
);

testOnLoopback(
  "ClientConnection keeps no buffer when its answers have left, and the next one uses it",
  async () => {
    using pair = await SocketPair.open();
    const shared = { buffers: new AnswerBuffers(), unread: new Semaphore(Infinity) };
    const client = connectionOn(pair, shared);
    for (let i = 0; i < 1_000; i++) {
      client.expectAnswer();
      answer(client, `${i}`, [pong(1)]);
    }
    const { owedBytes } = client;
    assertEquals(shared.unread.used >= owedBytes, true);
    await told((done) => client.whenAnswered(done));
    assertEquals([shared.unread.used, shared.buffers.take().capacity >= owedBytes], [0, true]);
    client.close();
  },
);

Deno.test("AnswerBuffers keeps 4 MiB of free buffers at most, and no very long one", () => {
  const buffers = new AnswerBuffers();
  const writers = [2_000_000, ...new Array(100).fill(100_000)].map((bytes) => {
    const writer = buffers.take();
    writer.zeros(bytes);
    return writer;
  });
  for (const writer of writers) buffers.giveBack(writer);
  const kept = writers.map(() => buffers.take().capacity).filter((bytes) => bytes > 0);
  assertEquals([kept.length, Math.max(...kept) < 200_000], [40, true]);
});

testOnLoopback("answers that are short and slow to make get a turn each, and all arrive", async () => {
  using pair = await SocketPair.open();
  let [nowMs, turn] = [0, 0];
  const after = (ms: number, run: () => void) =>
    PLATFORM.after(ms, () => {
      turn++;
      run();
    });
  const client = connectionOn(pair, { budget: new TurnBudget(Infinity, { now: () => nowMs, after }) });
  function* slowly(): Generator<ClientResponse> {
    nowMs += 5;
    yield pong(turn);
  }
  for (const id of ["a", "b", "c"]) {
    client.expectAnswer();
    answer(client, id, slowly());
  }
  await told((done) => client.whenAnswered(done));
  pair.near.close();
  assertEquals(pongsIn(await readToEnd(pair.far)), ["a: 0", "b: 1", "c: 2"]);
});

testOnLoopback(
  "of many short answers and much short news, a turn makes only as many as it has time for",
  async () => {
    let madeCount = 0;
    const next = () => madeCount++ < 100_000 ? Uint8Array.of(1) : undefined;
    const machine = Object.assign(new Counter(), {
      *query() {
        for (let answer = next(); answer !== undefined; answer = next()) yield answer;
      },
      subscribe: () => ({ next, end() {} }),
    });
    const seen = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
    const askings = [
      (client: ClientConnection) => client.enqueue("a", answersTo(new Uint8Array(), machine, () => seen)),
      (client: ClientConnection) =>
        client.tell("b", new NewsStream(new ReplicatedState(machine), new Uint8Array()), () => {}, () => {}),
    ];
    for (const ask of askings) {
      using pair = await SocketPair.open();
      // Each takes two microseconds.
      const budget = new TurnBudget(Infinity, { now: () => madeCount / 500, after: () => () => {} });
      const client = connectionOn(pair, { budget });
      madeCount = 0;
      client.expectAnswer();
      ask(client);
      client.write();
      client.close();
      assertEquals(madeCount, 2_048);
    }
  },
);
