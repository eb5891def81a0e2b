import { assertEquals } from "@std/assert";
import { ConnectionTable } from "../../../src/node/net/connection_table.ts";
import { TrackedConnection } from "../../../src/node/net/tracked_connection.ts";
import { SocketStream } from "../../../src/platform/deno/net/socket_stream.ts";
import { PLATFORM, SocketPair, testOnLoopback, until } from "../loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/connection_table.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NUMBERS = {
  setting: "client_connections",
  maxConnections: 10,
  maxPerAddress: 100,
  maxNew: 100,
  maxIncompleteBytes: 1_000,
  frameLimitMs: 5_000,
  idleLimitMs: 60_000,
} as const;

class OwedConnection extends TrackedConnection {
  isOwed = true;

  override isOwedAnAnswer(): boolean {
    return this.isOwed;
  }
}

/** A table with a clock of its own that writes down what it closes. */
class Fixture implements Disposable {
  readonly closed: string[] = [];
  readonly details: string[] = [];
  readonly table: ConnectionTable<TrackedConnection>;
  readonly #pairs: SocketPair[] = [];
  nowMs = 0;
  isCrowded = false;

  constructor(maxConnections = 100, numbers: { maxPerAddress?: number; maxNew?: number } = {}) {
    this.table = new ConnectionTable({
      ...NUMBERS,
      maxConnections,
      ...numbers,
      timers: { now: () => this.nowMs, after: PLATFORM.after },
      isCrowded: () => this.isCrowded,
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

  async addOwed(luid: string): Promise<OwedConnection> {
    const connection = new OwedConnection(luid, await this.#near(), () => this.nowMs);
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
  "ConnectionTable closes who never says anything soon, and who has spoken only after a minute",
  async () => {
    using fixture = new Fixture();
    await fixture.add("mute");
    const spoken = await fixture.add("spoken");
    spoken.heard(true, 0);
    fixture.nowMs = 5_001;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["mute idle"]);
    fixture.nowMs = 60_001;
    fixture.table.sweep();
    assertEquals(fixture.closed[1], "spoken idle");
    golden("idle", fixture.details[1]!);
    assertEquals(fixture.table.size, 0);
  },
);

testOnLoopback(
  "ConnectionTable closes who drips a byte at a time, however lately the last one came",
  async () => {
    using fixture = new Fixture();
    const drip = await fixture.add("drip");
    const honest = await fixture.add("honest");
    for (let second = 0; second <= 6; second++) {
      fixture.nowMs = second * 1_000;
      drip.heard(false, second + 1);
      honest.heard(true, 10); // each piece completes one frame and begins the next
    }
    fixture.table.sweep();
    assertEquals(fixture.closed, ["drip incomplete"]);
    golden("incomplete-frame", fixture.details);
  },
);

testOnLoopback("ConnectionTable waits with a connection that waits for this node", async () => {
  using fixture = new Fixture();
  const owed = await fixture.addOwed("owed");
  await fixture.add("mute");
  fixture.nowMs = 100_000;
  fixture.table.sweep();
  assertEquals(fixture.closed, ["mute idle"]);
  // Its silence counts from when its answer had left, not from when it asked.
  owed.offered();
  owed.isOwed = false;
  owed.tookAll();
  owed.heard(true, 0);
  await fixture.add("mute again");
  fixture.nowMs = 110_000;
  fixture.table.sweep();
  assertEquals(fixture.closed[1], "mute again idle");
});

testOnLoopback(
  "ConnectionTable closes who takes nothing of its answers, owed more or not, but not a slow taker",
  async () => {
    using fixture = new Fixture();
    const never = await fixture.addOwed("never");
    const slow = await fixture.addOwed("slow");
    const last = await fixture.add("last piece");
    for (const connection of [never, slow, last]) connection.offered();
    fixture.nowMs = 59_000;
    slow.tookSome();
    last.tookSome();
    never.heard(true, 0); // that it goes on asking does not help
    fixture.nowMs = 60_001;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["never stalled"]);
    golden("stalled", fixture.details);
  },
);

testOnLoopback(
  "ConnectionTable closes who takes long for an answer only while others wait for the memory",
  async () => {
    using fixture = new Fixture();
    const [slow, next] = [await fixture.addOwed("slow"), await fixture.addOwed("next")];
    slow.offered();
    fixture.nowMs = 5_001;
    slow.tookSome();
    next.offered();
    fixture.table.sweep();
    assertEquals(fixture.closed, []);
    fixture.isCrowded = true;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["slow stalled"]);
    golden("slow", fixture.details);
  },
);

testOnLoopback(
  "ConnectionTable closes all slow takers in one sweep, though the first close wakes those who wait",
  async () => {
    using fixture = new Fixture();
    for (const slow of [await fixture.addOwed("one"), await fixture.addOwed("two")]) {
      slow.offered();
      slow.onClose = () => fixture.isCrowded = false;
    }
    fixture.nowMs = 5_001;
    fixture.isCrowded = true;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["one stalled", "two stalled"]);
  },
);

testOnLoopback(
  "ConnectionTable.add() closes the quietest when there are too many, never one that is owed an answer",
  async () => {
    using fixture = new Fixture(3);
    await fixture.addOwed("owed");
    fixture.nowMs = 1;
    await fixture.add("quiet");
    fixture.nowMs = 2;
    await fixture.add("lively");
    fixture.nowMs = 3;
    await fixture.add("new");
    assertEquals(fixture.closed, ["quiet capacity"]);
    assertEquals([...fixture.table].map((connection) => connection.luid), ["owed", "lively", "new"]);
  },
);

testOnLoopback(
  "ConnectionTable.add() turns the newcomer away when all others are owed an answer",
  async () => {
    using fixture = new Fixture(2);
    await fixture.addOwed("a");
    await fixture.addOwed("b");
    await fixture.add("new");
    assertEquals(fixture.closed, ["new capacity"]);
  },
);

testOnLoopback(
  "ConnectionTable.closeAll() closes all, and a connection that comes afterwards too",
  async () => {
    using fixture = new Fixture();
    await fixture.add("before");
    fixture.table.closeAll();
    const late = await fixture.add("late");
    assertEquals(fixture.table.size, 0);
    let isClosed = false;
    late.onClose = () => isClosed = true;
    late.close();
    assertEquals(isClosed, false, "it was closed when it came");
  },
);

testOnLoopback("ConnectionTable sweeps by itself, when the first limit is over", async () => {
  const closed: string[] = [];
  const now = () => performance.now();
  const table = new ConnectionTable({
    ...NUMBERS,
    maxIncompleteBytes: 1_000,
    frameLimitMs: 60,
    idleLimitMs: 100,
    timers: PLATFORM,
    onClosed: (kind, luid) => closed.push(`${luid} ${kind}`),
  });
  using mute = await SocketPair.open();
  using spoken = await SocketPair.open();
  table.add(new TrackedConnection("mute", new SocketStream(mute.near), now));
  const second = new TrackedConnection("spoken", new SocketStream(spoken.near), now);
  table.add(second);
  second.heard(true, 0);
  await until(() => table.size === 0, "both are closed");
  assertEquals(closed, ["mute idle", "spoken idle"]);
});

testOnLoopback(
  "ConnectionTable.makeRoom() closes the quietest, and for a minute lets no more in than the rest",
  async () => {
    using fixture = new Fixture();
    for (let count = 1; count <= 70; count++) {
      fixture.nowMs++;
      await fixture.add(`${count}`);
    }
    fixture.table.makeRoom();
    assertEquals([fixture.table.size, fixture.closed[0], fixture.closed[63]], [
      6,
      "1 capacity",
      "64 capacity",
    ]);
    await fixture.add("next");
    assertEquals([fixture.table.size, fixture.closed[64]], [6, "65 capacity"]);
    fixture.nowMs += 50;
    fixture.table.makeRoom(); // so few are not the reason
    assertEquals(fixture.table.size, 6);
    fixture.nowMs += 60_001;
    for (const connection of fixture.table) connection.heard(true, 0);
    await fixture.add("a minute later");
    assertEquals(fixture.table.size, 7);
  },
);

testOnLoopback(
  "ConnectionTable.makeRoom() spares a quiet client while others have said nothing",
  async () => {
    using fixture = new Fixture();
    const client = await fixture.add("client");
    client.heard(true, 0);
    fixture.nowMs++;
    for (let count = 1; count <= 70; count++) await fixture.add(`${count}`);
    fixture.table.makeRoom();
    assertEquals([client.isClosed, fixture.closed.length], [false, 64]);
  },
);

testOnLoopback("ConnectionTable.makeRoom() acts once for failures that come together", async () => {
  using fixture = new Fixture(140, { maxPerAddress: 140, maxNew: 140 });
  for (let count = 1; count <= 140; count++) await fixture.add(`${count}`);
  fixture.table.makeRoom();
  fixture.table.makeRoom();
  assertEquals(fixture.closed.length, 64);
  fixture.nowMs += 50;
  fixture.table.makeRoom();
  assertEquals(fixture.closed.length, 128);
});

testOnLoopback("ConnectionTable bounds what waits of incomplete frames: the oldest goes first", async () => {
  using fixture = new Fixture();
  const [old, done, young] = [
    await fixture.add("old"),
    await fixture.add("done"),
    await fixture.add("young"),
  ];
  done.heard(false, 600);
  done.heard(true, 0);
  fixture.nowMs = 1;
  old.heard(false, 300);
  fixture.nowMs = 2;
  young.heard(false, 700);
  assertEquals(fixture.closed, []);
  young.heard(false, 701);
  assertEquals(fixture.closed, ["old capacity"]);
  young.heard(false, 1_000);
  assertEquals(fixture.closed.length, 1, "what the other one had is given back");
});

/** A table with small limits, and connections that need no socket. */
class Crowd {
  readonly closed: string[] = [];
  readonly details: string[] = [];
  readonly table: ConnectionTable<TrackedConnection>;
  nowMs = 0;

  constructor(
    numbers: { readonly maxConnections: number; readonly maxPerAddress: number; readonly maxNew: number },
  ) {
    this.table = new ConnectionTable({
      ...NUMBERS,
      ...numbers,
      timers: { now: () => this.nowMs, after: () => () => {} },
      onClosed: (_kind, luid, detail) => {
        this.closed.push(luid);
        this.details.push(detail);
      },
    });
  }

  /** Each comes a millisecond after the one before. */
  add(luid: string, remoteHost: string, hasSpoken: boolean): void {
    this.nowMs++;
    const connection = new TrackedConnection(luid, { remoteHost, close: () => {} }, () => this.nowMs);
    this.table.add(connection);
    if (hasSpoken) connection.heard(true, 0);
  }
}

Deno.test("a flood of connections that say nothing replaces itself, and nobody who has spoken", () => {
  const crowd = new Crowd({ maxConnections: 100, maxPerAddress: 100, maxNew: 3 });
  for (let i = 1; i <= 5; i++) crowd.add(`client ${i}`, "10.0.0.1", true);
  for (let i = 1; i <= 50; i++) crowd.add(`silent ${i}`, `10.0.1.${i}`, false);
  assertEquals(crowd.closed, Array.from({ length: 47 }, (_, i) => `silent ${i + 1}`));
  golden("new-connection-limit", crowd.details[0]!);
  const { open, new: isNew, accepted, closed } = crowd.table.counts;
  assertEquals([open, isNew, accepted, closed.capacity], [8, 3, 55, 47]);
});

Deno.test("one address has its own limit, and an IPv6 network counts as one", () => {
  const crowd = new Crowd({ maxConnections: 100, maxPerAddress: 2, maxNew: 100 });
  crowd.add("a", "2001:db8::1", true);
  crowd.add("other", "2001:db8:0:1::1", true);
  crowd.add("b", "2001:db8::2", true);
  crowd.add("c", "2001:db8:0:0:5:6:7:8", true);
  assertEquals(crowd.closed, ["a"]);
  golden("address-limit", crowd.details);
});

Deno.test("where all are too many, the address that has most makes room, however quiet the others are", () => {
  const crowd = new Crowd({ maxConnections: 4, maxPerAddress: 100, maxNew: 100 });
  crowd.add("quiet client", "10.0.0.1", true);
  for (let i = 1; i <= 5; i++) crowd.add(`busy ${i}`, "10.0.0.2", true);
  assertEquals(crowd.closed, ["busy 1", "busy 2"]);
  golden("connection-limit", crowd.details[0]!);
});

Deno.test("where all are too many, a stranger goes before a client of the address that has most", () => {
  const closed: string[] = [];
  const table = new ConnectionTable({
    ...NUMBERS,
    maxConnections: 3,
    timers: { now: () => 0, after: () => () => {} },
    onClosed: (_kind, luid) => closed.push(luid),
  });
  const from = (luid: string, remoteHost: string) =>
    new TrackedConnection(luid, { remoteHost, close() {} }, () => 0);
  for (const luid of ["a", "b"]) table.add(from(luid, "10.0.0.1"));
  table.add(Object.assign(from("stranger", "10.0.0.2"), { isStranger: () => true }));
  for (const luid of ["c", "d"]) table.add(from(luid, "10.0.0.1"));
  assertEquals(closed, ["stranger", "a"]);
});

Deno.test("a node that has stood still reads its sockets before it calls anybody silent, but waits only once", () => {
  const closed: string[] = [];
  let nowMs = 0;
  let ring = () => {};
  const delaysMs: number[] = [];
  const table = new ConnectionTable({
    ...NUMBERS,
    timers: {
      now: () => nowMs,
      after(delayMs, run) {
        delaysMs.push(delayMs);
        ring = run;
        return () => {};
      },
    },
    onClosed: (_kind, luid) => closed.push(luid),
  });
  const from = (luid: string) => new TrackedConnection(luid, { remoteHost: "", close() {} }, () => nowMs);
  const honest = from("honest");
  table.add(honest);
  table.add(from("mute"));
  nowMs = 6_000;
  ring();
  honest.heard(true, 0);
  nowMs = 8_000;
  ring();
  assertEquals([closed, delaysMs.slice(0, 2)], [["mute"], [5_001, 999]]);
});
