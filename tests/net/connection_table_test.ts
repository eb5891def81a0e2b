import { assertEquals } from "@std/assert";
import { type Connection, Listener, ReadBuffers } from "../../src/net/mod.ts";
import { NO_TIMEOUTS } from "../support/manual_stream.ts";
import { goldenFile } from "../support/golden.ts";
import { createCapacity, createListenerContext, FALLBACK_LIMITS, ManualPort } from "../support/listeners.ts";
import expected from "./testdata/connection_table.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A listener whose timers fire only on request, and which records the connections that it closes. */
class Fixture {
  readonly closed: string[] = [];
  readonly details: string[] = [];
  readonly delaysMs: number[] = [];
  readonly listener: Listener;
  readonly table: Listener["table"];
  readonly #port = new ManualPort();
  #next: Partial<Connection> = {};
  #last!: Connection;
  nowMs = 0;
  fireTimer = () => {};

  constructor(
    maxConnections = 100,
    {
      maxNew = 100,
      maxIncompleteBytes = 1_000,
      capacity = createCapacity(NO_TIMEOUTS, { pools: { transportBytes: maxIncompleteBytes } }),
    } = {},
  ) {
    const after = (
      delayMs: number,
      run: () => void,
    ) => (this.delaysMs.push(delayMs), this.fireTimer = run, () => {});
    const onWarning = (kind: string, message: string) => {
      const [luid, detail = ""] = message.split(": closed, ");
      this.closed.push(`${luid} ${kind}`);
      this.details.push(detail);
    };
    const context = createListenerContext({ ...NO_TIMEOUTS, now: () => this.nowMs, after }, { onWarning });
    this.listener = new Listener(
      { ...context, capacity },
      {
        name: "client",
        maxConnections,
        maxNew,
        idleTimeoutMs: 60_000,
        readBuffers: new ReadBuffers({ kib: 1 }),
        maxBufferedBytes: Infinity,
        serve: (connection) => this.#last = Object.assign(connection, this.#next),
      },
    );
    this.table = this.listener.table;
    this.listener.listen(this.#port);
  }

  add(luid: string, remoteHost = "", hasPendingResponses = false): Connection {
    this.#next = { luid, session: { receive: () => 0, isAccepted: true, hasPendingResponses } };
    this.#port.connect({ remoteHost });
    return this.#last;
  }

  addPending(luid: string): Connection {
    return this.add(luid, "", true);
  }

  /** Adds connections 1 ms apart. */
  addFrom(luid: string, remoteHost: string, isEstablished: boolean): void {
    this.nowMs++;
    const connection = this.add(luid, remoteHost);
    if (isEstablished) connection.recordRead(true, 0);
  }

  assignSlot(name: string): Connection | undefined {
    const connection = this.addPending(name);
    connection.chargeTo({ name, role: "read" });
    return this.table.assignSlot(connection, { name, role: "read" }) === undefined ? connection : undefined;
  }
}

Deno.test(
  "ConnectionTable times out silent connections after 5 s, and established ones after a minute without a warning",
  () => {
    const fixture = new Fixture();
    fixture.add("silent");
    const established = fixture.add("established");
    established.recordRead(true, 0);
    fixture.nowMs = 5_001;
    fixture.table.sweep();
    assertEquals(fixture.closed, ["silent idle"]);
    assertEquals(established.isClosed, false);
    fixture.nowMs = 60_001;
    fixture.table.sweep();
    assertEquals([established.isClosed, fixture.table.counts.closed.idle], [true, 2]);
    golden("idle", fixture.details);
    assertEquals(fixture.table.size, 0);
  },
);

Deno.test(
  "ConnectionTable times out a frame that is sent one byte at a time",
  () => {
    const fixture = new Fixture();
    const drip = fixture.add("drip");
    const healthy = fixture.add("healthy");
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

Deno.test("ConnectionTable does not time out a connection with a pending response", () => {
  const fixture = new Fixture();
  const pending = fixture.addPending("pending");
  fixture.add("silent");
  fixture.nowMs = 100_000;
  fixture.table.sweep();
  assertEquals(fixture.closed, ["silent idle"]);
  Object.assign(pending.session, { hasPendingResponses: false });
  pending.recordRead(true, 0);
  fixture.add("silent again");
  fixture.nowMs = 110_000;
  fixture.table.sweep();
  assertEquals(fixture.closed[1], "silent again idle");
});

Deno.test(
  "ConnectionTable.add() evicts the longest-idle connection without a pending response",
  () => {
    const fixture = new Fixture(3);
    fixture.addPending("pending");
    fixture.nowMs = 1;
    fixture.add("quiet");
    fixture.nowMs = 2;
    fixture.add("active");
    fixture.nowMs = 3;
    fixture.add("new");
    assertEquals(fixture.closed, ["quiet capacity"]);
    assertEquals([...fixture.table].map((connection) => connection.luid), ["pending", "active", "new"]);
  },
);

Deno.test(
  "ConnectionTable.add() rejects a new connection if all others have pending responses",
  () => {
    const fixture = new Fixture(2);
    fixture.addPending("a");
    fixture.addPending("b");
    fixture.add("new");
    assertEquals(fixture.closed, ["new capacity"]);
  },
);

Deno.test("a closed listener also closes connections that arrive later", () => {
  const fixture = new Fixture();
  const before = fixture.add("before");
  fixture.listener.close(0, () => {});
  fixture.add("late");
  assertEquals([before.isClosed, fixture.table.size], [true, 0]);
});

Deno.test("ConnectionTable schedules a sweep for the earliest timeout", () => {
  const fixture = new Fixture();
  fixture.add("silent");
  fixture.add("established").recordRead(true, 0);
  for (const [count, atMs] of [[1, 5_001], [2, 60_001]] as const) {
    for (; fixture.table.counts.closed.idle < count; fixture.fireTimer()) {
      fixture.nowMs += fixture.delaysMs.at(-1)!;
    }
    assertEquals(fixture.nowMs, atMs);
  }
});

Deno.test(
  "ConnectionTable.shedConnections() evicts the longest-idle connections and lowers the limit for a minute",
  () => {
    const fixture = new Fixture();
    for (let count = 1; count <= 70; count++) {
      fixture.nowMs++;
      fixture.add(`${count}`);
    }
    fixture.table.shedConnections();
    assertEquals(
      [fixture.table.size, fixture.closed[0], fixture.closed[63]],
      [6, "1 capacity", "64 capacity"],
    );
    fixture.add("next");
    assertEquals([fixture.table.size, fixture.closed[64]], [6, "65 capacity"]);
    fixture.nowMs += 50;
    fixture.table.shedConnections(); // too few remain to be the cause of the shortage
    assertEquals(fixture.table.size, 6);
    fixture.nowMs += 60_001;
    for (const connection of fixture.table) connection.recordRead(true, 0);
    fixture.add("a minute later");
    assertEquals(fixture.table.size, 7);
  },
);

Deno.test(
  "ConnectionTable.shedConnections() evicts silent connections before established ones",
  () => {
    const fixture = new Fixture();
    const client = fixture.add("client");
    client.recordRead(true, 0);
    fixture.nowMs++;
    for (let count = 1; count <= 70; count++) fixture.add(`${count}`);
    fixture.table.shedConnections();
    assertEquals([client.isClosed, fixture.closed.length], [false, 64]);
  },
);

Deno.test("ConnectionTable.shedConnections() acts once per burst of failures", () => {
  const fixture = new Fixture(140, { maxNew: 140 });
  for (let count = 1; count <= 140; count++) fixture.add(`${count}`);
  fixture.table.shedConnections();
  fixture.table.shedConnections();
  assertEquals(fixture.closed.length, 64);
  fixture.nowMs += 50;
  fixture.table.shedConnections();
  assertEquals(fixture.closed.length, 128);
});

Deno.test("ConnectionTable bounds the bytes of incomplete frames by evicting the oldest", () => {
  const fixture = new Fixture();
  const old = fixture.add("old");
  const done = fixture.add("done");
  const young = fixture.add("young");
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

Deno.test("a flood of silent connections evicts only its own", () => {
  const fixture = new Fixture(100, { maxNew: 3 });
  for (let i = 1; i <= 5; i++) fixture.addFrom(`client ${i}`, "10.0.0.1", true);
  for (let i = 1; i <= 50; i++) fixture.addFrom(`silent ${i}`, `10.0.1.${i}`, false);
  assertEquals(fixture.closed, Array.from({ length: 47 }, (_, i) => `silent ${i + 1} capacity`));
  golden("new-connection-limit", fixture.details[0]!);
  const { open, new: isNew, accepted, closed } = fixture.table.counts;
  assertEquals([open, isNew, accepted, closed.capacity], [8, 3, 55, 47]);
});

Deno.test("an IPv6 /64 counts as one address", () => {
  const fixture = new Fixture(2, { maxNew: 100 });
  fixture.addFrom("other", "2001:db8:0:1::1", true);
  fixture.addFrom("a", "2001:db8::1", true);
  fixture.addFrom("b", "2001:db8:0:0:5:6:7:8", true);
  assertEquals(fixture.closed, ["a capacity"]);
});

Deno.test("a token's share of the connections covers both ports", () => {
  const capacity = createCapacity(NO_TIMEOUTS, { limits: { ...FALLBACK_LIMITS, connections: 16 } });
  const first = new Fixture(100, { capacity });
  const second = new Fixture(100, { capacity });
  while (first.assignSlot("greedy"));
  assertEquals([second.assignSlot("greedy"), second.assignSlot("normal")?.luid], [undefined, "normal"]);
  first.listener.close(0, () => {});
  assertEquals(capacity.connections.used, 1);
});

Deno.test("the greedy token loses a frame, although another token's is older", () => {
  const fixture = new Fixture(100, { maxNew: 100 });
  for (const name of ["normal", "greedy", "greedy"]) fixture.assignSlot(name)?.recordRead(false, 400);
  assertEquals(fixture.closed, ["greedy capacity"]);
});

Deno.test("at the global limit, the address with the most connections is evicted first", () => {
  const fixture = new Fixture(4, { maxNew: 100 });
  fixture.addFrom("quiet client", "10.0.0.1", true);
  for (let i = 1; i <= 5; i++) fixture.addFrom(`busy ${i}`, "10.0.0.2", true);
  assertEquals(fixture.closed, ["busy 1 capacity", "busy 2 capacity"]);
  golden("connection-limit", fixture.details[0]!);
});

Deno.test("after a process stall, the sweep is deferred once so that sockets are read first", () => {
  const fixture = new Fixture();
  const healthy = fixture.add("healthy");
  fixture.add("silent");
  fixture.nowMs = 6_000;
  fixture.fireTimer();
  healthy.recordRead(true, 0);
  fixture.nowMs = 8_000;
  fixture.fireTimer();
  assertEquals([fixture.closed, fixture.delaysMs.slice(0, 2)], [["silent idle"], [5_001, 999]]);
});

Deno.test(
  "a large frame may exceed the frame timeout while it arrives at a reasonable rate",
  () => {
    const fixture = new Fixture(100, { maxIncompleteBytes: Infinity });
    const slow = fixture.add("slow");
    const trickling = fixture.add("trickling");
    const stopped = fixture.add("stopped");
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
