/** Runs a client's writes against fake nodes that share real sessions, on virtual time. */
import { assert, assertEquals } from "@std/assert";
import { type ClientRequest, type ClientResponse, decodeAfter } from "../../../packraft/mod.ts";
import { Random } from "../../../sim/platform/random.ts";
import type { CallOptions, ClientError } from "../../../src/calls/mod.ts";
import { PUT, submitTo, Write, type WriteKind, Writer } from "../../../src/client/mod.ts";
import { rejectedWrite } from "../../../src/replica/requests/responses.ts";
import { NO_RESULT, Sessions, type WriteResult } from "../../../src/state_machine/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { FakeCluster } from "../fake_cluster.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const ORDERED = submitTo({});
const UNORDERED = submitTo({}, { unordered: true });
const BUSY = errorResponse("busy", { retryAfterMs: 20 });

/** What the leader does with a request instead of committing it. `delayed` is committed by `deliver()`. */
type Fault = ClientResponse | "close" | "delayed" | undefined;

/** A client whose writes are numbers. */
class Fixture {
  readonly cluster: FakeCluster;
  readonly sessions = new Sessions();
  readonly applied: number[] = [];
  /** "done" or an error code for each write that has finished. */
  readonly results = new Map<number, string>();
  writer: Writer;
  loggedCount = 0;
  fault: (writes: readonly number[]) => Fault = () => undefined;
  readonly #delayed: (() => void)[] = [];

  constructor(options: { oneShot?: boolean } = {}) {
    const cluster = this.cluster = new FakeCluster(options);
    let idCount = 0;
    cluster.randomBytes = (count) => new Uint8Array(count).fill(++idCount);
    cluster.override = (node, request, headers) =>
      this.#serve(node, request, headers && decodeAfter(headers));
    this.writer = new Writer(cluster.caller, undefined, cluster);
    this.write(0);
    cluster.pass(100);
  }

  write(number: number, kind: WriteKind<unknown> = ORDERED, options?: CallOptions): void {
    new Write(
      this.writer,
      kind,
      this.cluster.caller.limits(options),
      () => this.results.set(number, "done"),
      (error) => this.results.set(number, (error as ClientError).code),
    ).send(encoder.encode(String(number)));
  }

  /** Makes the next attempt of one write fail. */
  failOnce(number: number, fault: Fault): void {
    this.fault = (writes) => {
      if (!writes.includes(number)) return undefined;
      this.fault = () => undefined;
      return fault;
    };
  }

  deliver(): void {
    for (const commit of this.#delayed.splice(0)) commit();
  }

  #serve(
    node: number,
    request: ClientRequest,
    after: number | undefined,
  ): ClientResponse | "close" | "silence" | undefined {
    if (!("sequence" in request)) return undefined;
    const { leader } = this.cluster;
    if (leader === 0) return errorResponse("noLeader");
    if (node !== leader) return { type: "RedirectResponse", leader, host: "a", clientPort: leader };
    const subjects = "entries" in request
      ? request.entries.map(({ key }) => key)
      : ["key" in request ? request.key : request.command];
    const writes = subjects.map((bytes) => Number(decoder.decode(bytes)));
    const commit = () =>
      writes.map((digest, at) => {
        const sequence = request.sequence + at;
        this.loggedCount++;
        return this.sessions.once(
          { ...request, sequence, after: at === 0 ? after : sequence - 1, digest },
          () => {
            return { kind: "done", index: this.applied.push(digest), digest, result: NO_RESULT };
          },
        );
      });
    const fault = this.fault(writes);
    if (fault !== "delayed") return fault ?? toResponse(request, commit());
    this.#delayed.push(commit);
    return "silence";
  }
}

function toResponse({ type }: ClientRequest, results: readonly WriteResult[]): ClientResponse {
  const indexes = results.map((result) => result.kind === "done" ? result.index : 0);
  if (type === "PutManyRequest") return { type: "PutManyResponse", indexes };
  const result = results[0]!;
  if (result.kind !== "done") return rejectedWrite(result);
  return type === "PutRequest"
    ? { type: "PutResponse", index: result.index }
    : { ...result, type: "SubmitResponse" };
}

function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

Deno.test("writes keep their order when an earlier one is rejected as busy, and are resent once", () => {
  const fixture = new Fixture();
  fixture.failOnce(2, BUSY);
  for (const number of range(1, 100)) fixture.write(number);
  fixture.cluster.pass(10);
  for (const number of range(101, 200)) fixture.write(number, PUT);
  // The backoff takes at most 30 ms, and one pipelined round trip the rest.
  fixture.cluster.pass(25);
  assertEquals(fixture.applied, range(0, 200));
  assertEquals(fixture.results.size, 201);
  assertEquals(fixture.loggedCount, 201 + 98, "only the writes that were already in flight are logged twice");
});

Deno.test("a steady stream of writes stops being out of order one round trip after a rejection", () => {
  const fixture = new Fixture();
  fixture.cluster.responseDelayMs = 10;
  fixture.failOnce(1, BUSY);
  for (const number of range(1, 300)) {
    fixture.write(number);
    fixture.cluster.pass(1);
  }
  assertEquals(fixture.applied, range(0, 300));
  assert(fixture.loggedCount <= 301 + 10, `${fixture.loggedCount} writes were logged`);
});

Deno.test("a write that is rejected for good holds up no later write", () => {
  const fixture = new Fixture();
  fixture.fault = (writes) =>
    writes.some((number) => number % 2 === 1) ? errorResponse("forbidden") : undefined;
  for (const number of range(1, 100)) fixture.write(number, PUT);
  fixture.cluster.pass(5);
  assertEquals(fixture.applied, range(0, 50).map((half) => half * 2));
  assertEquals([fixture.results.get(99), fixture.results.get(100)], ["forbidden", "done"]);
});

Deno.test("a write that has timed out or was aborted holds up no later write, and cannot overtake it", () => {
  for (const isAborted of [false, true]) {
    const fixture = new Fixture();
    const controller = new AbortController();
    // An unordered write stays pending, so that `acknowledgedUpTo` does not cover the failed write.
    fixture.fault = ([number]) => number === 1 ? BUSY : number === 2 ? "delayed" : undefined;
    fixture.write(1, UNORDERED);
    fixture.write(2, ORDERED, isAborted ? { signal: controller.signal } : { timeoutMs: 100 });
    fixture.write(3);
    fixture.cluster.pass(90);
    assertEquals([fixture.applied, fixture.loggedCount], [[0], 2]);
    controller.abort();
    fixture.cluster.pass(30);
    assertEquals(fixture.results.get(3), "done");
    fixture.deliver();
    assertEquals(fixture.applied, [0, 3]);
  }
});

Deno.test("a write that waits for its predecessor times out on time, as not done", () => {
  const fixture = new Fixture();
  fixture.fault = ([number]) => number === 1 ? BUSY : undefined;
  fixture.write(1);
  fixture.write(2, ORDERED, { timeoutMs: 100 });
  fixture.cluster.pass(110);
  assertEquals(fixture.results.get(2), "timeout");
});

Deno.test("unordered and urgent writes do not wait for an ordered one", () => {
  const fixture = new Fixture();
  fixture.fault = ([number]) => number === 1 ? BUSY : undefined;
  fixture.write(1);
  fixture.write(2, UNORDERED);
  fixture.write(3, submitTo({}, { urgent: true }));
  fixture.cluster.pass(2);
  assertEquals(fixture.applied, [0, 2, 3]);
});

Deno.test("a steady stream of writes finds the leader as soon as an outage of several timeouts ends", () => {
  const fixture = new Fixture();
  fixture.cluster.leader = 0;
  for (const number of range(1, 630)) {
    if (number === 600) fixture.cluster.leader = 1;
    fixture.write(number);
    fixture.cluster.pass(20);
  }
  assertEquals(fixture.applied, [0, ...range(fixture.applied[1]!, 630)]);
  assert(fixture.applied[1]! < 370, `the first write after the outage is ${fixture.applied[1]}`);
});

Deno.test("writes that are in flight, queued or new keep their order when the session is evicted", () => {
  const fixture = new Fixture();
  fixture.sessions.clear();
  fixture.failOnce(5, BUSY);
  for (const number of range(1, 1_500)) fixture.write(number, number % 10 === 5 ? ORDERED : PUT);
  for (const number of range(1_501, 1_550)) {
    fixture.cluster.pass(1);
    fixture.write(number);
  }
  fixture.cluster.pass(10);
  assertEquals(fixture.applied, range(0, 1_550));
  assertEquals(new Set(fixture.results.values()), new Set(["done"]));
  assertEquals(fixture.sessions.clientCount, 1);
});

Deno.test("a write that waits for a new session times out on time", () => {
  const fixture = new Fixture();
  fixture.sessions.clear();
  fixture.failOnce(1, "delayed");
  fixture.write(1, ORDERED, { timeoutMs: 500 });
  fixture.write(2, ORDERED, { timeoutMs: 100 });
  fixture.write(3);
  fixture.cluster.pass(130);
  assertEquals([fixture.results.get(2), fixture.results.get(3)], ["timeout", undefined]);
  fixture.cluster.pass(400);
  fixture.deliver();
  assertEquals(fixture.applied, [0, 3]);
});

Deno.test("an error about another write's evicted result does not let a failed write overtake a later one", () => {
  for (const kind of [UNORDERED, ORDERED]) {
    const fixture = new Fixture();
    fixture.failOnce(1, "delayed");
    fixture.write(1, ORDERED, { timeoutMs: 100 });
    fixture.cluster.pass(110);
    const faults: Fault[] = [
      errorResponse("leadershipLost", { outcome: "unknown" }),
      rejectedWrite({ kind: "stale" }),
    ];
    fixture.fault = () => faults.shift();
    fixture.write(2, kind);
    fixture.cluster.pass(100);
    assertEquals(fixture.results.get(2), "sessionLost");
    fixture.write(3);
    fixture.cluster.pass(10);
    fixture.deliver();
    assertEquals(fixture.applied, [0, 3]);
  }
});

Deno.test("a closed client's write cannot overtake the writes of the client that takes its session over", () => {
  const fixture = new Fixture();
  fixture.failOnce(1, "delayed");
  fixture.write(1);
  fixture.cluster.pass(2);
  const closing = fixture.writer;
  fixture.writer = new Writer(fixture.cluster.caller, undefined, fixture.cluster);
  fixture.writer.takeOver(closing);
  fixture.write(2);
  fixture.cluster.pass(2);
  fixture.deliver();
  assertEquals(fixture.applied, [0, 2]);
});

Deno.test("one-shot connections retry ordered writes one at a time, since they could overtake each other", () => {
  const fixture = new Fixture({ oneShot: true });
  fixture.failOnce(1, BUSY);
  for (const number of range(1, 20)) fixture.write(number);
  for (
    let count = 1;
    fixture.applied.length <= 20 && fixture.cluster.now() < 1_000;
    count = fixture.applied.length
  ) {
    fixture.cluster.pass(0.5);
    assert(fixture.applied.length <= count + 1);
  }
  assertEquals(fixture.applied, range(0, 20));
});

Deno.test("random faults never reorder writes, lose an acknowledged one or leave one unfinished", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Random(seed, "write order");
    const fixture = new Fixture({ oneShot: seed % 8 === 0 });
    const faults = [BUSY, BUSY, errorResponse("forbidden"), "close", "delayed"] as const;
    fixture.fault = () => random.chance(0.1) ? random.pick(faults) : undefined;
    for (const number of range(1, 100)) {
      const options = random.chance(0.2) ? { timeoutMs: 1 + random.below(100) } : undefined;
      fixture.write(number, random.chance(0.5) ? PUT : ORDERED, options);
      // Only once, because a write that precedes a session's first response can outlast its eviction.
      if (number === 50) fixture.sessions.clear();
      if (random.chance(0.6)) continue;
      fixture.cluster.pass(random.below(30));
      if (random.chance(0.1)) fixture.cluster.leader = random.below(4);
      if (random.chance(0.2)) fixture.deliver();
    }
    fixture.fault = () => undefined;
    fixture.cluster.leader = 1;
    fixture.cluster.pass(20_000);
    fixture.deliver();
    const { applied, results } = fixture;
    assertEquals(applied, [...new Set(applied)].sort((a, b) => a - b), `seed ${seed}`);
    assertEquals([results.size, fixture.writer.order.size], [101, 0], `seed ${seed}`);
    for (const [number, result] of results) {
      if (result === "outcomeUnknown" || result === "sessionLost") continue;
      assertEquals(applied.includes(number), result === "done", `seed ${seed}: write ${number} is ${result}`);
    }
  }
});
