/** Where reads go with `readFrom: "any"`, on virtual time. */
import { assert, assertEquals } from "@std/assert";
import type { ClientRequest } from "../../../packraft/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { FakeCluster, GET_ANY } from "../fake_cluster.ts";

/** Nodes 1 to 3 at these round-trip times, which the test may change. A read takes 40 ms more, as across zones. */
function createCluster(roundTripsMs: number[]): FakeCluster {
  const cluster = new FakeCluster();
  cluster.responseDelayMs = 0;
  cluster.workMs = (node, { type }) => roundTripsMs[node - 1]! + (type === "GetRequest" ? 40 : 0);
  return cluster;
}

/** Reads for some seconds, and returns the nodes that the next 60 reads go to. */
function findReadNodes(cluster: FakeCluster, afterSeconds: number): number[] {
  for (const untilMs = cluster.now() + afterSeconds * 1_000; cluster.now() < untilMs;) {
    assertEquals(cluster.call(1, GET_ANY), ["done"]);
  }
  cluster.takeRecipients();
  assertEquals(cluster.call(60, GET_ANY), Array(60).fill("done"));
  return [...new Set(cluster.takeRecipients())].sort();
}

Deno.test("reads go to the nodes that are clearly nearer, and are spread among equals", () => {
  assertEquals(findReadNodes(createCluster([40, 0.3, 40]), 2), [2]);
  assertEquals(findReadNodes(createCluster([0.2, 1.5, 0.3]), 2), [1, 3]);
  assertEquals(findReadNodes(createCluster([0.05, 0.3, 0.5]), 2), [1, 2, 3]);
  assertEquals(findReadNodes(createCluster([30, 40, 50]), 2), [1, 2, 3]);
});

Deno.test("a load that delays some pings does not send all reads to one node", () => {
  const roundTripsMs = [0.2, 0.2, 0.2];
  const cluster = createCluster(roundTripsMs);
  findReadNodes(cluster, 1);
  roundTripsMs.splice(0, 3, 1, 10, 15);
  assertEquals(findReadNodes(cluster, 5), [1, 2, 3]);
});

Deno.test("one slow ping does not move reads away from the nearest node", () => {
  const cluster = createCluster([0.3, 40, 40]);
  findReadNodes(cluster, 2);
  const { workMs } = cluster;
  let pingCount = 0;
  cluster.workMs = (node, request) =>
    node === 1 && request.type === "PingRequest" && ++pingCount === 1 ? 200 : workMs!(node, request);
  assertEquals(findReadNodes(cluster, 0), [1]);
  assert(pingCount > 1);
});

Deno.test("a node that has moved further away eventually loses its reads", () => {
  const roundTripsMs = [0.3, 0.3, 0.3];
  const cluster = createCluster(roundTripsMs);
  findReadNodes(cluster, 1);
  roundTripsMs[0] = 10;
  assertEquals(findReadNodes(cluster, 35), [2, 3]);
});

Deno.test("reads leave the nearest node while it is slow, and return to it", () => {
  const roundTripsMs = [0.3, 40, 40];
  const cluster = createCluster(roundTripsMs);
  assertEquals(findReadNodes(cluster, 2), [1]);
  roundTripsMs[0] = 200;
  assertEquals(findReadNodes(cluster, 5), [2, 3]);
  roundTripsMs[0] = 0.3;
  assertEquals(findReadNodes(cluster, 2), [1]);
});

Deno.test("reads leave the nearest node while it is frozen or closes connections, and return to it", () => {
  for (const fault of ["silence", "close"] as const) {
    const cluster = createCluster([0.3, 40, 40]);
    assertEquals(findReadNodes(cluster, 2), [1]);
    cluster.override = (node) => node === 1 ? fault : undefined;
    assertEquals(findReadNodes(cluster, 3), [2, 3], fault);
    cluster.override = undefined;
    assertEquals(findReadNodes(cluster, 3), [1], fault);
  }
});

Deno.test("reads leave the nearest node while it is behind, although it responds to pings", () => {
  const cluster = createCluster([0.3, 40, 40]);
  cluster.sendsKeepAlives = true;
  assertEquals(findReadNodes(cluster, 2), [1]);
  const { workMs } = cluster;
  cluster.workMs = (node, request) =>
    node === 1 && request.type === "GetRequest" ? 60_000 : workMs!(node, request);
  assertEquals(findReadNodes(cluster, 2), [2, 3]);
});

Deno.test("reads leave the nearest node while it serves them late or rejects them, and return to it", () => {
  for (const fault of ["late", "busy", "noLeader"] as const) {
    const cluster = createCluster([0.3, 40, 40]);
    assertEquals(findReadNodes(cluster, 2), [1]);
    const { workMs } = cluster;
    const isAffected = (node: number, { type }: ClientRequest) => node === 1 && type === "GetRequest";
    if (fault === "late") cluster.workMs = (...args) => isAffected(...args) ? 300 : workMs!(...args);
    else cluster.override = (node, request) => isAffected(node, request) ? errorResponse(fault) : undefined;
    findReadNodes(cluster, 2);
    cluster.call(200, GET_ANY);
    const attemptCount = cluster.takeRecipients().filter((node) => node === 1).length;
    assert(attemptCount <= 16, `${fault}: ${attemptCount} attempts of 200 reads went to node 1`);
    Object.assign(cluster, { workMs, override: undefined });
    assertEquals(findReadNodes(cluster, 6), [1], fault);
  }
});

Deno.test("reads that are late at every node stay at the nearest, and are still spread among equals", () => {
  for (const [roundTripsMs, expected] of [[[0.3, 40, 40], 0.6], [[0.3, 0.3, 0.3], 0.2]] as const) {
    const cluster = createCluster([...roundTripsMs]);
    const { workMs } = cluster;
    cluster.workMs = (node, request) => workMs!(node, request) + (request.type === "GetRequest" ? 300 : 0);
    findReadNodes(cluster, 2);
    cluster.call(100, GET_ANY);
    assert(cluster.takeRecipients().filter((node) => node === 1).length >= 100 * expected);
  }
});

Deno.test("a single read sends no ping, a busy client few, and an idle one none", () => {
  const cluster = createCluster([0.3, 40, 40]);
  cluster.call(1, GET_ANY);
  assertEquals(cluster.takeRecipients("PingRequest"), []);
  findReadNodes(cluster, 2);
  cluster.call(250, GET_ANY); // ten seconds
  assert(cluster.takeRecipients("PingRequest").length <= 3 * 11);
  cluster.pass(10_000);
  assertEquals(cluster.takeRecipients("PingRequest"), []);
});

Deno.test("a node is not pinged again while a ping to it is in flight", () => {
  const cluster = createCluster([0.3, 40, 900]);
  findReadNodes(cluster, 5);
  cluster.call(250, GET_ANY); // ten seconds
  assert(cluster.takeRecipients("PingRequest").filter((node) => node === 3).length <= 10);
});
