/**
 * Whom a client asks, and how often, while a part of the cluster is out. All of it on virtual time.
 */
import { assert, assertEquals } from "@std/assert";
import { type ClientRequest, type ClientResponse, encodePacket, type ReadMode } from "../../packraft/mod.ts";
import { Caller } from "../../src/client/caller.ts";
import type { ClientError } from "../../src/client/errors.ts";
import type { Connecting, EventPlatform, StreamEvents } from "../../src/client/event_platform.ts";
import type { CallOptions } from "../../src/client/options.ts";
import { PageQueue } from "../../src/client/page_queue.ts";
import { EventQueue } from "../../src/platform/virtual/event_queue.ts";
import { Random } from "../../src/platform/virtual/random.ts";
import { packetsIn } from "../../src/sim/questions.ts";
import { errorResponse } from "./fake_server.ts";

const KEY = new Uint8Array([1]);
const GET = { type: "GetRequest", key: KEY, mode: "leader" } as const;
const GET_ANY = { ...GET, mode: "any" } as const;
const GET_STALE = { ...GET, mode: "stale" } as const;
const HASTY = { timeoutMs: 500 };
const SEEN = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };

/** Three nodes at the ports 1 to 3, and a client of them. A long answer never gets beyond its first page. */
class FakeCluster implements EventPlatform {
  readonly #queue = new EventQueue();
  readonly random = new Random(1, "outages").next;
  readonly timers = new Set<object>();
  readonly caller: Caller;
  readonly asked: { node: number; type: ClientRequest["type"] }[] = [];
  frozen: readonly number[] = [];
  /** 0 for none. */
  leader = 3;
  answerMs = 1;

  constructor({ isOneShot = false } = {}) {
    this.caller = new Caller({
      servers: [1, 2, 3].map((port) => ({ host: "a", port })),
      timeoutMs: 5_000,
      attemptTimeoutMs: 1_000,
      isOneShot,
      cluster: { id: "", uid: "" },
      onRedirect: undefined,
      platform: this,
    });
  }

  now = () => this.#queue.nowMs;
  soon = (run: () => void) => this.#queue.after(0, run);
  randomBytes = (count: number) => new Uint8Array(count);

  after(delayMs: number, run: () => void): () => void {
    const timer = {};
    this.timers.add(timer);
    this.#queue.after(delayMs, () => this.timers.delete(timer) && run());
    return () => this.timers.delete(timer);
  }

  connect(_host: string, node: number, { opened }: Connecting): () => void {
    let events: StreamEvents | undefined;
    let buffer: Uint8Array;
    const write = (bytes: Uint8Array) => {
      this.soon(() => events?.taken(0));
      for (const packet of packetsIn(bytes)) {
        if (packet.family !== "request" || packet.message.type === "HelloRequest") continue;
        this.asked.push({ node, type: packet.message.type });
        if (this.frozen.includes(node)) continue;
        const message = this.#responseOf(node, packet.message);
        const frame = encodePacket({ family: "response", envelope: packet.envelope, message });
        this.#queue.after(this.answerMs, () => {
          buffer.set(frame);
          events?.came(frame.length);
        });
      }
    };
    const close = () => events = undefined;
    return this.after(
      0,
      () => opened({ begin: (to) => events = to, read: (into) => buffer = into, write, close }),
    );
  }

  #responseOf(node: number, request: ClientRequest): ClientResponse {
    const { leader } = this;
    if (!("mode" in request)) return errorResponse("forbidden");
    if (request.mode !== "stale" && leader === 0) return errorResponse("noLeader");
    if (request.mode === "leader" && node !== leader) {
      return { type: "RedirectResponse", leader, host: "a", clientPort: leader };
    }
    return request.type === "GetRequest"
      ? { type: "GetResponse", found: true, value: KEY, ...SEEN }
      : { type: "DataResponse", pairs: [], more: true, ...SEEN };
  }

  pass(forMs: number): void {
    const untilMs = this.now() + forMs;
    while (this.#queue.runNext(untilMs));
  }

  /** Begins `count` calls. The list fills with how they end: "done", or the code of the error. */
  begin(count: number, request: ClientRequest, options?: CallOptions): string[] {
    const ends: string[] = [];
    for (let i = 0; i < count; i++) {
      this.caller.call(request, this.caller.limits(options), {
        answered: () => ends.push("done"),
        failed: (error) => ends.push((error as ClientError).code),
      });
    }
    return ends;
  }

  /** Makes `count` calls, one after the other. */
  call(count: number, request: ClientRequest, options?: CallOptions): string[] {
    return Array.from({ length: count }).flatMap(() => {
      const ends = this.begin(1, request, options);
      for (let ms = 0; ends.length === 0 && ms < 10_000; ms++) this.pass(1);
      return ends;
    });
  }

  stream(mode: ReadMode, options?: CallOptions): PageQueue {
    const pages = new PageQueue();
    this.caller.stream({ type: "DataRequest", mode }, this.caller.limits(options), pages);
    return pages;
  }

  /** The nodes that got requests of this type since the last look. */
  takeAsked(type: ClientRequest["type"] = "GetRequest"): number[] {
    return this.asked.splice(0).filter((one) => one.type === type).map(({ node }) => node);
  }
}

Deno.test("hasty calls of a new client get past frozen servers, and share the pings for that", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1, 2];
  const ends = cluster.begin(20, GET, HASTY);
  cluster.pass(250);
  assertEquals(ends, new Array(20).fill("done"));
  assertEquals(cluster.takeAsked("PingRequest"), [1, 2, 3]);
});

Deno.test("a hasty call is served by nodes that need more time than a ping gets", () => {
  const cluster = new FakeCluster();
  cluster.answerMs = 200;
  assertEquals(cluster.call(1, GET_STALE, HASTY), ["done"]);
  assertEquals(cluster.takeAsked(), [1]);
});

Deno.test("a slow leader whose answer the deadline has cut off is not taken for silent", () => {
  const cluster = new FakeCluster();
  cluster.answerMs = 300;
  cluster.leader = 1;
  cluster.call(1, GET, HASTY); // the pings have taken half of its time
  assertEquals(cluster.call(2, GET, HASTY), ["done", "done"]);
});

Deno.test("no call overtakes one that waits for pings", () => {
  const cluster = new FakeCluster();
  cluster.begin(1, GET_STALE, HASTY);
  cluster.begin(1, { type: "StatusRequest" });
  cluster.pass(10);
  assertEquals(cluster.asked.map(({ type }) => type), ["PingRequest", "GetRequest", "StatusRequest"]);
});

Deno.test("the pings keep up with the hastiest call that waits", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.begin(1, GET, { timeoutMs: 1_900 });
  assertEquals(cluster.call(1, GET, HASTY), ["done"]);
});

Deno.test("a call with time enough sends no ping", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  assertEquals(cluster.takeAsked("PingRequest"), []);
});

Deno.test("a leader that freezes fails one hasty call", () => {
  const cluster = new FakeCluster();
  cluster.leader = 1;
  cluster.call(1, GET);
  cluster.frozen = [1];
  cluster.leader = 3;
  assertEquals(cluster.call(3, GET, HASTY), ["noAnswer", "done", "done"]);
});

Deno.test("when all servers were silent, hasty calls find the one that is back", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  cluster.frozen = [1, 2, 3];
  assertEquals(cluster.call(1, GET), ["noAnswer"]);
  cluster.frozen = [1, 2];
  assertEquals(cluster.call(2, GET_ANY, HASTY), ["done", "done"]);
});

Deno.test("closing ends a call that waits for pings, and leaves no timer", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1, 2, 3];
  const ends = cluster.begin(1, GET, HASTY);
  cluster.pass(100);
  cluster.caller.close();
  cluster.pass(0);
  assertEquals([ends.length, cluster.timers.size], [1, 0]);
});

for (const read of [GET, GET_ANY]) {
  Deno.test(`reads in mode "${read.mode}" that wait for a leader go on with the first page of another`, () => {
    const cluster = new FakeCluster();
    cluster.leader = 0;
    const queues = Array.from({ length: 100 }, () => cluster.stream(read.mode));
    cluster.pass(200);
    cluster.leader = 2;
    cluster.pass(50);
    assertEquals(queues.filter(({ isBegun }) => isBegun).length, 100);
  });
}

Deno.test("a server that falls silent within a long answer is asked last", () => {
  const cluster = new FakeCluster();
  cluster.stream("stale");
  cluster.pass(1_100);
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeAsked(), [2]);
});

Deno.test("a reader that gives up is not held against the server", () => {
  const cluster = new FakeCluster();
  const reader = new AbortController();
  const pages = cluster.stream("stale", { signal: reader.signal });
  cluster.pass(0);
  reader.abort();
  pages.cancel?.();
  cluster.pass(10);
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeAsked(), [1]);
});

Deno.test("a long answer and a one-shot request are asked of the leader that is known", () => {
  const cluster = new FakeCluster({ isOneShot: true });
  cluster.call(3, GET);
  assertEquals(cluster.takeAsked(), [1, 3, 3, 3]);
  cluster.stream("leader");
  cluster.pass(10);
  assertEquals(cluster.takeAsked("DataRequest"), [3]);
});

Deno.test("after the leader has failed, a server that was silent is asked last", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, GET);
  assertEquals(cluster.takeAsked(), [1, 2, 3]);
  cluster.frozen = [1, 3];
  cluster.leader = 2;
  cluster.call(1, GET);
  assertEquals(cluster.takeAsked(), [3, 2]);
});

for (const read of [GET_ANY, GET_STALE]) {
  Deno.test(`only one read in mode "${read.mode}" waits for a frozen server, and reads return to it`, () => {
    const cluster = new FakeCluster();
    cluster.frozen = [1];
    assertEquals(cluster.call(5_000, read), new Array(5_000).fill("done"));
    const pingCount = cluster.asked.filter(({ type }) => type === "PingRequest").length;
    assert(pingCount <= cluster.now() / 1_000, `${pingCount} pings in ${cluster.now()} ms`);
    assertEquals(cluster.takeAsked().filter((node) => node === 1).length, 1);
    cluster.frozen = [];
    cluster.call(2_100, read);
    assertEquals(new Set(cluster.takeAsked().slice(-50)), new Set(read === GET_ANY ? [1, 2, 3] : [1]));
  });
}

Deno.test("a snapshot, which may take all its time, is asked of the server that has answered the ping", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, { type: "PingRequest" });
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeAsked("SnapshotRequest"), [2]);
});

Deno.test("reads that wait for a leader ask one at a time, and all go on when there is one", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const ends = cluster.begin(500, GET_ANY);
  cluster.pass(100);
  cluster.takeAsked();
  cluster.pass(2_000);
  const { length } = cluster.takeAsked();
  assert(length <= 303, `${length} requests in 2 s`);
  cluster.leader = 2;
  cluster.pass(50);
  assertEquals(ends, new Array(500).fill("done"));
});

Deno.test("reads that wait for a leader end at their deadline, and say why", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const ends = cluster.begin(500, GET_ANY, { timeoutMs: 300 });
  cluster.pass(299);
  assertEquals(ends, []);
  cluster.pass(2);
  assertEquals(ends, new Array(500).fill("noLeader"));
});

Deno.test("a read does not wait behind reads that were aborted", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const others = new AbortController();
  cluster.begin(500, GET_ANY, { signal: others.signal });
  cluster.pass(100);
  const ends = cluster.begin(1, GET_ANY);
  cluster.pass(100);
  others.abort();
  cluster.leader = 2;
  cluster.pass(50);
  assertEquals(ends, ["done"]);
});

Deno.test("closing ends the reads that wait for a leader, and leaves no timer", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const ends = cluster.begin(500, GET_ANY);
  cluster.pass(100);
  cluster.caller.close();
  cluster.pass(0);
  assertEquals([ends.length, cluster.timers.size], [500, 0]);
});

Deno.test("a closed client does not look for a server that was silent", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, GET_STALE);
  cluster.pass(2_000);
  cluster.caller.close();
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeAsked("PingRequest"), []);
});

for (const end of ["time is up", "signals are aborted"]) {
  Deno.test(`calls that keep coming during a long outage do not all ask again as the first ones' ${end}`, () => {
    const cluster = new FakeCluster();
    cluster.leader = 0;
    const lastsMs = end === "time is up" ? 5_000 : 1_000;
    cluster.call(Math.ceil(8_000 / lastsMs), GET, { timeoutMs: lastsMs });
    const aloneCount = cluster.takeAsked().length;
    const calls = Array.from({ length: 1_000 }, () => {
      cluster.pass(8);
      const giveUp = new AbortController();
      if (end === "signals are aborted") cluster.after(lastsMs, () => giveUp.abort());
      return cluster.begin(1, GET, { signal: giveUp.signal });
    });
    const askedCount = cluster.takeAsked().length;
    assert(
      askedCount < 1.2 * aloneCount,
      `${askedCount} requests, and ${aloneCount} with one call at a time`,
    );
    if (end === "time is up") assertEquals(new Set(calls.slice(0, 300).flat()), new Set(["noLeader"]));
    cluster.leader = 2;
    cluster.pass(300);
    assertEquals(calls.slice(-50).flat(), Array(50).fill("done"));
  });
}
