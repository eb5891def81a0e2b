/** Commands and questions in bytes, as a replica takes them: here for the key-value store, which is a machine like others. */
import { assert, assertEquals } from "@std/assert";
import type { ClientRequestOf, ClientResponse } from "../../packraft/mod.ts";
import { OpaqueState } from "../../src/state_machine/mod.ts";
import { answersTo } from "../../src/replica/requests/query_responses.ts";
import { Fixture } from "./fixture.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/machines.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const PUT = Uint8Array.of(1, 107, 1, 118); // k = v
const DELETE = Uint8Array.of(0, 1, 1, 107);
const GET = Uint8Array.of(1, 107);
const ALL = Uint8Array.of(0, 1);

function submission(sequence: number, command: Uint8Array): ClientRequestOf<"SubmitRequest"> {
  return { type: "SubmitRequest", clientId: new Uint8Array(16), sequence, answeredUpTo: 0, command };
}

function question(bytes: Uint8Array, mode: "leader" | "stale" = "stale"): ClientRequestOf<"QueryRequest"> {
  return { type: "QueryRequest", question: bytes, mode };
}

function answersIn(response: ClientResponse | undefined): unknown {
  return response?.type === "QueryResponse" ? response.answers.map((answer) => [...answer]) : response;
}

Deno.test("a command is carried out once, and a retry is told its first result", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const first = fixture.ask("a", submission(1, PUT));
  assert(first?.type === "SubmitResponse" && first.result.length === 0);
  const deleted = fixture.ask("b", submission(2, DELETE));
  assert(deleted?.type === "SubmitResponse");
  assertEquals([...deleted.result], [1]);
  assertEquals(fixture.ask("c", submission(2, DELETE)), deleted);
  // The same write, said in the store's own words.
  const session = { clientId: new Uint8Array(16), sequence: 2, answeredUpTo: 0 };
  assertEquals(fixture.ask("d", { type: "DeleteRequest", ...session, key: encoder.encode("k") }), {
    type: "DeleteResponse",
    index: deleted.index,
    found: true,
  });
  assertEquals(fixture.ask("e", submission(0, PUT))?.type, "ErrorResponse");
});

Deno.test("what is meant for another machine is refused, and stays out of the log", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const { lastLogIndex } = fixture.replica.view();
  const subscription = { type: "SubscribeRequest", question: GET } as const;
  for (const request of [submission(1, PUT), question(GET), question(GET, "leader"), subscription]) {
    const answer = fixture.ask("a", { ...request, machine: "counter" });
    assert(answer?.type === "ErrorResponse", request.type);
    assertEquals([answer.code, answer.outcome, answer.reason], ["badRequest", "notDone", "otherMachine"]);
  }
  assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
  assertEquals(fixture.ask("b", { ...submission(1, PUT), machine: "key-value" })?.type, "SubmitResponse");
});

Deno.test("what the machine does not understand stays out of the log", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const { lastLogIndex } = fixture.replica.view();
  const response = fixture.ask("a", submission(1, Uint8Array.of(0, 200, 1)));
  assert(response?.type === "ErrorResponse");
  assertEquals([response.code, response.outcome, response.reason], [
    "badRequest",
    "notDone",
    "unknownCommand",
  ]);
  golden("unknown-command", response.message);
  assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
});

Deno.test("a question is answered as it is asked: linearizable, or from what there is", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  fixture.put("w", 1);
  fixture.replica.flush();
  const asked = question(GET.slice(), "leader");
  assertEquals(fixture.ask("early", asked), undefined);
  asked.question.fill(0); // the next request of that client comes into the same memory
  fixture.acknowledge(2);
  assertEquals(answersIn(fixture.answers.get("early")?.[0]), [[118]]);
  assertEquals(answersIn(fixture.ask("all", question(ALL))), [[...PUT]]);
  assertEquals(answersIn(fixture.ask("none", question(Uint8Array.of(1, 120)))), []);
});

Deno.test("a question that the machine refuses is a bad request, in the machine's words", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const response = fixture.ask("a", question(Uint8Array.of(0, 7)));
  assert(response?.type === "ErrorResponse");
  assertEquals([response.code, response.outcome], ["badRequest", "notDone"]);
  golden("invalid-query", response.message);
});

Deno.test("long answers that a machine has made at once are not kept: it is asked again when they can be sent", () => {
  let answer = new Uint8Array(5_000);
  const machine = Object.assign(new OpaqueState("long").machine, { query: () => [answer] });
  const responses = answersTo(
    GET,
    machine,
    () => ({ appliedIndex: answer.length, isAgeKnown: true, ageMs: 0 }),
  );
  answer = Uint8Array.of(7);
  const [response] = responses;
  assertEquals([answersIn(response), response?.type === "QueryResponse" && response.appliedIndex], [
    [[7]],
    1,
  ]);
});
