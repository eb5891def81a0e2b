/**
 * Scenarios of the two ends of a client's connection: how the client retries and follows redirects, and what a node does
 * with a client that asks too much.
 *
 * @module
 */
import type { OnOver } from "../workload/client.ts";
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";

/** Makes a call, and lets time pass until it is over. `meanwhile` runs when the call has begun. */
function outcomeOf(c: Stage, call: (onOver: OnOver) => void, meanwhile = () => {}): string {
  let outcome = "";
  call((answer) => outcome = answer === "unknown" ? answer : answer.type);
  meanwhile();
  c.until("the call is over", () => outcome !== "");
  return outcome;
}

/** A program that is connected to node 1, which leads. It has put x = 1. */
function connectedProgram(c: Stage) {
  c.elect(1);
  const program = c.programs.add();
  program.prefer(1);
  outcomeOf(c, (onOver) => program.put("x", onOver, "1"));
  return program;
}

const BURST = { at: 1, count: 6_000, forMs: 1_000 };

export const PROGRAM_SCENARIOS = [
  scenario("answer-lost", {
    nodes: 3,
    says: "a client that hears no answer sends the same write again, and gets the first result",
    source: "Raft §8; thesis §6.3",
    stresses: ({ request }) => request?.type === "DeleteRequest",
  }, (c) => {
    const program = connectedProgram(c);
    c.cut(1, 0);
    const outcome = outcomeOf(c, (onOver) => program.delete("x", onOver), () => {
      c.advance(500);
      c.heal();
    });
    c.expectSame("the answer", outcome, "DeleteResponse");
    c.expect("the client has asked again", program.counts.retries > 0);
  }),

  scenario("outcome-unknown", {
    nodes: 3,
    says: "a client that never hears an answer does not say that its write was not done",
    source: "drafty",
    stresses: ({ kind, request, response, text }) =>
      (response?.type === "PutResponse" && text.includes('"2"')) ||
      (kind === "client" && request === undefined),
  }, (c) => {
    const program = connectedProgram(c);
    c.cut(1, 0);
    c.expectSame("the outcome", outcomeOf(c, (onOver) => program.put("x", onOver, "2")), "unknown");
    c.heal();
    c.expectSame("x", c.get("x"), "2");
  }),

  scenario("redirected-write", {
    nodes: 3,
    says: "a write that a follower sends on is done by the leader",
    source: "Raft §8",
    stresses: ({ request, response }) =>
      request?.type === "PutRequest" && response?.type === "RedirectResponse",
  }, (c) => {
    c.elect(1);
    c.put("x", "1", { at: 1 });
    c.settle();
    c.put("x", "2", { at: 2 });
    c.tell(`the client says that its put of "2" is done`);
    c.expectSame("x", c.get("x", { at: 1 }), "2");
  }),

  scenario("leader-has-moved", {
    nodes: 3,
    says: "a client finds a leader at an address that only a redirect names",
    source: "thesis §6.2",
  }, (c) => {
    const program = connectedProgram(c);
    c.members.move(2);
    c.settle();
    c.members.transfer(2);
    c.settle();
    c.expectSame("the answer", outcomeOf(c, (onOver) => program.put("x", onOver, "2")), "PutResponse");
  }),

  scenario("leader-is-gone", {
    nodes: 3,
    says: "a client whose leader dies asks the others, and pauses while they elect",
    source: "thesis §6.2",
  }, (c) => {
    const program = connectedProgram(c);
    c.settle();
    c.crash(1);
    const startMs = c.view(2)?.nowMs ?? 0;
    c.expectSame("the answer", outcomeOf(c, (onOver) => program.put("x", onOver, "2")), "PutResponse");
    const { retries } = program.counts;
    const tookMs = Math.round((c.view(2)?.nowMs ?? 0) - startMs);
    c.expect("it asks less often than every 2 ms", retries < tookMs / 2, `${retries} times in ${tookMs} ms`);
  }),

  scenario("puts-travel-together", {
    nodes: 3,
    says: "puts of one turn share a frame, and each keeps its own value",
    source: "drafty",
  }, (c) => {
    const program = connectedProgram(c);
    program.together(() => ["y", "z"].forEach((key) => program.put(key, undefined, `${key}1`)));
    c.until("both are done", () => program.isIdle);
    c.expectSame("y and z", [c.get("y"), c.get("z")], ["y1", "z1"]);
  }),

  scenario("burst-of-reads", {
    nodes: 3,
    says: "a node reads thousands of requests in several turns, and stops when their answers are not taken",
    source: "drafty: 200 such clients deposed a leader, and made it hold a gigabyte",
  }, (c) => {
    c.elect(1);
    c.put("x", "x".repeat(4_000));
    c.tell(`a stranger sends ${BURST.count} gets at once, and reads no answer`);
    const { readCount, mostInOneTurn } = c.programs.burst("x", BURST);
    c.expect("a turn reads about a thousand at most", mostInOneTurn < 1_100, `${mostInOneTurn} gets`);
    c.expect(
      "the node reads some, and then no more",
      readCount > 0 && readCount < BURST.count,
      `${readCount} gets`,
    );
  }),
];
