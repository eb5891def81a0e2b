import { assertEquals, assertRejects } from "@std/assert";
import { encodePacket, type Packet, PacketReader, PackraftError } from "../../../packraft/mod.ts";
import { LargeBuffers } from "../../../src/node/net/large_buffers.ts";
import {
  PacketIntake,
  type PacketUser,
  READ_BYTES_PER_TURN,
  SharedReading,
} from "../../../src/node/net/packet_receiver.ts";
import { TurnBudget } from "../../../src/node/loop/loop_budget.ts";
import { SocketStream } from "../../../src/platform/deno/net/socket_stream.ts";
import { pause, PLATFORM, SocketPair, testOnLoopback, until, writeAll } from "../loopback.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
const unlimited = new SharedReading(new TurnBudget(Infinity, PLATFORM));

/** Reads packets until the other side closes. Whoever takes one may say until when he wants no more. */
function readPackets(
  connection: Deno.TcpConn,
  reader: PacketReader,
  take: (packet: Packet) => Promise<void> | void,
  { heard }: Pick<PacketUser, "heard">,
  shared: SharedReading,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const stream = new SocketStream(connection);
  const intake: PacketIntake = new PacketIntake(stream, reader, {
    handle: (packet) => {
      const wait = take(packet);
      void wait?.then(intake.resume);
      return wait === undefined;
    },
    heard,
    finished: (error) => error === undefined ? resolve() : reject(error),
  }, shared);
  stream.begin({
    came: (byteCount) => intake.came(byteCount),
    taken: () => {},
    ended: (reason) => {
      intake.close();
      reject(reason);
    },
  });
  intake.readOn();
  return promise;
}

testOnLoopback(
  "PacketIntake gives packets whole however they are cut, and keeps no one waiting for the rest",
  async () => {
    using pair = await SocketPair.open();
    const value = new Uint8Array(200_000).fill(7);
    const put = {
      type: "PutRequest",
      clientId: new Uint8Array(16),
      sequence: 1,
      answeredUpTo: 0,
      key: new Uint8Array([1]),
      value,
    } as const;
    const big = encodePacket({ family: "request", envelope: { transactionId: "big" }, message: put });
    const small = encodePacket({
      family: "request",
      envelope: { transactionId: "s" },
      message: { type: "PingRequest" },
    });
    const taken: string[] = [];
    const heard: string[] = [];
    const reading = readPackets(
      pair.near,
      new PacketReader(),
      (packet) => {
        if (packet.family === "request") taken.push(packet.envelope.transactionId);
        if (packet.message.type === "PutRequest") assertEquals(packet.message.value, value);
      },
      { heard: (isWhole, pendingBytes) => heard.push(`${isWhole} ${pendingBytes}`) },
      unlimited,
    );
    for (const piece of [small, big.subarray(0, 50_000), big.subarray(50_000), small]) {
      await writeAll(pair.far, piece);
    }
    await pair.far.closeWrite();
    await reading;
    assertEquals(taken, ["s", "big", "s"]);
    assertEquals(heard.at(-1), "true 0");
  },
);

testOnLoopback("PacketIntake hands over no more until it is told to go on", async () => {
  using pair = await SocketPair.open();
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  const room = Promise.withResolvers<void>();
  let taken = 0;
  const reading = readPackets(
    pair.near,
    new PacketReader(),
    () => {
      taken++;
      return taken === 2 ? room.promise : undefined;
    },
    { heard: () => {} },
    unlimited,
  );
  await writeAll(pair.far, new Uint8Array([...ping, ...ping, ...ping]));
  await pair.far.closeWrite();
  await until(() => taken >= 2, "two are taken");
  await pause(5);
  assertEquals(taken, 2);
  room.resolve();
  await reading;
  assertEquals(taken, 3);
});

testOnLoopback("who sends one packet at a time does not wait for those who send thousands", async () => {
  using pair = await SocketPair.open();
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  // Others have used up the budget, and it is never renewed.
  const budget = new TurnBudget(1, { now: () => 0, after: () => () => {} });
  budget.spend(1);
  let taken = 0;
  const take = () => void taken++;
  void readPackets(
    pair.near,
    new PacketReader(),
    take,
    { heard: () => {} },
    new SharedReading(budget),
  );
  for (const expected of [1, 2, 3]) {
    await writeAll(pair.far, ping);
    await until(() => taken === expected, `packet ${expected} is taken`);
  }
  const many = new Uint8Array(ping.length * 50);
  for (let i = 0; i < 50; i++) many.set(ping, i * ping.length);
  await writeAll(pair.far, many);
  await until(() => taken === 5, "two of many are taken");
  await pause(5);
  assertEquals(taken, 5);
});

testOnLoopback("PacketIntake leaves what is more than the budget of a turn to the next one", async () => {
  using pair = await SocketPair.open();
  const bytes = 16 * 1024 * 1024;
  const first = encodePacket({
    family: "request",
    envelope: { transactionId: "t" },
    message: { type: "GetRequest", key: new Uint8Array(1_000), mode: "leader" },
  });
  const flood = new Uint8Array(Math.ceil(bytes / first.length) * first.length);
  for (let offset = 0; offset < flood.length; offset += first.length) flood.set(first, offset);
  let [read, before, most] = [0, 0, 0];
  const turns = setInterval(() => {
    most = Math.max(most, read - before);
    before = read;
  }, 0);
  const heard = { heard: () => {} };
  const take = () => void (read += first.length);
  const reading = readPackets(
    pair.near,
    new PacketReader(),
    take,
    heard,
    new SharedReading(new TurnBudget(100_000, PLATFORM)),
  );
  await writeAll(pair.far, flood);
  await pair.far.closeWrite();
  await reading;
  clearInterval(turns);
  assertEquals(read, flood.length);
  // A read is of 256 KiB at most; a turn of the test may be two of the loop.
  assertEquals(most <= 3 * 256 * 1024, true, `${most} B in one turn`);
});

testOnLoopback(
  "PacketIntake hands over some thousand packets in one turn, of all connections together",
  async () => {
    const ping = encodePacket({
      family: "request",
      envelope: { transactionId: "" },
      message: { type: "PingRequest" },
    });
    const flood = new Uint8Array(ping.length * 200);
    for (let at = 0; at < flood.length; at += ping.length) flood.set(ping, at);
    const shared = new SharedReading(new TurnBudget(READ_BYTES_PER_TURN, PLATFORM));
    const handedOver = new Map<number, number>();
    let turn = 0;
    const turns = setInterval(() => turn++, 0);
    const take = () => void handedOver.set(turn, (handedOver.get(turn) ?? 0) + 1);
    await Promise.all(Array.from({ length: 100 }, async () => {
      using pair = await SocketPair.open();
      const reading = readPackets(pair.near, new PacketReader(), take, { heard: () => {} }, shared);
      await writeAll(pair.far, flood);
      await pair.far.closeWrite();
      await reading;
    }));
    clearInterval(turns);
    const counts = [...handedOver.values()];
    assertEquals(counts.reduce((sum, count) => sum + count, 0), 20_000);
    // A turn of the test may be two of the loop.
    assertEquals(Math.max(...counts) <= 2 * 2_048, true, `${Math.max(...counts)} in one turn`);
  },
);

testOnLoopback(
  "PacketIntake has a large buffer only while much is coming, and does without if there is none",
  async () => {
    const put = (sizeBytes: number) =>
      encodePacket({
        family: "request",
        envelope: { transactionId: "" },
        message: {
          type: "PutRequest",
          clientId: new Uint8Array(16),
          sequence: 1,
          answeredUpTo: 0,
          key: new Uint8Array(1),
          value: new Uint8Array(sizeBytes),
        },
      });
    let [taken, givenBack] = [0, 0];
    const buffers = new class extends LargeBuffers {
      override take() {
        return taken++ % 2 === 0 ? super.take() : undefined;
      }
      override giveBack(buffer: Uint8Array<ArrayBuffer>): void {
        givenBack++;
        super.giveBack(buffer);
      }
    }();
    using pair = await SocketPair.open();
    let count = 0;
    let pendingBytes = 0;
    const heard = { heard: (_: boolean, pending: number) => void (pendingBytes = pending) };
    const reading = readPackets(
      pair.near,
      new PacketReader(),
      () => void count++,
      heard,
      new SharedReading(unlimited.budget, buffers),
    );
    const long = put(1024 * 1024);
    for (let round = 0; round < 3; round++) await writeAll(pair.far, long);
    await writeAll(pair.far, long.subarray(0, 700_001));
    await until(() => count === 3 && pendingBytes === 700_001, "all that was sent is read");
    // However much the last read brought, this one is short.
    await writeAll(pair.far, long.subarray(700_001, 700_002));
    await until(() => pendingBytes === 700_002, "one more byte is read");
    await pause(5);
    const isAllBack = givenBack === Math.ceil(taken / 2);
    pair.far.close();
    await assertRejects(() => reading);
    assertEquals([taken > 0, isAllBack], [true, true], `${taken} taken, ${givenBack} given back`);
  },
);

Deno.test("LargeBuffers has only a few", () => {
  const buffers = new LargeBuffers();
  const taken = Array.from({ length: 100 }, () => buffers.take()).filter((buffer) => buffer !== undefined);
  assertEquals(taken.length, 32);
  buffers.giveBack(taken[0] ?? new Uint8Array());
  assertEquals(buffers.take(), taken[0]);
  assertEquals(buffers.take(), undefined);
});

testOnLoopback("PacketIntake gives back what a batch was read into when the connection ends", async () => {
  const shared = new SharedReading(unlimited.budget);
  const batch = encodePacket({
    family: "request",
    envelope: { transactionId: "" },
    message: { type: "SubmitRequest", ...SESSION, command: new Uint8Array(20_000) },
  });
  for (let round = 0; round < 200; round++) {
    using pair = await SocketPair.open();
    const reading = readPackets(pair.near, new PacketReader(), () => {}, { heard: () => {} }, shared);
    await writeAll(pair.far, batch);
    await pair.far.closeWrite();
    await reading;
  }
  const free = Array.from({ length: 200 }, () => shared.batchBuffers.take()).filter((one) =>
    one !== undefined
  );
  assertEquals(free.length, 128);
});

testOnLoopback("PacketIntake tells of an incomplete frame at the end", async () => {
  using pair = await SocketPair.open();
  await pair.far.write(new Uint8Array([1]));
  await pair.far.closeWrite();
  await assertRejects(
    () => readPackets(pair.near, new PacketReader(), () => {}, { heard: () => {} }, unlimited),
    PackraftError,
  );
});

/** How many bytes are read in a turn that may read 100,000, by a connection that has only its first buffer. */
function readInOneTurn(bytes: Uint8Array): number {
  const budget = new TurnBudget(100_000, { now: () => 0, after: () => () => {} });
  const none = new LargeBuffers(0, 0);
  let readBytes = 0;
  const read = (buffer: Uint8Array) => {
    const piece = bytes.subarray(readBytes, readBytes + buffer.length);
    buffer.set(piece);
    readBytes += piece.length;
    intake.came(piece.length || null);
  };
  const intake: PacketIntake = new PacketIntake(
    { remoteHost: "", localHost: "", read, begin() {}, write() {}, close() {} },
    new PacketReader(),
    { handle: () => true, heard() {}, finished() {} },
    new SharedReading(budget, none, none),
  );
  intake.readOn();
  return readBytes;
}

Deno.test("short reads count towards the budget of a turn, and so does each put of a frame", () => {
  const packet = { family: "request", envelope: { transactionId: "t" } } as const;
  const pair = { key: Uint8Array.of(1), value: new Uint8Array(1_000_000) };
  const long = encodePacket({ ...packet, message: { type: "PutRequest", ...SESSION, ...pair } });
  assertEquals(readInOneTurn(long), 7 * 16_384);
  const pairs = new Array(512).fill({ ...pair, value: new Uint8Array() });
  const many = encodePacket({ ...packet, message: { type: "PutManyRequest", ...SESSION, pairs } });
  assertEquals(readInOneTurn(long.map((_, at) => many[at % many.length] ?? 0)), 16_384);
});

Deno.test("of hundreds that wait for the next turn, only as many begin to read as it has room for", () => {
  const renewals: (() => void)[] = [];
  const after = (_ms: number, run: () => void) => (renewals.push(run), () => {});
  const shared = new SharedReading(new TurnBudget(100_000, { now: () => 0, after }));
  const message = {
    type: "PutRequest",
    ...SESSION,
    key: Uint8Array.of(1),
    value: new Uint8Array(50_000),
  } as const;
  const start = encodePacket({ family: "request", envelope: { transactionId: "t" }, message }).subarray(
    0,
    10_000,
  );
  let readCount = 0;
  const read = (buffer: Uint8Array) => {
    buffer.set(start);
    readCount++;
  };
  for (let i = 0; i < 200; i++) {
    const stream = { remoteHost: "", localHost: "", read, begin() {}, write() {}, close() {} };
    const intake = new PacketIntake(stream, new PacketReader(), {
      handle: () => true,
      heard() {},
      finished() {},
    }, shared);
    intake.readOn();
    intake.came(start.length);
  }
  readCount = 0;
  renewals.shift()?.();
  assertEquals(readCount, 10);
});

Deno.test("a client whose packets wait for the next turn has no incomplete frame, so no time limit closes it", () => {
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  const burst = new Uint8Array(ping.length * 100).map((_, at) => ping[at % ping.length] ?? 0);
  const pieces = [burst.subarray(0, 1), burst.subarray(1)];
  const heard: [boolean, number][] = [];
  const read = (buffer: Uint8Array) => {
    const piece = pieces.shift() ?? new Uint8Array(0);
    buffer.set(piece);
    intake.came(piece.length || null);
  };
  const intake: PacketIntake = new PacketIntake(
    { remoteHost: "", localHost: "", read, begin() {}, write() {}, close() {} },
    new PacketReader(),
    { handle: () => true, heard: (...news) => heard.push(news), finished() {} },
    new SharedReading(new TurnBudget(10_000, { now: () => 0, after: () => () => {} })),
  );
  intake.readOn();
  assertEquals(heard, [[false, 1], [true, 0]]);
});
