import { assertEquals, assertMatch } from "@std/assert";
import { PeerLink, type PeerLinkOptions } from "../../../src/net/peers/peer_link.ts";
import { HOST, pause, PLATFORM, testOnLoopback, until } from "../../support/loopback.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/peer_link_slow.golden" with { type: "text" };
import { FakeTime } from "../../support/client/fake_time.ts";
import { refusingAddress } from "../../support/client/fake_server.ts";

const golden = goldenFile(import.meta, expected);

/** A peer that records the bytes received on each connection. */
class Peer implements AsyncDisposable {
  readonly connections: { bytes: number[]; count: number; isClosed: boolean }[] = [];
  readonly losses: { readonly reason: string; readonly count: number }[] = [];
  readonly #listener = Deno.listen({ hostname: HOST, port: 0 });
  readonly #open: Deno.TcpConn[] = [];
  readonly #links: PeerLink[] = [];
  /** The peer does not read until this resolves. */
  reads: Promise<void> = Promise.resolve();
  beforeRead: (() => Promise<void>) | undefined;

  constructor() {
    void this.#acceptAll();
  }

  get port(): number {
    return this.#listener.addr.port;
  }

  link(options: Partial<PeerLinkOptions> = {}): PeerLink {
    const link = new PeerLink({
      host: HOST,
      port: this.port,
      platform: PLATFORM,
      lingerMs: 0,
      stallMs: 60_000,
      maxQueuedBytes: 64 * 1024 * 1024,
      onLoss: (reason, count) => this.losses.push({ reason, count }),
      ...options,
    });
    this.#links.push(link);
    return link;
  }

  get received(): number {
    return this.connections.reduce((sum, { count }) => sum + count, 0);
  }

  async #acceptAll(): Promise<void> {
    try {
      for (;;) void this.#serve(await this.#listener.accept());
    } catch {
      // The listener is closed.
    }
  }

  async #serve(connection: Deno.TcpConn): Promise<void> {
    const seen = { bytes: [] as number[], count: 0, isClosed: false };
    this.connections.push(seen);
    this.#open.push(connection);
    const buffer = new Uint8Array(256 * 1024);
    try {
      for (;;) {
        await this.reads;
        await this.beforeRead?.();
        const count = await connection.read(buffer);
        if (count === null) break;
        seen.count += count;
        if (seen.bytes.length < 100) seen.bytes.push(...buffer.subarray(0, Math.min(count, 100)));
      }
    } catch {
      // Reset, or closed at the end of the test.
    }
    seen.isClosed = true;
  }

  closeConnections(): void {
    for (const connection of this.#open.splice(0)) connection.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const link of this.#links) link.close();
    for (const resource of [this.#listener, ...this.#open]) {
      try {
        resource.close();
      } catch {
        // The test has closed it.
      }
    }
    await pause(10); // let pending I/O finish
  }
}

function withClock(time: FakeTime): PeerLinkOptions["platform"] {
  return { now: time.now, after: time.after.bind(time), connect: PLATFORM.connect.bind(PLATFORM) };
}

function sendAndFlush(link: PeerLink, value: number): Promise<void> {
  link.send(frame(value));
  return until(() => link.report().messageCount === 0, "the write completes");
}

function frame(value: number): Uint8Array {
  return new Uint8Array([value]);
}

testOnLoopback("PeerLink without linger closes the connection once its queue is drained", async () => {
  await using peer = new Peer();
  const link = peer.link();
  for (let i = 1; i <= 3; i++) link.send(frame(i));
  await until(() => peer.connections[0]?.isClosed === true, "the first connection is closed");
  link.send(frame(4));
  await until(() => peer.connections[1]?.isClosed === true, "the second connection is closed");
  assertEquals(peer.connections.map(({ bytes }) => bytes), [[1, 2, 3], [4]]);
  assertEquals(peer.losses, []);
});

testOnLoopback(
  "PeerLink reuses a lingering connection and closes it when idle",
  async () => {
    await using peer = new Peer();
    const time = new FakeTime();
    const link = peer.link({ lingerMs: 100, platform: withClock(time) });
    for (let i = 1; i <= 4; i++) {
      await sendAndFlush(link, i);
      await time.pass(99);
    }
    await time.pass(1);
    await until(() => peer.connections[0]?.isClosed === true, "the linger expires");
    assertEquals(peer.connections.map(({ bytes }) => bytes), [[1, 2, 3, 4]]);
  },
);

testOnLoopback("PeerLink loses no message that races with the linger timeout", async () => {
  await using peer = new Peer();
  const link = peer.link({ lingerMs: 2 });
  const count = 60;
  for (let i = 0; i < count; i++) {
    link.send(frame(i));
    // Vary the delay around the linger timeout.
    const untilMs = performance.now() + 1 + (i % 20) / 10;
    do await pause(0); while (performance.now() < untilMs);
  }
  await until(() => peer.received === count, `${count} messages arrive`);
  assertEquals(peer.connections.flatMap(({ bytes }) => bytes), Array.from({ length: count }, (_, i) => i));
  assertEquals(peer.losses, []);
});

testOnLoopback(
  "PeerLink drops and reports undeliverable messages, and recovers when the peer is up",
  async () => {
    await using peer = new Peer();
    const { port } = refusingAddress();
    const link = peer.link({ port });
    link.send(frame(1));
    link.send(frame(2));
    await until(() => peer.losses.length > 0, "the loss is reported");
    assertEquals(peer.losses.map(({ count }) => count), [2]);
    assertMatch(peer.losses[0]?.reason ?? "", /refused/i);
    using listener = Deno.listen({ hostname: HOST, port });
    link.send(frame(3));
    using connection = await listener.accept();
    const buffer = new Uint8Array(8);
    assertEquals([await connection.read(buffer), buffer[0]], [1, 3]);
  },
);

testOnLoopback(
  "PeerLink times out a stalled write and counts its messages as lost",
  async () => {
    await using peer = new Peer();
    const stopped = Promise.withResolvers<void>();
    peer.reads = stopped.promise;
    // The timeout also covers connecting, which the copying below can delay on a busy host.
    const link = peer.link({ stallMs: 1_500 });
    for (let i = 0; i < 8; i++) link.send(new Uint8Array(4 * 1024 * 1024));
    await until(() => peer.losses.length > 0, "the stall is detected");
    assertEquals(peer.losses.map(({ count }) => count), [8]);
    golden("stalled", peer.losses[0]!.reason);
    stopped.resolve();
  },
);

testOnLoopback(
  "PeerLink does not time out a slow peer that makes progress",
  async () => {
    await using peer = new Peer();
    // Only reads advance the clock, so a pause of this process does not look like a stalled peer.
    const time = new FakeTime();
    peer.beforeRead = () => time.pass(25);
    const link = peer.link({ stallMs: 1_500, platform: withClock(time) });
    const bytes = 24 * 1024 * 1024;
    const startMs = time.now();
    link.send(new Uint8Array(bytes));
    await until(() => peer.received === bytes || peer.losses.length > 0, "all bytes arrive", 60_000);
    const elapsedMs = time.now() - startMs;
    assertEquals(peer.losses, []);
    assertEquals(elapsedMs > 1_500, true, `took ${elapsedMs} ms: too fast to exercise the timeout`);
  },
);

testOnLoopback(
  "PeerLink reconnects without loss after the peer closes the connection",
  async () => {
    await using peer = new Peer();
    const link = peer.link({ lingerMs: 60_000 });
    link.send(frame(1));
    await until(() => peer.received === 1, "the first message arrives");
    peer.closeConnections();
    await until(() => !link.report().isOpen, "the link sees the close");
    link.send(frame(2));
    await until(() => peer.received === 2, "the second message arrives");
    assertEquals([peer.connections.length, peer.losses], [2, []]);
  },
);

testOnLoopback(
  "PeerLink reconnects after a period without contact from the peer",
  async () => {
    await using peer = new Peer();
    const time = new FakeTime();
    const link = peer.link({ lingerMs: 60_000, stallMs: 600, platform: withClock(time) });
    await sendAndFlush(link, 1);
    await time.pass(900);
    link.recordContact();
    await sendAndFlush(link, 2);
    await time.pass(900);
    link.send(frame(3));
    await until(() => peer.received === 3, "all messages arrive");
    assertEquals(peer.connections.map(({ bytes }) => bytes), [[1, 2], [3]]);
    assertEquals(peer.losses, []);
  },
);

testOnLoopback("PeerLink recycles an old connection when it is briefly idle", async () => {
  await using peer = new Peer();
  const time = new FakeTime();
  const link = peer.link({ lingerMs: 60_000, stallMs: 600, platform: withClock(time) });
  for (let i = 1; i <= 15; i++) {
    link.recordContact();
    await sendAndFlush(link, i);
    await time.pass(300);
  }
  await until(() => peer.received === 15, "all messages arrive");
  assertEquals(
    peer.connections.length > 1 && peer.connections.length <= 3,
    true,
    `${peer.connections.length}`,
  );
  assertEquals(peer.losses, []);
});

testOnLoopback("PeerLink recycles TLS connections twelve times less often", async () => {
  await using peer = new Peer();
  let nowMs = 0;
  const link = peer.link({
    lingerMs: 1e9,
    stallMs: 1_000,
    platform: {
      now: () => nowMs,
      after: () => () => {},
      connect: (host, port, { onConnect, onError }) =>
        PLATFORM.connect(host, port, {
          onError,
          onConnect: (stream) =>
            onConnect(Object.assign(stream, { verification: { name: undefined, problem: "" } })),
        }),
    },
  });
  for (const atMs of [0, 6_000, 59_000, 61_000]) {
    nowMs = atMs;
    link.recordContact();
    const count = peer.received;
    link.send(frame(1));
    await until(() => peer.received > count, "the message arrives");
    await pause(5); // let the sender's write complete
  }
  await until(
    () => peer.connections.length > 1 && peer.connections[0]!.isClosed,
    "the connection is replaced",
  );
  assertEquals(peer.connections.map(({ count }) => count), [4, 0]);
});

testOnLoopback("PeerLink drops and reports messages that overflow its queue", async () => {
  await using peer = new Peer();
  const link = peer.link({ maxQueuedBytes: 10 });
  link.send(new Uint8Array(6));
  link.send(new Uint8Array(5));
  link.send(new Uint8Array(4));
  await until(() => peer.connections[0]?.isClosed === true, "the queued messages are sent");
  assertEquals([peer.received, peer.losses.map(({ count }) => count)], [10, [1]]);
  golden("queue-full", peer.losses[0]!.reason);
});

testOnLoopback("PeerLink.close() closes a lingering connection and ignores later sends", async () => {
  await using peer = new Peer();
  const link = peer.link({ lingerMs: 60_000 });
  link.send(frame(1));
  await until(() => peer.received === 1, "the message arrives");
  link.close();
  await until(() => peer.connections[0]?.isClosed === true, "the connection is closed");
  link.send(frame(2));
  link.close();
  await pause(20);
  assertEquals([peer.connections.length, peer.received, peer.losses], [1, 1, []]);
});

testOnLoopback("PeerLink.close() aborts a stalled write or connect without reporting a loss", async () => {
  await using peer = new Peer();
  const stopped = Promise.withResolvers<void>();
  peer.reads = stopped.promise;
  const stalled = peer.link({ stallMs: 60_000 });
  stalled.send(new Uint8Array(32 * 1024 * 1024));
  await until(() => peer.connections.length === 1, "the link is connected");
  await pause(20);
  stalled.close();
  const connecting = peer.link({ stallMs: 60_000 });
  connecting.send(frame(1));
  connecting.close();
  stopped.resolve();
  await pause(20);
  assertEquals(peer.losses, []);
});
