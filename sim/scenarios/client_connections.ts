/**
 * Client connection scenarios: retries, redirects and backpressure.
 *
 * @module
 */
import { labelCall } from "../checkers/order_checker.ts";
import type { OnDone } from "../workload/client.ts";
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";

/** Starts a call, runs `meanwhile`, and advances time until the call completes. */
function runCall(c: ScenarioContext, call: (onDone: OnDone) => void, meanwhile = () => {}): string {
  let outcome = "";
  call((response) => outcome = response === "unknown" ? response : response.type);
  meanwhile();
  c.until("the call completes", () => outcome !== "");
  return outcome;
}

/** Returns a client that is connected to the leader, node 1, and has put x = 1. */
function connectedClient(c: ScenarioContext) {
  c.elect(1);
  const client = c.clients.add();
  client.prefer(1);
  runCall(c, (onDone) => client.put("x", onDone, "1"));
  return client;
}

const BURST = { at: 1, count: 6_000, forMs: 1_000 };

export const CLIENT_CONNECTION_SCENARIOS = [
  scenario("response-lost", {
    nodes: 3,
    description: "a client that gets no response retries the write and receives the original result",
    source: "Raft §8; thesis §6.3",
    highlights: ({ request }) => request?.type === "DeleteRequest",
  }, (c) => {
    const client = connectedClient(c);
    c.cut(1, 0);
    const outcome = runCall(c, (onDone) => client.delete("x", onDone), () => {
      c.advance(500);
      c.heal();
    });
    c.expectEqual("the response", outcome, "DeleteResponse");
    c.expect("the client retried", client.counts.retries > 0);
  }),

  scenario("outcome-unknown", {
    nodes: 3,
    description: "a client that never gets a response reports an unknown outcome, not a failure",
    source: "drafty",
    highlights: ({ kind, request, response, text }) =>
      (response?.type === "PutResponse" && text.includes('"2"')) ||
      (kind === "client" && request === undefined),
  }, (c) => {
    const client = connectedClient(c);
    for (const node of c.nodes) c.cut(node, 0); // or a follower would forward the response
    c.expectEqual("the outcome", runCall(c, (onDone) => client.put("x", onDone, "2")), "unknown");
    c.heal();
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("pipelined-writes", {
    nodes: 3,
    description: "a write that reaches the new leader ahead of an earlier one's retry takes effect after it",
    source: "ZooKeeper's FIFO client order; Kafka's idempotent producer",
    highlights: ({ request }) => request?.type === "PutRequest",
  }, (c) => {
    const client = connectedClient(c);
    c.settle();
    client.prefer(2);
    runCall(c, (onDone) => client.get("x", onDone)); // connects to node 2
    c.cut(2, 0);
    client.prefer(2);
    client.put("x", undefined, labelCall("1", 1));
    c.advance(20); // the redirect does not arrive
    c.members.requestRole(2, "leader");
    c.until("node 2 leads", () => c.role(2) === "leader");
    client.put("x", undefined, labelCall("1", 2));
    c.advance(20);
    c.heal();
    c.until("both calls complete", () => client.isIdle);
    c.expectEqual("x", c.get("x"), labelCall("1", 2));
  }),

  scenario("redirected-write", {
    nodes: 3,
    description: "a write redirected by a follower is applied by the leader",
    source: "Raft §8",
    highlights: ({ request, response }) =>
      request?.type === "PutRequest" && response?.type === "RedirectResponse",
  }, (c) => {
    c.elect(1);
    c.put("x", "1", { at: 1 });
    c.settle();
    c.put("x", "2", { at: 2 });
    c.log(`the client reports that its put of "2" succeeded`);
    c.expectEqual("x", c.get("x", { at: 1 }), "2");
  }),

  scenario("leader-has-moved", {
    nodes: 3,
    description: "a client follows a redirect to a leader at a previously unknown address",
    source: "thesis §6.2",
  }, (c) => {
    const client = connectedClient(c);
    c.members.move(2);
    c.settle();
    c.members.transfer(2);
    c.settle();
    c.expectEqual("the response", runCall(c, (onDone) => client.put("x", onDone, "2")), "PutResponse");
  }),

  scenario("leader-is-gone", {
    nodes: 3,
    description: "when the leader crashes, a client tries the other nodes and backs off during the election",
    source: "thesis §6.2",
  }, (c) => {
    const client = connectedClient(c);
    c.settle();
    c.crash(1);
    const startMs = c.view(2)?.nowMs ?? 0;
    c.expectEqual("the response", runCall(c, (onDone) => client.put("x", onDone, "2")), "PutResponse");
    const { retries } = client.counts;
    const elapsedMs = Math.round((c.view(2)?.nowMs ?? 0) - startMs);
    c.expect(
      "retries are more than 2 ms apart on average",
      retries < elapsedMs / 2,
      `${retries} times in ${elapsedMs} ms`,
    );
  }),

  scenario("forwarded-write-failover", {
    nodes: 3,
    description: "a forwarded write is applied once, although the leader crashes before its response arrives",
    source: "thesis §6.2, §6.3",
    highlights: ({ request }) => request?.type === "DeleteRequest",
  }, (c) => {
    c.elect(1);
    const client = c.clients.add({ balancer: [3] });
    c.put("x", "1", { at: 1 });
    client.prefer(1); // makes the read need the leader
    c.expectEqual("the response", runCall(c, (onDone) => client.get("x", onDone)), "GetResponse");
    c.settle();
    c.cut(1, 3); // node 2 completes the quorum, but the response cannot reach the forwarding node
    const outcome = runCall(c, (onDone) => client.delete("x", onDone), () => {
      c.advance(50);
      c.expectEqual("x after the delete", c.get("x", { at: 1 }), undefined);
      c.put("x", "2", { at: 1 });
      c.crash(1);
    });
    c.expectEqual("the response", outcome, "DeleteResponse");
    c.expect("the retry was forwarded to the new leader", client.isForwarded);
    c.expectEqual("x after the retry", c.get("x"), "2");
  }),

  scenario("forwarding-under-faults", {
    nodes: 3,
    description: "clients behind tunnels and load balancers stay linearizable through crashes and partitions",
    source: "thesis §6.2, §6.3",
    settings: { keys: 2, thinkMs: 40, inFlight: 2 },
  }, (c) => {
    c.elect(1);
    const clients = [[2], [3], [2, 3, 1]].map((balancer) => c.clients.add({ balancer }));
    for (const client of clients) client.start();
    c.until("all clients are forwarded", () => clients.every(({ isForwarded }) => isForwarded));
    for (let round = 0; round < 6; round++) {
      const node = round % 2 === 0 ? c.elect() : c.random.pick(c.nodes);
      if (c.random.chance(0.5)) c.crash(node);
      else c.isolate(node);
      c.advance(c.random.between(100, 1_200));
      c.heal();
      if (!c.isUp(node)) c.restart(node);
      const before = clients.map(({ counts }) => counts.ok);
      c.until(
        "all clients make progress",
        () => clients.every(({ counts }, at) => counts.ok > (before[at] ?? 0) + 3),
      );
    }
    for (const client of clients) client.stop();
    c.until("all calls complete", () => clients.every(({ isIdle }) => isIdle));
  }),

  scenario("forwarding-is-temporary", {
    nodes: 3,
    description: "a client is forwarded only for as long as it cannot reach the leader",
    source: "drafty",
  }, (c) => {
    const client = connectedClient(c);
    const put = () =>
      c.expectEqual("the response", runCall(c, (onDone) => client.put("x", onDone)), "PutResponse");
    c.expect("the client starts with a direct connection", !client.isForwarded);
    c.cutBoth(0, 1);
    put();
    c.expect("the client is forwarded", client.isForwarded);
    c.heal();
    c.advance(2_000);
    put();
    c.advance(100);
    put();
    c.expect("the client connects directly again", !client.isForwarded);
  }),

  scenario("balancer-picks-partitioned-node", {
    nodes: 3,
    description: "a client reconnects if its load balancer picked a node that has no leader",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.isolate(3);
    c.advance(1_000);
    const client = c.clients.add({ balancer: [3, 2] });
    c.expectEqual("the response", runCall(c, (onDone) => client.put("x", onDone)), "PutResponse");
  }),

  scenario("batched-puts", {
    nodes: 3,
    description: "puts from one event loop iteration share a frame, and each keeps its own value",
    source: "drafty",
  }, (c) => {
    const client = connectedClient(c);
    client.batch(() => ["y", "z"].forEach((key) => client.put(key, undefined, `${key}1`)));
    c.until("both puts complete", () => client.isIdle);
    c.expectEqual("y and z", [c.get("y"), c.get("z")], ["y1", "z1"]);
  }),

  scenario("burst-of-reads", {
    nodes: 3,
    description:
      "a node spreads a burst of requests over iterations, and stops reading if responses go unread",
    source: "drafty: 200 such clients deposed a leader, and made it hold a gigabyte",
  }, (c) => {
    c.elect(1);
    c.put("x", "x".repeat(4_000));
    c.log(`a client pipelines ${BURST.count} gets and never reads the responses`);
    const { readCount, maxPerIteration } = c.clients.burst("x", BURST);
    c.expect(
      "at most about 1,000 requests are read per iteration",
      maxPerIteration < 1_100,
      `${maxPerIteration} gets`,
    );
    c.expect(
      "the node stops reading partway through the burst",
      readCount > 0 && readCount < BURST.count,
      `${readCount} gets`,
    );
  }),
];
