/**
 * Whom a client asks, and how often, while a part of the cluster is out. All of it on virtual time.
 */
import { assert, assertEquals } from "@std/assert";
import { FakeCluster, GET, GET_ANY, GET_STALE, HASTY } from "../fake_cluster.ts";
import { errorResponse } from "../fake_server.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
const DELETE = { type: "DeleteRequest", ...SESSION, key: GET.key } as const;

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
  cluster.begin(1, { type: "StatusRequest", includeActivity: false });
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
  assertEquals(cluster.call(3, GET, HASTY), ["timeout", "done", "done"]);
});

Deno.test("when all servers were silent, hasty calls find the one that is back", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  cluster.frozen = [1, 2, 3];
  assertEquals(cluster.call(1, GET), ["timeout"]);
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
  const cluster = new FakeCluster({ oneShot: true });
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

Deno.test("a snapshot, which may take all its time, is asked of a server that has answered a ping", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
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

Deno.test("hasty calls give up connections that have died without a word", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  cluster.loseConnections();
  assertEquals(cluster.call(20, GET, { timeoutMs: 200 }).slice(10), Array(10).fill("done"));
});

for (const trouble of ["silence", "busy", "noSpace"] as const) {
  Deno.test(`requests that get only ${trouble} from the leader do not keep other calls from it`, () => {
    const cluster = new FakeCluster();
    const response = trouble === "silence" ? trouble : errorResponse(trouble, { retryAfterMs: 100 });
    cluster.override = (node, { type }) => node === 3 && type === "DeleteRequest" ? response : undefined;
    const troubled = [1_400, 1_100].map((passedMs) => {
      const ends = cluster.begin(1, DELETE, { timeoutMs: 30_000 });
      cluster.pass(passedMs);
      return ends;
    });
    assertEquals(cluster.call(3_000, GET, HASTY).filter((end) => end !== "done"), []);
    assertEquals(troubled.flat(), []);
  });
}

for (const read of [GET_ANY, GET_STALE]) {
  Deno.test(`reads in mode "${read.mode}" leave a busy follower`, () => {
    const cluster = new FakeCluster();
    cluster.override = (node) => node === 1 ? errorResponse("busy", { retryAfterMs: 100 }) : undefined;
    assertEquals(cluster.call(30, read), Array(30).fill("done"));
  });
}

Deno.test("one refusal does not send a read on to a frozen node", () => {
  const cluster = new FakeCluster();
  cluster.override = (_, { type }) =>
    cluster.now() < 50 && type === "GetRequest" ? errorResponse("busy", { retryAfterMs: 100 }) : undefined;
  cluster.frozen = [2];
  assertEquals(cluster.call(1, GET_STALE, HASTY), ["done"]);
});

Deno.test("a leader that answers pings and commits nothing gets no more writes than the one that looks for it", () => {
  const cluster = new FakeCluster();
  cluster.override = (node, { type }) => node === 3 && type === "DeleteRequest" ? "silence" : undefined;
  cluster.begin(1, DELETE, { timeoutMs: 30_000 });
  cluster.pass(1_100);
  assertEquals(cluster.call(3, DELETE).filter((end) => end === "outcomeUnknown"), []);
});

Deno.test("a leader that answers pings and closes the connection at each get is asked with pauses", () => {
  const cluster = new FakeCluster();
  cluster.override = (node, { type }) => node === 3 && type === "GetRequest" ? "close" : undefined;
  cluster.begin(50, GET);
  cluster.pass(4_000);
  assert(cluster.asked.length < 500, `${cluster.asked.length} requests`);
});

Deno.test("a snapshot stays at its node when a hasty call finds that node silent", () => {
  const cluster = new FakeCluster();
  cluster.override = (_, { type }) => type === "SnapshotRequest" ? "silence" : undefined;
  cluster.begin(1, { type: "SnapshotRequest" });
  cluster.pass(10);
  cluster.frozen = [1];
  cluster.begin(1, GET_STALE, HASTY);
  cluster.pass(3_000);
  assertEquals(cluster.takeAsked("SnapshotRequest"), [1]);
});

Deno.test("a snapshot leaves a node that answers only on the connections that it has", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET_STALE);
  cluster.full = [1];
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeAsked("SnapshotRequest"), [2]);
});

Deno.test("an aborted snapshot leaves nothing that waits, and the next one goes to the same node", () => {
  const cluster = new FakeCluster();
  const abort = new AbortController();
  cluster.override = (_, { type }) => type === "SnapshotRequest" ? "silence" : undefined;
  cluster.begin(1, { type: "SnapshotRequest" }, { timeoutMs: 600_000, signal: abort.signal });
  cluster.pass(10);
  abort.abort();
  cluster.pass(10);
  assertEquals(cluster.timers.size, 0);
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeAsked("SnapshotRequest"), [1, 1]);
});
