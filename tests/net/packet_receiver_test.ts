import { assertEquals, assertRejects } from "@std/assert";
import { encodePacket, type Packet, PacketReader, PackraftError } from "../../packraft/mod.ts";
import { LargeBuffers } from "../../src/net/large_buffers.ts";
import {
  type PacketHandler,
  PacketReceiver,
  READ_BYTES_PER_ITERATION,
  ReadResources,
} from "../../src/net/packet_receiver.ts";
import { LoopBudget } from "../../src/runtime/loop/loop_budget.ts";
import { SocketStream } from "../../src/runtime/deno/net/socket_stream.ts";
import { pause, PLATFORM, SocketPair, testOnLoopback, until, writeAll } from "../support/loopback.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
const unlimited = new ReadResources(new LoopBudget(Infinity, PLATFORM));

/** Reads packets until EOF. If `onPacket` returns a promise, reading pauses until it resolves. */
function readPackets(
  connection: Deno.TcpConn,
  reader: PacketReader,
  onPacket: (packet: Packet) => Promise<void> | void,
  { recordRead }: Pick<PacketHandler, "recordRead">,
  shared: ReadResources,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const stream = new SocketStream(connection);
  const receiver: PacketReceiver = new PacketReceiver(stream, reader, {
    handle: (packet) => {
      const wait = onPacket(packet);
      void wait?.then(receiver.resume);
      return wait === undefined;
    },
    recordRead,
    onEnd: (error) => error === undefined ? resolve() : reject(error),
  }, shared);
  stream.start({
    onRead: (byteCount) => receiver.onRead(byteCount),
    onWritten: () => {},
    onError: (reason) => {
      receiver.close();
      reject(reason);
    },
  });
  receiver.readNext();
  return promise;
}

testOnLoopback(
  "PacketReceiver reassembles fragmented packets in order",
  async () => {
    using pair = await SocketPair.open();
    const value = new Uint8Array(200_000).fill(7);
    const put = {
      type: "PutRequest",
      clientId: new Uint8Array(16),
      sequence: 1,
      acknowledgedUpTo: 0,
      key: new Uint8Array([1]),
      value,
    } as const;
    const big = encodePacket({ family: "request", envelope: { transactionId: "big" }, message: put });
    const small = encodePacket({
      family: "request",
      envelope: { transactionId: "s" },
      message: { type: "PingRequest" },
    });
    const received: string[] = [];
    const reads: string[] = [];
    const reading = readPackets(
      pair.near,
      new PacketReader(),
      (packet) => {
        if (packet.family === "request") received.push(packet.envelope.transactionId);
        if (packet.message.type === "PutRequest") assertEquals(packet.message.value, value);
      },
      { recordRead: (isComplete, pendingBytes) => reads.push(`${isComplete} ${pendingBytes}`) },
      unlimited,
    );
    for (const chunk of [small, big.subarray(0, 50_000), big.subarray(50_000), small]) {
      await writeAll(pair.far, chunk);
    }
    await pair.far.closeWrite();
    await reading;
    assertEquals(received, ["s", "big", "s"]);
    assertEquals(reads.at(-1), "true 0");
  },
);

testOnLoopback("PacketReceiver delivers nothing while paused", async () => {
  using pair = await SocketPair.open();
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  const resumed = Promise.withResolvers<void>();
  let received = 0;
  const reading = readPackets(
    pair.near,
    new PacketReader(),
    () => {
      received++;
      return received === 2 ? resumed.promise : undefined;
    },
    { recordRead: () => {} },
    unlimited,
  );
  await writeAll(pair.far, new Uint8Array([...ping, ...ping, ...ping]));
  await pair.far.closeWrite();
  await until(() => received >= 2, "two packets are received");
  await pause(5);
  assertEquals(received, 2);
  resumed.resolve();
  await reading;
  assertEquals(received, 3);
});

testOnLoopback("single packets bypass an exhausted read budget, but bursts do not", async () => {
  using pair = await SocketPair.open();
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  // The budget is exhausted and never renewed.
  const budget = new LoopBudget(1, { now: () => 0, after: () => () => {} });
  budget.spend(1);
  let received = 0;
  const onPacket = () => void received++;
  void readPackets(
    pair.near,
    new PacketReader(),
    onPacket,
    { recordRead: () => {} },
    new ReadResources(budget),
  );
  for (const expected of [1, 2, 3]) {
    await writeAll(pair.far, ping);
    await until(() => received === expected, `packet ${expected} is received`);
  }
  const many = new Uint8Array(ping.length * 50);
  for (let i = 0; i < 50; i++) many.set(ping, i * ping.length);
  await writeAll(pair.far, many);
  await until(() => received === 5, "two packets of the burst are received");
  await pause(5);
  assertEquals(received, 5);
});

testOnLoopback("PacketReceiver defers reads over the budget to the next iteration", async () => {
  using pair = await SocketPair.open();
  const bytes = 16 * 1024 * 1024;
  const first = encodePacket({
    family: "request",
    envelope: { transactionId: "t" },
    message: { type: "GetRequest", key: new Uint8Array(1_000), mode: "leader" },
  });
  const flood = new Uint8Array(Math.ceil(bytes / first.length) * first.length);
  for (let offset = 0; offset < flood.length; offset += first.length) flood.set(first, offset);
  let [read, before, maxPerIteration] = [0, 0, 0];
  const iterations = setInterval(() => {
    maxPerIteration = Math.max(maxPerIteration, read - before);
    before = read;
  }, 0);
  const handler = { recordRead: () => {} };
  const onPacket = () => void (read += first.length);
  const reading = readPackets(
    pair.near,
    new PacketReader(),
    onPacket,
    handler,
    new ReadResources(new LoopBudget(100_000, PLATFORM)),
  );
  await writeAll(pair.far, flood);
  await pair.far.closeWrite();
  await reading;
  clearInterval(iterations);
  assertEquals(read, flood.length);
  // A read is at most 256 KiB, and one test interval may span two iterations.
  assertEquals(maxPerIteration <= 3 * 256 * 1024, true, `${maxPerIteration} B in one iteration`);
});

testOnLoopback(
  "PacketReceiver bounds the packets per iteration across all connections",
  async () => {
    const ping = encodePacket({
      family: "request",
      envelope: { transactionId: "" },
      message: { type: "PingRequest" },
    });
    const flood = new Uint8Array(ping.length * 200);
    for (let at = 0; at < flood.length; at += ping.length) flood.set(ping, at);
    const shared = new ReadResources(new LoopBudget(READ_BYTES_PER_ITERATION, PLATFORM));
    const delivered = new Map<number, number>();
    let iteration = 0;
    const iterations = setInterval(() => iteration++, 0);
    const onPacket = () => void delivered.set(iteration, (delivered.get(iteration) ?? 0) + 1);
    await Promise.all(Array.from({ length: 100 }, async () => {
      using pair = await SocketPair.open();
      const reading = readPackets(pair.near, new PacketReader(), onPacket, { recordRead: () => {} }, shared);
      await writeAll(pair.far, flood);
      await pair.far.closeWrite();
      await reading;
    }));
    clearInterval(iterations);
    const counts = [...delivered.values()];
    assertEquals(counts.reduce((sum, count) => sum + count, 0), 20_000);
    // One test interval may span two iterations.
    assertEquals(Math.max(...counts) <= 2 * 2_048, true, `${Math.max(...counts)} packets in one iteration`);
  },
);

testOnLoopback(
  "PacketReceiver holds a large buffer only during bulk transfers, and works without one",
  async () => {
    const put = (sizeBytes: number) =>
      encodePacket({
        family: "request",
        envelope: { transactionId: "" },
        message: {
          type: "PutRequest",
          clientId: new Uint8Array(16),
          sequence: 1,
          acknowledgedUpTo: 0,
          key: new Uint8Array(1),
          value: new Uint8Array(sizeBytes),
        },
      });
    let [acquired, released] = [0, 0];
    const buffers = new class extends LargeBuffers {
      override acquire() {
        return acquired++ % 2 === 0 ? super.acquire() : undefined;
      }
      override release(buffer: Uint8Array<ArrayBuffer>): void {
        released++;
        super.release(buffer);
      }
    }();
    using pair = await SocketPair.open();
    let count = 0;
    let pendingBytes = 0;
    const handler = { recordRead: (_: boolean, pending: number) => void (pendingBytes = pending) };
    const reading = readPackets(
      pair.near,
      new PacketReader(),
      () => void count++,
      handler,
      new ReadResources(unlimited.budget, buffers),
    );
    const long = put(1024 * 1024);
    for (let round = 0; round < 3; round++) await writeAll(pair.far, long);
    await writeAll(pair.far, long.subarray(0, 700_001));
    await until(() => count === 3 && pendingBytes === 700_001, "all sent bytes are read");
    // Force a short read, whatever the size of the previous one.
    await writeAll(pair.far, long.subarray(700_001, 700_002));
    await until(() => pendingBytes === 700_002, "one more byte is read");
    await pause(5);
    const isAllReleased = released === Math.ceil(acquired / 2);
    pair.far.close();
    await assertRejects(() => reading);
    assertEquals([acquired > 0, isAllReleased], [true, true], `${acquired} acquired, ${released} released`);
  },
);

Deno.test("LargeBuffers is bounded and reuses released buffers", () => {
  const buffers = new LargeBuffers();
  const acquired = Array.from({ length: 100 }, () => buffers.acquire()).filter((buffer) =>
    buffer !== undefined
  );
  assertEquals(acquired.length, 32);
  buffers.release(acquired[0] ?? new Uint8Array());
  assertEquals(buffers.acquire(), acquired[0]);
  assertEquals(buffers.acquire(), undefined);
});

testOnLoopback("PacketReceiver releases its batch buffer when the connection closes", async () => {
  const shared = new ReadResources(unlimited.budget);
  const batch = encodePacket({
    family: "request",
    envelope: { transactionId: "" },
    message: { type: "SubmitRequest", ...SESSION, command: new Uint8Array(20_000) },
  });
  for (let round = 0; round < 200; round++) {
    using pair = await SocketPair.open();
    const reading = readPackets(pair.near, new PacketReader(), () => {}, { recordRead: () => {} }, shared);
    await writeAll(pair.far, batch);
    await pair.far.closeWrite();
    await reading;
  }
  const free = Array.from({ length: 200 }, () => shared.batchBuffers.acquire()).filter((one) =>
    one !== undefined
  );
  assertEquals(free.length, 128);
});

testOnLoopback("PacketReceiver reports an incomplete frame at EOF", async () => {
  using pair = await SocketPair.open();
  await pair.far.write(new Uint8Array([1]));
  await pair.far.closeWrite();
  await assertRejects(
    () => readPackets(pair.near, new PacketReader(), () => {}, { recordRead: () => {} }, unlimited),
    PackraftError,
  );
});

/** Returns the bytes read with a budget of 100,000 and only the connection's initial buffer. */
function readInOneIteration(bytes: Uint8Array): number {
  const budget = new LoopBudget(100_000, { now: () => 0, after: () => () => {} });
  const none = new LargeBuffers(0, 0);
  let readBytes = 0;
  const read = (buffer: Uint8Array) => {
    const chunk = bytes.subarray(readBytes, readBytes + buffer.length);
    buffer.set(chunk);
    readBytes += chunk.length;
    receiver.onRead(chunk.length || null);
  };
  const receiver: PacketReceiver = new PacketReceiver(
    { remoteHost: "", localHost: "", read, start() {}, write() {}, close() {} },
    new PacketReader(),
    { handle: () => true, recordRead() {}, onEnd() {} },
    new ReadResources(budget, none, none),
  );
  receiver.readNext();
  return readBytes;
}

Deno.test("small reads and each put of a batch are charged to the iteration's budget", () => {
  const packet = { family: "request", envelope: { transactionId: "t" } } as const;
  const pair = { key: Uint8Array.of(1), value: new Uint8Array(1_000_000) };
  const long = encodePacket({ ...packet, message: { type: "PutRequest", ...SESSION, ...pair } });
  assertEquals(readInOneIteration(long), 7 * 16_384);
  const entries = new Array(512).fill({ ...pair, value: new Uint8Array() });
  const many = encodePacket({ ...packet, message: { type: "PutManyRequest", ...SESSION, entries } });
  assertEquals(readInOneIteration(long.map((_, at) => many[at % many.length] ?? 0)), 16_384);
});

Deno.test("a renewed budget wakes only as many readers as it can serve", () => {
  const renewals: (() => void)[] = [];
  const after = (_ms: number, run: () => void) => (renewals.push(run), () => {});
  const shared = new ReadResources(new LoopBudget(100_000, { now: () => 0, after }));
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
    const stream = { remoteHost: "", localHost: "", read, start() {}, write() {}, close() {} };
    const receiver = new PacketReceiver(stream, new PacketReader(), {
      handle: () => true,
      recordRead() {},
      onEnd() {},
    }, shared);
    receiver.readNext();
    receiver.onRead(start.length);
  }
  readCount = 0;
  renewals.shift()?.();
  assertEquals(readCount, 10);
});

Deno.test("deferred packets do not count as an incomplete frame, so they cannot time out", () => {
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  const burst = new Uint8Array(ping.length * 100).map((_, at) => ping[at % ping.length] ?? 0);
  const chunks = [burst.subarray(0, 1), burst.subarray(1)];
  const reads: [boolean, number][] = [];
  const read = (buffer: Uint8Array) => {
    const chunk = chunks.shift() ?? new Uint8Array(0);
    buffer.set(chunk);
    receiver.onRead(chunk.length || null);
  };
  const receiver: PacketReceiver = new PacketReceiver(
    { remoteHost: "", localHost: "", read, start() {}, write() {}, close() {} },
    new PacketReader(),
    { handle: () => true, recordRead: (...args) => reads.push(args), onEnd() {} },
    new ReadResources(new LoopBudget(10_000, { now: () => 0, after: () => () => {} })),
  );
  receiver.readNext();
  assertEquals(reads, [[false, 1], [true, 0]]);
});

Deno.test("single slow requests from many clients are spread over iterations", () => {
  const refills: (() => void)[] = [];
  let handled = 0;
  // Each request takes 1 ms.
  const timers = {
    now: () => handled,
    after: (_ms: number, run: () => void) => (refills.push(run), () => {}),
  };
  const shared = new ReadResources(new LoopBudget(Infinity, timers));
  shared.exemptBudget = new LoopBudget(Infinity, timers);
  const ping = encodePacket({
    family: "request",
    envelope: { transactionId: "p" },
    message: { type: "PingRequest" },
  });
  const read = (buffer: Uint8Array) => buffer.set(ping);
  const stream = { remoteHost: "", localHost: "", read, start() {}, write() {}, close() {} };
  const handler = { handle: () => ++handled > 0, recordRead() {}, onEnd() {} };
  for (let i = 0; i < 400; i++) {
    const receiver = new PacketReceiver(stream, new PacketReader(), handler, shared);
    receiver.readNext();
    receiver.onRead(ping.length);
  }
  assertEquals(handled, 4);
  while (refills.length > 0) {
    const before: number = handled;
    for (const refill of refills.splice(0)) refill();
    assertEquals(handled - before <= 4, true);
  }
  assertEquals(handled, 400);
});
