/**
 * Client connection scenarios: retries, redirects and backpressure.
 *
 * @module
 */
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
    c.cut(1, 0);
    c.expectEqual("the outcome", runCall(c, (onDone) => client.put("x", onDone, "2")), "unknown");
    c.heal();
    c.expectEqual("x", c.get("x"), "2");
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
