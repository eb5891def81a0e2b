/** The generic, byte-level command and query requests, exercised with the key-value state machine. */
import { assert, assertEquals } from "@std/assert";
import type { ClientRequestOf, ClientResponse } from "../../packraft/mod.ts";
import { OpaqueState } from "../../src/state_machine/mod.ts";
import { respondToQuery } from "../../src/replica/requests/query_responses.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/state_machines.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const PUT = Uint8Array.of(1, 107, 1, 118); // k = v
const DELETE = Uint8Array.of(0, 1, 1, 107);
const GET = Uint8Array.of(1, 107);
const ALL = Uint8Array.of(0, 1);

function submitRequest(sequence: number, command: Uint8Array): ClientRequestOf<"SubmitRequest"> {
  return { type: "SubmitRequest", clientId: new Uint8Array(16), sequence, acknowledgedUpTo: 0, command };
}

function queryRequest(
  bytes: Uint8Array,
  mode: "leader" | "stale" = "stale",
): ClientRequestOf<"QueryRequest"> {
  return { type: "QueryRequest", query: bytes, mode };
}

function queryResults(response: ClientResponse | undefined): unknown {
  return response?.type === "QueryResponse" ? response.results.map((result) => [...result]) : response;
}

Deno.test("a command is applied once, and a retry returns the original result", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const first = fixture.sendRequest("a", submitRequest(1, PUT));
  assert(first?.type === "SubmitResponse" && first.result.length === 0);
  const deleted = fixture.sendRequest("b", submitRequest(2, DELETE));
  assert(deleted?.type === "SubmitResponse");
  assertEquals([...deleted.result], [1]);
  assertEquals(fixture.sendRequest("c", submitRequest(2, DELETE)), deleted);
  // The same write as a native key-value request.
  const session = { clientId: new Uint8Array(16), sequence: 2, acknowledgedUpTo: 0 };
  assertEquals(fixture.sendRequest("d", { type: "DeleteRequest", ...session, key: encoder.encode("k") }), {
    type: "DeleteResponse",
    index: deleted.index,
    found: true,
  });
  assertEquals(fixture.sendRequest("e", submitRequest(0, PUT))?.type, "ErrorResponse");
});

Deno.test("a request for another state machine is rejected and not logged", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const { lastLogIndex } = fixture.replica.view();
  const subscription = { type: "SubscribeRequest", query: GET } as const;
  for (
    const request of [submitRequest(1, PUT), queryRequest(GET), queryRequest(GET, "leader"), subscription]
  ) {
    const result = fixture.sendRequest("a", { ...request, machine: "counter" });
    assert(result?.type === "ErrorResponse", request.type);
    assertEquals([result.code, result.outcome, result.reason], ["badRequest", "notDone", "otherMachine"]);
  }
  assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
  assertEquals(
    fixture.sendRequest("b", { ...submitRequest(1, PUT), machine: "key-value" })?.type,
    "SubmitResponse",
  );
});

Deno.test("an unknown command is rejected and not logged", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const { lastLogIndex } = fixture.replica.view();
  const response = fixture.sendRequest("a", submitRequest(1, Uint8Array.of(0, 200, 1)));
  assert(response?.type === "ErrorResponse");
  assertEquals(
    [response.code, response.outcome, response.reason],
    ["badRequest", "notDone", "unknownCommand"],
  );
  golden("unknown-command", response.message);
  assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
});

Deno.test("queries support linearizable and stale reads", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  fixture.put("w", 1);
  fixture.replica.flush();
  const request = queryRequest(GET.slice(), "leader");
  assertEquals(fixture.sendRequest("early", request), undefined);
  request.query.fill(0); // the connection reuses its buffer for the next request
  fixture.acknowledge(2);
  assertEquals(queryResults(fixture.responses.get("early")?.[0]), [[118]]);
  assertEquals(queryResults(fixture.sendRequest("all", queryRequest(ALL))), [[...PUT]]);
  assertEquals(queryResults(fixture.sendRequest("none", queryRequest(Uint8Array.of(1, 120)))), []);
});

Deno.test("an invalid query returns badRequest with the state machine's message", () => {
  const fixture = new Fixture([1]);
  fixture.wait(500);
  const response = fixture.sendRequest("a", queryRequest(Uint8Array.of(0, 255)));
  assert(response?.type === "ErrorResponse");
  assertEquals([response.code, response.outcome], ["badRequest", "notDone"]);
  golden("invalid-query", response.message);
});

Deno.test("a large eager result is discarded and recomputed when it can be sent", () => {
  let result = new Uint8Array(5_000);
  const machine = Object.assign(new OpaqueState("long").machine, { query: () => [result] });
  const responses = respondToQuery(
    GET,
    machine,
    () => ({ appliedIndex: result.length, isAgeKnown: true, ageMs: 0 }),
  );
  result = Uint8Array.of(7);
  const [response] = responses;
  assertEquals(
    [queryResults(response), response?.type === "QueryResponse" && response.appliedIndex],
    [[[7]], 1],
  );
});
