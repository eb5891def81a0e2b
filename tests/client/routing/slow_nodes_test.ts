/** Slow disks and links, on virtual time: a live node is waited for, and a silent one is left quickly. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import { type CallOptions, type ClientError, DELETE, Write, Writer } from "../../../src/client/mod.ts";
import { FakeCluster, GET, GET_ANY } from "../fake_cluster.ts";

const DELETED: ClientResponse = { type: "DeleteResponse", found: true, index: 1 };

/** The client already knows the leader, node 3. */
function createCluster(): FakeCluster {
  const cluster = new FakeCluster();
  cluster.sendsKeepAlives = true;
  cluster.override = (node, { type }) =>
    type === "DeleteRequest" && node === cluster.leader ? DELETED : undefined;
  cluster.call(1, GET);
  cluster.takeRecipients();
  return cluster;
}

function startWrites(cluster: FakeCluster, count: number, options?: CallOptions): string[] {
  const writer = new Writer(cluster.caller, undefined, cluster);
  const results: string[] = Array(count).fill("pending");
  for (let i = 0; i < count; i++) {
    const onError = (error: unknown) => results[i] = (error as ClientError).code;
    new Write(writer, DELETE, cluster.caller.limits(options), () => results[i] = "done", onError).send(
      GET.key,
    );
  }
  return results;
}

Deno.test("a write that waits for two slow fsyncs is sent once", () => {
  const cluster = createCluster();
  cluster.workMs = () => 4_000;
  const results = startWrites(cluster, 1);
  cluster.pass(4_100);
  assertEquals([results, cluster.takeRecipients("DeleteRequest")], [["done"], [3]]);
});

Deno.test("a slow leader that freezes is left a second after its last keepalive", () => {
  const cluster = createCluster();
  cluster.workMs = (node) => node === 3 ? 60_000 : 0;
  const results = startWrites(cluster, 1);
  cluster.pass(2_000);
  cluster.frozen = [3];
  cluster.leader = 1;
  cluster.pass(1_050);
  assertEquals(results, ["done"]);
});

Deno.test("reads leave a follower whose disk hangs, and avoid it although it responds to pings", () => {
  const cluster = createCluster();
  cluster.workMs = (node, { type }) => node === 1 && type === "GetRequest" ? 60_000 : 50;
  assertEquals(cluster.call(100, GET_ANY), Array(100).fill("done"));
  assertEquals(cluster.takeRecipients().filter((node) => node === 1), [1]);
});

Deno.test("a read succeeds when every node needs more than the attempt timeout", () => {
  const cluster = createCluster();
  cluster.workMs = () => 1_500;
  assertEquals([cluster.call(1, GET_ANY), cluster.takeRecipients().length], [["done"], 2]);
});

Deno.test("a large response that arrives slowly is not requested again", () => {
  const cluster = createCluster();
  cluster.sendsKeepAlives = false;
  cluster.transferMs = 3_000;
  assertEquals([cluster.call(1, GET_ANY), cluster.takeRecipients().length], [["done"], 1]);
});

Deno.test("connecting does not use up the attempt timeout", () => {
  const cluster = new FakeCluster({ oneShot: true });
  cluster.connectMs = cluster.responseDelayMs = 600;
  assertEquals([cluster.call(1, GET_ANY), cluster.takeRecipients().length], [["done"], 1]);
});

Deno.test("a connection that opens after the attempt timeout is used", () => {
  const cluster = new FakeCluster();
  cluster.connectMs = 1_200;
  assertEquals(cluster.call(1, GET_ANY), ["done"]);
});

Deno.test("forwarding may take four slow round trips", () => {
  const cluster = createCluster();
  cluster.sendsKeepAlives = false;
  cluster.override = (_, { type }) =>
    type === "ForwardRequest" ? { type: "PingResponse", node: 3, role: "leader", leader: 3 } : DELETED;
  cluster.workMs = (_, { type }) => type === "ForwardRequest" ? 1_200 : 600;
  cluster.caller.expectLeaderAt({
    host: "a",
    port: 2,
    forward: { node: 3, address: { host: "b", port: 9 } },
  });
  const results = startWrites(cluster, 1);
  cluster.pass(1_900);
  assertEquals([results, cluster.takeRecipients("DeleteRequest")], [["done"], [2]]);
});

Deno.test("sent writes outlive the client's timeout while earlier ones are acknowledged, but not their own", () => {
  for (const [options, doneCount] of [[undefined, 20], [{ timeoutMs: 2_200 }, 4]] as const) {
    const cluster = createCluster();
    cluster.workMs = () => cluster.requests.length * 500;
    const results = startWrites(cluster, 20, options);
    cluster.pass(10_100);
    assertEquals(
      [results.filter((result) => result === "done").length, cluster.requests.length],
      [doneCount, 20],
    );
  }
});

Deno.test("a stuck write times out although later ones are acknowledged", () => {
  const cluster = createCluster();
  cluster.workMs = () => cluster.requests.length === 1 ? 60_000 : cluster.requests.length * 500;
  const results = startWrites(cluster, 9);
  cluster.pass(5_100);
  assertEquals(results, ["outcomeUnknown", ...Array(8).fill("done")]);
});

Deno.test("a slow leader is reported as slow, not as missing, even after an election", () => {
  const notices: string[] = [];
  const cluster = new FakeCluster({ onWaiting: (reason) => notices.push(reason) });
  cluster.sendsKeepAlives = true;
  cluster.leader = 0;
  const results = cluster.start(1, GET, { timeoutMs: 15_000 });
  cluster.pass(1_900);
  assertEquals(notices, []);
  cluster.start(1, { type: "PingRequest" }); // succeeds, but shows no progress
  cluster.pass(200);
  assertMatch(notices.splice(0).join("\n"), /^(a:\d: no leader(, )?){3}$/);
  cluster.leader = 3;
  cluster.workMs = (node) => node === 3 ? 60_000 : 0;
  cluster.pass(30_000);
  assertEquals([results, notices], [["timeout"], ["a:3: running, but no result yet"]]);
  assert(cluster.timers.size === 0);
});

for (const oneShot of [false, true]) {
  Deno.test(`a slow lookup serves its call if it fits, and otherwise a later one (oneShot: ${oneShot})`, () => {
    for (const [connectMs, first] of [[4_300, "done"], [12_000, "unreachable"]] as const) {
      const cluster = new FakeCluster({ oneShot });
      cluster.connectMs = connectMs;
      assertEquals(cluster.call(1, GET_ANY), [first]);
      cluster.pass(20_000);
      assertEquals(cluster.call(1, GET_ANY), ["done"]);
    }
  });
}

Deno.test("attempts to reach dead hosts are bounded, do not delay their recovery, and end with the client", () => {
  const cluster = new FakeCluster();
  cluster.connectMs = 1e9;
  cluster.call(20, GET_ANY);
  cluster.pass(1_000);
  assertEquals(cluster.timers.size, 9);
  cluster.connectMs = 1;
  assertEquals(cluster.call(1, GET_ANY, { timeoutMs: 100 }), ["done"]);
  cluster.caller.close();
  assertEquals(cluster.timers.size, 0);
});

Deno.test("a delete that fails as unreachable is not sent when the connection opens after all", () => {
  // The first expires by itself, and the second leaves each server with all its waiting requests.
  for (const timeoutMs of [500, 5_000]) {
    const cluster = new FakeCluster();
    cluster.connectMs = 12_000;
    const results = startWrites(cluster, 1, { timeoutMs });
    cluster.pass(30_000);
    assertEquals(cluster.call(1, GET), ["done"]);
    assertEquals([results, cluster.takeRecipients("DeleteRequest")], [["unreachable"], []]);
  }
});

Deno.test("a wait for a dead leader names it once, without the redirects that lead there", () => {
  const cluster = createCluster();
  cluster.frozen = [3];
  cluster.start(1, GET);
  cluster.pass(1_200);
  assertMatch(cluster.caller.describeWait(0), /^the leader, node 3, is down or unreachable at a:3: [^,]*$/);
});
