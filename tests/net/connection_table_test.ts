import { assertEquals } from "@std/assert";
import { ConnectionTable } from "../../src/net/connection_table.ts";
import { Pool } from "../../src/runtime/memory/pool.ts";
import { TrackedConnection } from "../../src/net/tracked_connection.ts";
import { SocketStream } from "../../src/runtime/deno/net/socket_stream.ts";
import { PLATFORM, SocketPair, testOnLoopback, until } from "../support/loopback.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/connection_table.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const LIMITS = {
  name: "client_connections",
  maxConnections: 10,

  maxNew: 100,
  maxIncompleteBytes: 1_000,
  frameTimeoutMs: 5_000,
  idleTimeoutMs: 60_000,
} as const;

class PendingConnection extends TrackedConnection {
  isPending = true;

  override hasPendingResponses(): boolean {
    return this.isPending;
  }
}

/** A table with a manual clock that records the connections it closes. */
class Fixture implements Disposable {
  readonly closed: string[] = [];
  readonly details: string[] = [];
  readonly table: ConnectionTable<TrackedConnection>;
  readonly #pairs: SocketPair[] = [];
  nowMs = 0;
  hasMemoryPressure = false;

  constructor(
    maxConnections = 100,
    limits: { maxNew?: number; maxIncompleteBytes?: number } = {},
  ) {
    this.table = new ConnectionTable({
      ...LIMITS,
      maxConnections,
      ...limits,
      timers: { now: () => this.nowMs, after: PLATFORM.after },
      hasMemoryPressure: () => this.hasMemoryPressure,
      onClosed: (kind, luid, detail) => {
        this.closed.push(`${luid} ${kind}`);
        this.details.push(detail);
      },
    });
  }

  async add(luid: string): Promise<TrackedConnection> {
    const connection = new TrackedConnection(luid, await this.#near(), () => this.nowMs);
    this.table.add(connection);
    return connection;
  }

  async addPending(luid: string): Promise<PendingConnection> {
    const connection = new PendingConnection(luid, await this.#near(), () => this.nowMs);
    this.table.add(connection);
    return connection;
  }

  async #near(): Promise<SocketStream> {
    const pair = await SocketPair.open();
    this.#pairs.push(pair);
    return new SocketStream(pair.near);
  }

  [Symbol.dispose](): void {
    this.table.closeAll();
    for (const pair of this.#pairs) pair[Symbol.dispose]();
  }
}

testOnLoopback(
  "ConnectionTable times out silent connections after 5 s and established ones after a minute",
  async () => {
    using fixture = new Fixture();
    await fixture.add("silent");
    const established = await fixture.add("established");
    established.recordRead(true, 0);
    fixture.nowMs = 5_001;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["silent idle"]);
    fixture.nowMs = 60_001;
    fixture.table.sweep();
    assertEquals(fixture.closed[1], "established idle");
    golden("idle", fixture.details[1]!);
    assertEquals(fixture.table.size, 0);
  },
);

testOnLoopback(
  "ConnectionTable times out a frame that is sent one byte at a time",
  async () => {
    using fixture = new Fixture();
    const drip = await fixture.add("drip");
    const healthy = await fixture.add("healthy");
    for (let second = 0; second <= 6; second++) {
      fixture.nowMs = second * 1_000;
      drip.recordRead(false, second + 1);
      healthy.recordRead(true, 10); // each chunk completes one frame and starts the next
    }
    fixture.table.sweep();
    assertEquals(fixture.closed, ["drip incomplete"]);
    golden("incomplete-frame", fixture.details);
  },
);

testOnLoopback("ConnectionTable does not time out a connection with a pending response", async () => {
  using fixture = new Fixture();
  const pending = await fixture.addPending("pending");
  await fixture.add("silent");
  fixture.nowMs = 100_000;
  fixture.table.sweep();
  assertEquals(fixture.closed, ["silent idle"]);
  // Idle time counts from the response, not the request.
  pending.recordWriteStart();
  pending.isPending = false;
  pending.recordWriteComplete();
  pending.recordRead(true, 0);
  await fixture.add("silent again");
  fixture.nowMs = 110_000;
  fixture.table.sweep();
  assertEquals(fixture.closed[1], "silent again idle");
});

testOnLoopback(
  "ConnectionTable closes stalled readers but not slow ones",
  async () => {
    using fixture = new Fixture();
    const never = await fixture.addPending("never");
    const slow = await fixture.addPending("slow");
    const last = await fixture.add("last chunk");
    for (const connection of [never, slow, last]) connection.recordWriteStart();
    fixture.nowMs = 59_000;
    slow.recordWriteProgress();
    last.recordWriteProgress();
    never.recordRead(true, 0); // new requests do not count as progress
    fixture.nowMs = 60_001;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["never stalled"]);
    golden("stalled", fixture.details);
  },
);

testOnLoopback(
  "ConnectionTable closes slow readers only under memory pressure",
  async () => {
    using fixture = new Fixture();
    const [slow, next] = [await fixture.addPending("slow"), await fixture.addPending("next")];
    slow.recordWriteStart();
    fixture.nowMs = 5_001;
    slow.recordWriteProgress();
    next.recordWriteStart();
    fixture.table.sweep();
    assertEquals(fixture.closed, []);
    fixture.hasMemoryPressure = true;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["slow stalled"]);
    golden("slow", fixture.details);
  },
);

testOnLoopback(
  "ConnectionTable closes all slow readers in one sweep, even if the first close relieves the pressure",
  async () => {
    using fixture = new Fixture();
    for (const slow of [await fixture.addPending("one"), await fixture.addPending("two")]) {
      slow.recordWriteStart();
      slow.onClose = () => fixture.hasMemoryPressure = false;
    }
    fixture.nowMs = 5_001;
    fixture.hasMemoryPressure = true;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["one stalled", "two stalled"]);
  },
);

testOnLoopback(
  "ConnectionTable.add() evicts the longest-idle connection without a pending response",
  async () => {
    using fixture = new Fixture(3);
    await fixture.addPending("pending");
    fixture.nowMs = 1;
    await fixture.add("quiet");
    fixture.nowMs = 2;
    await fixture.add("active");
    fixture.nowMs = 3;
    await fixture.add("new");
    assertEquals(fixture.closed, ["quiet capacity"]);
    assertEquals([...fixture.table].map((connection) => connection.luid), ["pending", "active", "new"]);
  },
);

testOnLoopback(
  "ConnectionTable.add() rejects a new connection if all others have pending responses",
  async () => {
    using fixture = new Fixture(2);
    await fixture.addPending("a");
    await fixture.addPending("b");
    await fixture.add("new");
    assertEquals(fixture.closed, ["new capacity"]);
  },
);

testOnLoopback(
  "ConnectionTable.closeAll() also closes connections added later",
  async () => {
    using fixture = new Fixture();
    await fixture.add("before");
    fixture.table.closeAll();
    const late = await fixture.add("late");
    assertEquals(fixture.table.size, 0);
    let isClosed = false;
    late.onClose = () => isClosed = true;
    late.close();
    assertEquals(isClosed, false, "add() already closed it");
  },
);

testOnLoopback("ConnectionTable schedules a sweep for the earliest timeout", async () => {
  const closed: string[] = [];
  const now = () => performance.now();
  const table = new ConnectionTable({
    ...LIMITS,
    maxIncompleteBytes: 1_000,
    frameTimeoutMs: 60,
    idleTimeoutMs: 100,
    timers: PLATFORM,
    onClosed: (kind, luid) => closed.push(`${luid} ${kind}`),
  });
  using silent = await SocketPair.open();
  using established = await SocketPair.open();
  table.add(new TrackedConnection("silent", new SocketStream(silent.near), now));
  const second = new TrackedConnection("established", new SocketStream(established.near), now);
  table.add(second);
  second.recordRead(true, 0);
  await until(() => table.size === 0, "both are closed");
  assertEquals(closed, ["silent idle", "established idle"]);
});

testOnLoopback(
  "ConnectionTable.shedConnections() evicts the longest-idle connections and lowers the limit for a minute",
  async () => {
    using fixture = new Fixture();
    for (let count = 1; count <= 70; count++) {
      fixture.nowMs++;
      await fixture.add(`${count}`);
    }
    fixture.table.shedConnections();
    assertEquals([fixture.table.size, fixture.closed[0], fixture.closed[63]], [
      6,
      "1 capacity",
      "64 capacity",
    ]);
    await fixture.add("next");
    assertEquals([fixture.table.size, fixture.closed[64]], [6, "65 capacity"]);
    fixture.nowMs += 50;
    fixture.table.shedConnections(); // too few remain to be the cause of the shortage
    assertEquals(fixture.table.size, 6);
    fixture.nowMs += 60_001;
    for (const connection of fixture.table) connection.recordRead(true, 0);
    await fixture.add("a minute later");
    assertEquals(fixture.table.size, 7);
  },
);

testOnLoopback(
  "ConnectionTable.shedConnections() evicts silent connections before established ones",
  async () => {
    using fixture = new Fixture();
    const client = await fixture.add("client");
    client.recordRead(true, 0);
    fixture.nowMs++;
    for (let count = 1; count <= 70; count++) await fixture.add(`${count}`);
    fixture.table.shedConnections();
    assertEquals([client.isClosed, fixture.closed.length], [false, 64]);
  },
);

testOnLoopback("ConnectionTable.shedConnections() acts once per burst of failures", async () => {
  using fixture = new Fixture(140, { maxNew: 140 });
  for (let count = 1; count <= 140; count++) await fixture.add(`${count}`);
  fixture.table.shedConnections();
  fixture.table.shedConnections();
  assertEquals(fixture.closed.length, 64);
  fixture.nowMs += 50;
  fixture.table.shedConnections();
  assertEquals(fixture.closed.length, 128);
});

testOnLoopback("ConnectionTable bounds the bytes of incomplete frames by evicting the oldest", async () => {
  using fixture = new Fixture();
  const [old, done, young] = [
    await fixture.add("old"),
    await fixture.add("done"),
    await fixture.add("young"),
  ];
  done.recordRead(false, 600);
  done.recordRead(true, 0);
  fixture.nowMs = 1;
  old.recordRead(false, 300);
  fixture.nowMs = 2;
  young.recordRead(false, 700);
  assertEquals(fixture.closed, []);
  young.recordRead(false, 701);
  assertEquals(fixture.closed, ["old capacity"]);
  young.recordRead(false, 1_000);
  assertEquals(fixture.closed.length, 1, "the evicted connection's bytes were released");
});

class SocketlessFixture {
  readonly closed: string[] = [];
  readonly details: string[] = [];
  readonly table: ConnectionTable<TrackedConnection>;
  nowMs = 0;

  constructor(
    limits: { readonly maxConnections: number; readonly maxNew: number },
  ) {
    this.table = new ConnectionTable({
      ...LIMITS,
      ...limits,
      timers: { now: () => this.nowMs, after: () => () => {} },
      onClosed: (_kind, luid, detail) => {
        this.closed.push(luid);
        this.details.push(detail);
      },
    });
  }

  /** Adds connections 1 ms apart. */
  add(luid: string, remoteHost: string, isEstablished: boolean): void {
    this.nowMs++;
    const connection = new TrackedConnection(luid, { remoteHost, close: () => {} }, () => this.nowMs);
    this.table.add(connection);
    if (isEstablished) connection.recordRead(true, 0);
  }
}

Deno.test("a flood of silent connections evicts only its own", () => {
  const fixture = new SocketlessFixture({ maxConnections: 100, maxNew: 3 });
  for (let i = 1; i <= 5; i++) fixture.add(`client ${i}`, "10.0.0.1", true);
  for (let i = 1; i <= 50; i++) fixture.add(`silent ${i}`, `10.0.1.${i}`, false);
  assertEquals(fixture.closed, Array.from({ length: 47 }, (_, i) => `silent ${i + 1}`));
  golden("new-connection-limit", fixture.details[0]!);
  const { open, new: isNew, accepted, closed } = fixture.table.counts;
  assertEquals([open, isNew, accepted, closed.capacity], [8, 3, 55, 47]);
});

Deno.test("an IPv6 /64 counts as one address", () => {
  const fixture = new SocketlessFixture({ maxConnections: 2, maxNew: 100 });
  fixture.add("other", "2001:db8:0:1::1", true);
  fixture.add("a", "2001:db8::1", true);
  fixture.add("b", "2001:db8:0:0:5:6:7:8", true);
  assertEquals(fixture.closed, ["a"]);
});

function admit(table: ConnectionTable<TrackedConnection>, name: string): TrackedConnection | undefined {
  const connection = new PendingConnection(name, { remoteHost: "proxy", close() {} }, () => 0);
  table.add(connection);
  return table.admit(connection, { name, role: "read" }) === undefined ? connection : undefined;
}

Deno.test("connections: a token's share covers both ports", () => {
  const limits = { maxConnections: 100, maxNew: 100, sharedPool: new Pool("connections", 16, 75) };
  const [first, second] = [new SocketlessFixture(limits).table, new SocketlessFixture(limits).table];
  while (admit(first, "greedy"));
  assertEquals([admit(second, "greedy"), admit(second, "normal")?.luid], [undefined, "normal"]);
  first.closeAll();
  assertEquals(limits.sharedPool.used, 1);
});

Deno.test("client_frames: the greedy token loses a frame, although another token's is older", () => {
  const { table, closed } = new SocketlessFixture({ maxConnections: 100, maxNew: 100 });
  for (const name of ["normal", "greedy", "greedy"]) admit(table, name)?.recordRead(false, 400);
  assertEquals(closed, ["greedy"]);
});

Deno.test("at the global limit, the address with the most connections is evicted first", () => {
  const fixture = new SocketlessFixture({ maxConnections: 4, maxNew: 100 });
  fixture.add("quiet client", "10.0.0.1", true);
  for (let i = 1; i <= 5; i++) fixture.add(`busy ${i}`, "10.0.0.2", true);
  assertEquals(fixture.closed, ["busy 1", "busy 2"]);
  golden("connection-limit", fixture.details[0]!);
});

Deno.test("after a process stall, the sweep is deferred once so that sockets are read first", () => {
  const closed: string[] = [];
  let nowMs = 0;
  let fireTimer = () => {};
  const delaysMs: number[] = [];
  const table = new ConnectionTable({
    ...LIMITS,
    timers: {
      now: () => nowMs,
      after(delayMs, run) {
        delaysMs.push(delayMs);
        fireTimer = run;
        return () => {};
      },
    },
    onClosed: (_kind, luid) => closed.push(luid),
  });
  const from = (luid: string) => new TrackedConnection(luid, { remoteHost: "", close() {} }, () => nowMs);
  const healthy = from("healthy");
  table.add(healthy);
  table.add(from("silent"));
  nowMs = 6_000;
  fireTimer();
  healthy.recordRead(true, 0);
  nowMs = 8_000;
  fireTimer();
  assertEquals([closed, delaysMs.slice(0, 2)], [["silent"], [5_001, 999]]);
});

testOnLoopback(
  "a large frame may exceed the frame timeout while it arrives at a reasonable rate",
  async () => {
    using fixture = new Fixture(100, { maxIncompleteBytes: Infinity });
    const [slow, trickling, stopped] = [
      await fixture.add("slow"),
      await fixture.add("trickling"),
      await fixture.add("stopped"),
    ];
    stopped.recordRead(false, 2_000_000);
    for (let second = 1; second <= 10; second++) {
      slow.recordRead(false, second * 100_000);
      trickling.recordRead(false, second * 100);
      fixture.nowMs += 1_000;
      fixture.table.sweep();
    }
    assertEquals(fixture.closed, ["trickling incomplete", "stopped incomplete"]);
  },
);
