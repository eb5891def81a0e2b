/** Tests request routing and retry rates during partial outages, on virtual time. */
import { assert, assertEquals } from "@std/assert";
import { FakeCluster, GET, GET_ANY, GET_STALE, SHORT_TIMEOUT } from "../fake_cluster.ts";
import { errorResponse } from "../../support/client/fake_server.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
const DELETE = { type: "DeleteRequest", ...SESSION, key: GET.key } as const;

Deno.test("a new client's short-timeout calls share pings to skip frozen servers", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1, 2];
  const results = cluster.start(20, GET, SHORT_TIMEOUT);
  cluster.pass(250);
  assertEquals(results, new Array(20).fill("done"));
  assertEquals(cluster.takeRecipients("PingRequest"), [1, 2, 3]);
});

Deno.test("a short-timeout call succeeds on nodes slower than the ping timeout", () => {
  const cluster = new FakeCluster();
  cluster.responseDelayMs = 200;
  assertEquals(cluster.call(1, GET_STALE, SHORT_TIMEOUT), ["done"]);
  assertEquals(cluster.takeRecipients(), [1]);
});

Deno.test("a slow leader is not marked unresponsive when the deadline cuts off its response", () => {
  const cluster = new FakeCluster();
  cluster.responseDelayMs = 300;
  cluster.leader = 1;
  cluster.call(1, GET, SHORT_TIMEOUT); // the pings use half of the timeout
  assertEquals(cluster.call(2, GET, SHORT_TIMEOUT), ["done", "done"]);
});

Deno.test("no call overtakes one that waits for pings", () => {
  const cluster = new FakeCluster();
  cluster.start(1, GET_STALE, SHORT_TIMEOUT);
  cluster.start(1, { type: "StatusRequest", includeActivity: false });
  cluster.pass(10);
  assertEquals(cluster.requests.map(({ type }) => type), ["PingRequest", "GetRequest", "StatusRequest"]);
});

Deno.test("ping timing follows the shortest timeout among the waiting calls", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.start(1, GET, { timeoutMs: 1_900 });
  assertEquals(cluster.call(1, GET, SHORT_TIMEOUT), ["done"]);
});

Deno.test("a call with a long timeout sends no ping", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  assertEquals(cluster.takeRecipients("PingRequest"), []);
});

Deno.test("a frozen leader fails only one short-timeout call", () => {
  const cluster = new FakeCluster();
  cluster.leader = 1;
  cluster.call(1, GET);
  cluster.frozen = [1];
  cluster.leader = 3;
  assertEquals(cluster.call(3, GET, SHORT_TIMEOUT), ["timeout", "done", "done"]);
});

Deno.test("after a total outage, short-timeout calls find the server that recovered", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  cluster.frozen = [1, 2, 3];
  assertEquals(cluster.call(1, GET), ["timeout"]);
  cluster.frozen = [1, 2];
  assertEquals(cluster.call(2, GET_ANY, SHORT_TIMEOUT), ["done", "done"]);
});

Deno.test("close() fails a call waiting for pings and leaves no timer", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1, 2, 3];
  const results = cluster.start(1, GET, SHORT_TIMEOUT);
  cluster.pass(100);
  cluster.caller.close();
  cluster.pass(0);
  assertEquals([results.length, cluster.timers.size], [1, 0]);
});

for (const read of [GET, GET_ANY]) {
  Deno.test(`reads in mode "${read.mode}" waiting for a leader resume when one gets its first page`, () => {
    const cluster = new FakeCluster();
    cluster.leader = 0;
    const queues = Array.from({ length: 100 }, () => cluster.stream(read.mode));
    cluster.pass(200);
    cluster.leader = 2;
    cluster.pass(50);
    assertEquals(queues.filter(({ hasStarted }) => hasStarted).length, 100);
  });
}

Deno.test("a server that stalls during a paged response is tried last", () => {
  const cluster = new FakeCluster();
  cluster.stream("stale");
  cluster.pass(1_100);
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeRecipients(), [2]);
});

Deno.test("an aborted read does not penalize the server", () => {
  const cluster = new FakeCluster();
  const reader = new AbortController();
  const pages = cluster.stream("stale", { signal: reader.signal });
  cluster.pass(0);
  reader.abort();
  pages.cancel?.();
  cluster.pass(10);
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeRecipients(), [1]);
});

Deno.test("paged and one-shot requests use the cached leader", () => {
  const cluster = new FakeCluster({ oneShot: true });
  cluster.call(3, GET);
  assertEquals(cluster.takeRecipients(), [1, 3, 3, 3]);
  cluster.stream("leader");
  cluster.pass(10);
  assertEquals(cluster.takeRecipients("QueryRequest"), [3]);
});

Deno.test("after a leader failure, a previously unresponsive server is tried last", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, GET);
  assertEquals(cluster.takeRecipients(), [1, 2, 3]);
  cluster.frozen = [1, 3];
  cluster.leader = 2;
  cluster.call(1, GET);
  assertEquals(cluster.takeRecipients(), [3, 2]);
});

for (const read of [GET_ANY, GET_STALE]) {
  Deno.test(`only one read in mode "${read.mode}" waits for a frozen server, and reads return to it`, () => {
    const cluster = new FakeCluster();
    cluster.frozen = [1];
    assertEquals(cluster.call(5_000, read), new Array(5_000).fill("done"));
    const pingCount =
      cluster.requests.filter(({ type, node }) => type === "PingRequest" && node === 1).length;
    assert(pingCount <= cluster.now() / 1_000, `${pingCount} pings in ${cluster.now()} ms`);
    assertEquals(cluster.takeRecipients().filter((node) => node === 1).length, 1);
    cluster.frozen = [];
    cluster.call(2_100, read);
    assertEquals(new Set(cluster.takeRecipients().slice(-50)), new Set(read === GET_ANY ? [1, 2, 3] : [1]));
  });
}

Deno.test("a snapshot request, which has no attempt timeout, is sent to a server that responded to a ping", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeRecipients("SnapshotRequest"), [2]);
});

Deno.test("reads waiting for a leader retry one at a time and all resume after the election", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const results = cluster.start(500, GET_ANY);
  cluster.pass(100);
  cluster.takeRecipients();
  cluster.pass(2_000);
  const { length } = cluster.takeRecipients();
  assert(length <= 303, `${length} requests in 2 s`);
  cluster.leader = 2;
  cluster.pass(50);
  assertEquals(results, new Array(500).fill("done"));
});

Deno.test("reads waiting for a leader fail with noLeader at their deadline", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const results = cluster.start(500, GET_ANY, { timeoutMs: 300 });
  cluster.pass(299);
  assertEquals(results, []);
  cluster.pass(2);
  assertEquals(results, new Array(500).fill("noLeader"));
});

Deno.test("a read does not wait behind reads that were aborted", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const others = new AbortController();
  cluster.start(500, GET_ANY, { signal: others.signal });
  cluster.pass(100);
  const results = cluster.start(1, GET_ANY);
  cluster.pass(100);
  others.abort();
  cluster.leader = 2;
  cluster.pass(50);
  assertEquals(results, ["done"]);
});

Deno.test("close() fails reads waiting for a leader and leaves no timer", () => {
  const cluster = new FakeCluster();
  cluster.leader = 0;
  const results = cluster.start(500, GET_ANY);
  cluster.pass(100);
  cluster.caller.close();
  cluster.pass(0);
  assertEquals([results.length, cluster.timers.size], [500, 0]);
});

Deno.test("a closed client does not probe an unresponsive server", () => {
  const cluster = new FakeCluster();
  cluster.frozen = [1];
  cluster.call(1, GET_STALE);
  cluster.pass(2_000);
  cluster.caller.close();
  cluster.call(1, GET_STALE);
  assertEquals(cluster.takeRecipients("PingRequest"), []);
});

for (const outcome of ["time out", "are aborted"]) {
  Deno.test(`there is no retry storm during a long outage when the oldest calls ${outcome}`, () => {
    const cluster = new FakeCluster();
    cluster.leader = 0;
    const durationMs = outcome === "time out" ? 5_000 : 1_000;
    cluster.call(Math.ceil(8_000 / durationMs), GET, { timeoutMs: durationMs });
    const baselineCount = cluster.takeRecipients().length;
    const calls = Array.from({ length: 1_000 }, () => {
      cluster.pass(8);
      const controller = new AbortController();
      if (outcome === "are aborted") cluster.after(durationMs, () => controller.abort());
      return cluster.start(1, GET, { signal: controller.signal });
    });
    const requestCount = cluster.takeRecipients().length;
    assert(
      requestCount < 1.2 * baselineCount,
      `${requestCount} requests, and ${baselineCount} with one call at a time`,
    );
    if (outcome === "time out") assertEquals(new Set(calls.slice(0, 300).flat()), new Set(["noLeader"]));
    cluster.leader = 2;
    cluster.pass(300);
    assertEquals(calls.slice(-50).flat(), Array(50).fill("done"));
  });
}

Deno.test("connections that were all dropped while idle cost one second together, wherever the leader is", () => {
  for (const leaders of [[1], [2], [3], [2, 3], [3, 2, 1]]) {
    const cluster = new FakeCluster();
    for (const leader of leaders) {
      cluster.leader = leader;
      cluster.call(1, GET);
    }
    cluster.pass(60_000);
    cluster.loseConnections();
    const results = cluster.start(1, GET, { timeoutMs: 2_500 });
    cluster.pass(1_100);
    assertEquals(results, ["done"], `after the leaders ${leaders}`);
  }
});

Deno.test("a silent node costs no other connection that is in use, and the idle ones only once", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET); // node 1 redirects to node 3
  cluster.workMs = (node) => node === 1 ? 900 : 0;
  cluster.frozen = [3];
  cluster.start(1, GET);
  cluster.pass(500);
  const busy = cluster.start(1, GET_STALE);
  cluster.pass(850);
  assertEquals(busy, [], "it was retried at a faster node");
  cluster.pass(100);
  assertEquals(busy, ["done"]);

  cluster.workMs = undefined;
  cluster.leader = 1;
  cluster.pass(5_000);
  cluster.connectMs = 50;
  const connect = cluster.connect.bind(cluster);
  const connected = new Set<number>();
  cluster.connect = (host, node, callbacks) => {
    connected.add(node);
    return connect(host, node, callbacks);
  };
  for (let round = 0; round < 3; round++) {
    cluster.call(1, GET_STALE); // also pings node 3
    cluster.pass(5_000);
  }
  assertEquals([...connected], [3]);
});

Deno.test("short-timeout calls abandon half-open connections", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET);
  cluster.loseConnections();
  assertEquals(cluster.call(20, GET, { timeoutMs: 200 }).slice(10), Array(10).fill("done"));
});

for (const fault of ["silence", "busy", "noSpace"] as const) {
  Deno.test(`requests that keep getting ${fault} from the leader do not block other calls`, () => {
    const cluster = new FakeCluster();
    const response = fault === "silence" ? fault : errorResponse(fault, { retryAfterMs: 100 });
    cluster.override = (node, { type }) => node === 3 && type === "DeleteRequest" ? response : undefined;
    const stuck = [1_400, 1_100].map((passedMs) => {
      const results = cluster.start(1, DELETE, { timeoutMs: 30_000 });
      cluster.pass(passedMs);
      return results;
    });
    assertEquals(cluster.call(3_000, GET, SHORT_TIMEOUT).filter((outcome) => outcome !== "done"), []);
    assertEquals(stuck.flat(), []);
  });
}

for (const read of [GET_ANY, GET_STALE]) {
  Deno.test(`reads in mode "${read.mode}" fail over from a busy follower`, () => {
    const cluster = new FakeCluster();
    cluster.override = (node) => node === 1 ? errorResponse("busy", { retryAfterMs: 100 }) : undefined;
    assertEquals(cluster.call(30, read), Array(30).fill("done"));
  });
}

Deno.test("a single busy response does not divert a read to a frozen node", () => {
  const cluster = new FakeCluster();
  cluster.override = (_, { type }) =>
    cluster.now() < 50 && type === "GetRequest" ? errorResponse("busy", { retryAfterMs: 100 }) : undefined;
  cluster.frozen = [2];
  assertEquals(cluster.call(1, GET_STALE, SHORT_TIMEOUT), ["done"]);
});

Deno.test("a leader that responds to pings but never commits receives only the probing write", () => {
  const cluster = new FakeCluster();
  cluster.override = (node, { type }) => node === 3 && type === "DeleteRequest" ? "silence" : undefined;
  cluster.start(1, DELETE, { timeoutMs: 30_000 });
  cluster.pass(1_100);
  assertEquals(cluster.call(3, DELETE).filter((outcome) => outcome === "outcomeUnknown"), []);
});

Deno.test("retries back off if the leader responds to pings but disconnects on every get", () => {
  const cluster = new FakeCluster();
  cluster.override = (node, { type }) => node === 3 && type === "GetRequest" ? "close" : undefined;
  cluster.start(50, GET);
  cluster.pass(4_000);
  assert(cluster.requests.length < 500, `${cluster.requests.length} requests`);
});

Deno.test("a snapshot request stays on its node when a short-timeout call finds the node unresponsive", () => {
  const cluster = new FakeCluster();
  cluster.override = (_, { type }) => type === "SnapshotRequest" ? "silence" : undefined;
  cluster.start(1, { type: "SnapshotRequest" });
  cluster.pass(10);
  cluster.frozen = [1];
  cluster.start(1, GET_STALE, SHORT_TIMEOUT);
  cluster.pass(3_000);
  assertEquals(cluster.takeRecipients("SnapshotRequest"), [1]);
});

Deno.test("a snapshot request skips a node that does not serve new connections", () => {
  const cluster = new FakeCluster();
  cluster.call(1, GET_STALE);
  cluster.full = [1];
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeRecipients("SnapshotRequest"), [2]);
});

Deno.test("an aborted snapshot request leaves no timer, and the next one uses the same node", () => {
  const cluster = new FakeCluster();
  const abort = new AbortController();
  cluster.override = (_, { type }) => type === "SnapshotRequest" ? "silence" : undefined;
  cluster.start(1, { type: "SnapshotRequest" }, { timeoutMs: 600_000, signal: abort.signal });
  cluster.pass(10);
  abort.abort();
  cluster.pass(10);
  assertEquals(cluster.timers.size, 0);
  cluster.call(1, { type: "SnapshotRequest" });
  assertEquals(cluster.takeRecipients("SnapshotRequest"), [1, 1]);
});

Deno.test("the backoff carries over from call to call during an outage, and restarts after it", () => {
  const cluster = new FakeCluster();
  const countAttempts = (request: typeof GET | typeof GET_ANY) => {
    cluster.leader = 0;
    cluster.takeRecipients();
    assertEquals(cluster.call(1, request), ["noLeader"]);
    return cluster.takeRecipients().length;
  };
  assert(countAttempts(GET) > 150);
  for (const request of [GET, GET_ANY, GET]) assert(countAttempts(request) < 100);
  cluster.leader = 1;
  assertEquals(cluster.call(1, GET), ["done"]);
  assert(countAttempts(GET) > 150);
  cluster.pass(60_000);
  assert(countAttempts(GET) > 150);
});
