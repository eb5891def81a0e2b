import { assertEquals } from "@std/assert";
import { NO_RESULT, type SessionLimits, Sessions, type WriteResult } from "../../src/state_machine/mod.ts";
import { readSessions, sessionPages } from "../../src/state_machine/snapshot_pages.ts";
import { clientId } from "../support/kv/commands.ts";

/** Reduces a successful result to its index. */
function summarize(result: WriteResult): unknown {
  return result.kind === "done" ? { kind: "done", index: result.index } : result;
}

/** Sessions with small limits and a count of executed writes. */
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

  write(
    client: number,
    sequence: number,
    acknowledgedUpTo = 0,
    what: { digest: number; after?: number } = { digest: 5 },
  ): WriteResult {
    const write = { clientId: clientId(client), sequence, acknowledgedUpTo, ...what } as const;
    return this.sessions.once(write, () => {
      return { kind: "done", index: ++this.runs, digest: write.digest | 0, result: this.#result };
    });
  }

  /** Makes an ordered write of client 1, and returns the kind of its result. */
  ordered(sequence: number, after: number): string {
    return this.write(1, sequence, 0, { digest: 5, after }).kind;
  }
}

Deno.test("once() runs a write once and returns its result to every retry", () => {
  const fixture = new Fixture();
  assertEquals(summarize(fixture.write(1, 1)), { kind: "done", index: 1 });
  assertEquals(summarize(fixture.write(1, 1)), { kind: "done", index: 1 });
  assertEquals(fixture.runs, 1);
});

Deno.test("once() reports a conflict when a different write reuses a sequence number", () => {
  const fixture = new Fixture();
  const digests = [5, 0xffff_ffff];
  for (const [at, digest] of digests.entries()) fixture.write(1, at + 1, 0, { digest });
  for (const [at, digest] of digests.entries()) {
    assertEquals(summarize(fixture.write(1, at + 1, 0, { digest })), { kind: "done", index: at + 1 });
    assertEquals(fixture.write(1, at + 1, 0, { digest: 6 }), { kind: "conflict", index: at + 1 });
  }
  assertEquals(fixture.runs, 2);
});

Deno.test("once() tracks sequence numbers per client", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  assertEquals(summarize(fixture.write(2, 1)), { kind: "done", index: 2 });
});

Deno.test("once() applies an ordered write only after its predecessor", () => {
  const fixture = new Fixture({});
  assertEquals([fixture.ordered(2, 1), fixture.sessions.clientCount], ["early", 0]);
  assertEquals([fixture.ordered(1, 0), fixture.ordered(3, 2)], ["done", "early"]);
  assertEquals(
    [fixture.ordered(2, 1), fixture.ordered(3, 2), fixture.ordered(2, 1)],
    ["done", "done", "done"],
  );
  assertEquals(fixture.runs, 3);
});

Deno.test("once() never applies an ordered write that a later one has skipped, unlike an unordered one", () => {
  const fixture = new Fixture({});
  assertEquals(
    [fixture.ordered(1, 0), fixture.ordered(4, 1), fixture.ordered(3, 1)],
    ["done", "done", "stale"],
  );
  assertEquals(fixture.write(1, 2).kind, "done");
});

Deno.test("once() does not count a predecessor that was applied as unordered, below the feature level", () => {
  const fixture = new Fixture({});
  fixture.write(1, 2);
  // Otherwise write 1, which is still being retried, would fail.
  assertEquals(
    [fixture.ordered(3, 2), fixture.ordered(1, 0), fixture.ordered(3, 1)],
    ["early", "done", "done"],
  );
});

Deno.test("a snapshot holds the order of a session as of its start", () => {
  const fixture = new Fixture({});
  fixture.ordered(2, 0);
  const snapshot = fixture.sessions.snapshot();
  fixture.ordered(3, 2);
  assertEquals(fixture.ordered(4, 3), "done");
  const restored = new Fixture({});
  for (const page of sessionPages(snapshot)) readSessions(page, restored.sessions);
  const attempts = [[1, 0], [2, 0], [4, 3], [3, 2]] as const;
  assertEquals(attempts.map(([sequence, after]) => restored.ordered(sequence, after)), [
    "stale",
    "done",
    "early",
    "done",
  ]);
  assertEquals(restored.runs, 1);
});

Deno.test("once() accepts a client's unordered writes in any order", () => {
  const fixture = new Fixture();
  assertEquals([fixture.write(1, 3), fixture.write(1, 1), fixture.write(1, 2)].map((result) => result.kind), [
    "done",
    "done",
    "done",
  ]);
  assertEquals(summarize(fixture.write(1, 3)), { kind: "done", index: 1 });
});

Deno.test("once() discards acknowledged results and rejects their retries as stale", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  fixture.write(1, 2, 1);
  assertEquals(fixture.write(1, 1, 1), { kind: "stale" });
  assertEquals(fixture.runs, 2);
});

Deno.test("once() bounds the results per client and does not rerun an evicted write", () => {
  const fixture = new Fixture();
  for (const sequence of [1, 2, 3, 4]) fixture.write(1, sequence);
  assertEquals(fixture.write(1, 1), { kind: "stale" });
  assertEquals(summarize(fixture.write(1, 2)), { kind: "done", index: 2 });
});

Deno.test("once() bounds the number of clients by evicting the least recent writer", () => {
  const fixture = new Fixture();
  fixture.write(1, 1);
  fixture.write(2, 1);
  fixture.write(1, 2); // now client 2 is the older one
  fixture.write(3, 1);
  assertEquals(fixture.sessions.clientCount, 2);
  assertEquals(summarize(fixture.write(1, 2)), { kind: "done", index: 3 });
});

Deno.test("once() treats an unknown client that acknowledges results as evicted", () => {
  const fixture = new Fixture();
  assertEquals(fixture.write(7, 5, 4), { kind: "stale" });
  assertEquals(fixture.runs, 0);
  assertEquals(fixture.sessions.clientCount, 0);
});

Deno.test("once() is deterministic across nodes", () => {
  const a = new Fixture();
  const b = new Fixture();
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

Deno.test("once() respects the client limit for writes that are stale on arrival", () => {
  const fixture = new Fixture();
  for (let client = 1; client <= 9; client++) {
    assertEquals(fixture.write(client, 0), { kind: "stale" });
    assertEquals(fixture.sessions.clientCount <= 2, true, `${fixture.sessions.clientCount} clients are kept`);
  }
});

const KIB = new Uint8Array(1024);

Deno.test("at the byte limit, once() evicts only the heaviest client's results", () => {
  const fixture = new Fixture({ maxBytes: 64 * 1024 }, KIB);
  for (let client = 2; client <= 5; client++) fixture.write(client, 1);
  for (let sequence = 1; sequence <= 1_000; sequence++) fixture.write(1, sequence);
  assertEquals(fixture.sessions.clientCount, 5);
  for (let client = 2; client <= 5; client++) {
    assertEquals(summarize(fixture.write(client, 1)), { kind: "done", index: client - 1 });
  }
  assertEquals(fixture.write(1, 1), { kind: "stale" });
  assertEquals(summarize(fixture.write(1, 1_000)), { kind: "done", index: 1_004 });
  assertEquals(fixture.runs, 1_004);
});

Deno.test("at the byte limit, once() evicts the least recent of equally heavy clients", () => {
  const fixture = new Fixture({ maxBytes: 64 * 1024 }, KIB);
  for (let client = 1; client <= 200; client++) fixture.write(client, 1);
  const { clientCount } = fixture.sessions;
  assertEquals(clientCount, Math.floor(64 * 1024 / (1024 + 128)));
  assertEquals(summarize(fixture.write(201 - clientCount, 1)), { kind: "done", index: 201 - clientCount });
});

Deno.test("restored sessions keep their size accounting", () => {
  const fixtures = [1, 2].map(() => new Fixture({ maxBytes: 16 * 1024 }, KIB));
  const [before, after] = fixtures as [Fixture, Fixture];
  for (let sequence = 1; sequence <= 40; sequence++) before.write(sequence % 5, sequence);
  for (const page of sessionPages(before.sessions.snapshot())) readSessions(page, after.sessions);
  after.runs = before.runs;
  const writes = Array.from({ length: 60 }, (_, i) => [i % 7, 41 + i] as const);
  assertEquals(writes.map((write) => after.write(...write)), writes.map((write) => before.write(...write)));
  assertEquals(
    [...after.sessions.snapshot()].map(([name]) => name),
    [...before.sessions.snapshot()].map(([name]) => name),
  );
});

Deno.test("a retry gets the exact original result, also after a restore", () => {
  const result = Uint8Array.from({ length: 1_024 }, (_, at) => at);
  const before = new Fixture({}, result);
  const after = new Fixture();
  const first = before.write(1, 1);
  for (const page of sessionPages(before.sessions.snapshot())) readSessions(page, after.sessions);
  assertEquals([before.write(1, 1), after.write(1, 1)], [first, first]);
});
