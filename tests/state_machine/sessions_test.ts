import { assertEquals } from "@std/assert";
import { NO_RESULT, type SessionLimits, Sessions, type WriteResult } from "../../src/state_machine/mod.ts";
import { readSessions, sessionPages } from "../../src/state_machine/snapshot_pages.ts";
import { clientId } from "../kv/commands.ts";

/** Which entry did it, if one has. */
function toldOf(result: WriteResult): unknown {
  return result.kind === "done" ? { kind: "done", index: result.index } : result;
}

/** Sessions with small limits, whose writes tell how often they ran. */
class Fixture {
  readonly sessions: Sessions;
  readonly #result: Uint8Array;
  runs = 0;

  constructor(
    limits: Partial<SessionLimits> = { maxClients: 2, maxResultsPerClient: 3 },
    result = NO_RESULT,
  ) {
    this.sessions = new Sessions(limits);
    this.#result = result;
  }

  write(client: number, sequence: number, answeredUpTo = 0, what = { digest: 5 }): WriteResult {
    const write = { clientId: clientId(client), sequence, answeredUpTo, ...what } as const;
    return this.sessions.once(write, () => {
      return { kind: "done", index: ++this.runs, digest: write.digest | 0, result: this.#result };
    });
  }
}

Deno.test("once() runs a write once and gives its first result to every retry", () => {
  const fixture = new Fixture();
  assertEquals(toldOf(fixture.write(1, 1)), { kind: "done", index: 1 });
  assertEquals(toldOf(fixture.write(1, 1)), { kind: "done", index: 1 });
  assertEquals(fixture.runs, 1);
});

Deno.test("once() never answers another write with the result of the first that had its sequence", () => {
  const fixture = new Fixture();
  const digests = [5, 0xffff_ffff];
  for (const [at, digest] of digests.entries()) fixture.write(1, at + 1, 0, { digest });
  for (const [at, digest] of digests.entries()) {
    assertEquals(toldOf(fixture.write(1, at + 1, 0, { digest })), { kind: "done", index: at + 1 });
    assertEquals(fixture.write(1, at + 1, 0, { digest: 6 }), { kind: "taken", index: at + 1 });
  }
  assertEquals(fixture.runs, 2);
});

Deno.test("once() takes the same sequence of two clients for two writes", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  assertEquals(toldOf(fixture.write(2, 1)), { kind: "done", index: 2 });
});

Deno.test("once() takes writes of one client in any order", () => {
  const fixture = new Fixture();
  assertEquals([fixture.write(1, 3), fixture.write(1, 1), fixture.write(1, 2)].map((result) => result.kind), [
    "done",
    "done",
    "done",
  ]);
  assertEquals(toldOf(fixture.write(1, 3)), { kind: "done", index: 1 });
});

Deno.test("once() forgets what the client says it holds, and then refuses it as stale", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  fixture.write(1, 2, 1);
  assertEquals(fixture.write(1, 1, 1), { kind: "stale" });
  assertEquals(fixture.runs, 2);
});

Deno.test("once() keeps a bounded number of results of a client, and does not run a forgotten write again", () => {
  const fixture = new Fixture();
  for (const sequence of [1, 2, 3, 4]) fixture.write(1, sequence);
  assertEquals(fixture.write(1, 1), { kind: "stale" });
  assertEquals(toldOf(fixture.write(1, 2)), { kind: "done", index: 2 });
});

Deno.test("once() keeps a bounded number of clients and forgets the one that wrote longest ago", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  fixture.write(2, 1);
  fixture.write(1, 2); // now client 2 is the older one
  fixture.write(3, 1);
  assertEquals(fixture.sessions.clientCount, 2);
  assertEquals(toldOf(fixture.write(1, 2)), { kind: "done", index: 3 });
});

Deno.test("once() refuses a client that holds answers and is not known: it was forgotten", () => {
  const fixture = new Fixture();
  assertEquals(fixture.write(7, 5, 4), { kind: "stale" });
  assertEquals(fixture.runs, 0);
  assertEquals(fixture.sessions.clientCount, 0);
});

Deno.test("once() keeps the same results on two nodes that see the same writes", () => {
  const [a, b] = [new Fixture(), new Fixture()];
  const writes: [number, number, number][] = [
    [1, 1, 0],
    [2, 1, 0],
    [1, 2, 1],
    [3, 1, 0],
    [2, 1, 0],
    [1, 2, 1],
    [2, 2, 1],
    [
      1,
      1,
      0,
    ],
  ];
  assertEquals(writes.map((write) => a.write(...write)), writes.map((write) => b.write(...write)));
});

Deno.test("once() keeps no more clients than its limit for writes that are stale from the start either", () => {
  const fixture = new Fixture();
  for (let client = 1; client <= 9; client++) {
    assertEquals(fixture.write(client, 0), { kind: "stale" });
    assertEquals(fixture.sessions.clientCount <= 2, true, `${fixture.sessions.clientCount} clients are kept`);
  }
});

const KIB = new Uint8Array(1024);

Deno.test("once() bounds what all results take: who keeps most of them loses his own, and nobody else's", () => {
  const fixture = new Fixture({ maxBytes: 64 * 1024 }, KIB);
  for (let client = 2; client <= 5; client++) fixture.write(client, 1);
  for (let sequence = 1; sequence <= 1_000; sequence++) fixture.write(1, sequence);
  assertEquals(fixture.sessions.clientCount, 5);
  for (let client = 2; client <= 5; client++) {
    assertEquals(toldOf(fixture.write(client, 1)), { kind: "done", index: client - 1 });
  }
  assertEquals(fixture.write(1, 1), { kind: "stale" });
  assertEquals(toldOf(fixture.write(1, 1_000)), { kind: "done", index: 1_004 });
  assertEquals(fixture.runs, 1_004);
});

Deno.test("once() forgets whoever has not written for longest when all together keep too much", () => {
  const fixture = new Fixture({ maxBytes: 64 * 1024 }, KIB);
  for (let client = 1; client <= 200; client++) fixture.write(client, 1);
  const { clientCount } = fixture.sessions;
  assertEquals(clientCount, Math.floor(64 * 1024 / (1024 + 128)));
  assertEquals(toldOf(fixture.write(201 - clientCount, 1)), { kind: "done", index: 201 - clientCount });
});

Deno.test("sessions that were restored are as large as they were", () => {
  const fixtures = [1, 2].map(() => new Fixture({ maxBytes: 16 * 1024 }, KIB));
  const [before, after] = fixtures as [Fixture, Fixture];
  for (let sequence = 1; sequence <= 40; sequence++) before.write(sequence % 5, sequence);
  for (const page of sessionPages(before.sessions.capture())) readSessions(page, after.sessions);
  after.runs = before.runs;
  const writes = Array.from({ length: 60 }, (_, i) => [i % 7, 41 + i] as const);
  assertEquals(writes.map((write) => after.write(...write)), writes.map((write) => before.write(...write)));
  assertEquals(
    [...after.sessions.capture()].map(([name]) => name),
    [...before.sessions.capture()].map(([name]) => name),
  );
});

Deno.test("a retry gets every byte of the first result, also from a snapshot", () => {
  const result = Uint8Array.from({ length: 1_024 }, (_, at) => at);
  const [before, after] = [new Fixture({}, result), new Fixture()];
  const first = before.write(1, 1);
  for (const page of sessionPages(before.sessions.capture())) readSessions(page, after.sessions);
  assertEquals([before.write(1, 1), after.write(1, 1)], [first, first]);
});
