import { assertEquals, assertThrows } from "@std/assert";
import { type ClientRequest, type ClientResponse, NO_METADATA } from "../../packraft/mod.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { appendRequest } from "../support/replica/options.ts";
import { encodeQuery } from "../../src/calls/mod.ts";

const encoder = new TextEncoder();

Deno.test("a put is replicated, written and fsynced in that order, and acknowledged once committed", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.acknowledge(1);
  fixture.effects.length = 0;
  fixture.put("r1", 1);
  fixture.replica.flush();
  assertEquals(fixture.effects, [
    "send AppendEntriesRequest to 2",
    "append 2",
    "sync",
  ]);
  fixture.acknowledge(2);
  assertEquals(fixture.responses.get("r1"), [{ type: "PutResponse", index: 2 }]);
});

Deno.test("concurrent puts share one write and one fsync", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.effects.length = 0;
  for (let i = 1; i <= 5; i++) fixture.put(`r${i}`, i);
  fixture.replica.flush();
  assertEquals(fixture.effects.filter((what) => !what.startsWith("send")), ["append 2,3,4,5,6", "sync"]);
});

Deno.test("a follower redirects to the leader, or returns an error if it has none", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.put("r1", 1);
  fixture.replica.flush();
  assertEquals(fixture.responses.get("r1")?.[0]?.type, "ErrorResponse");
  fixture.replica.receive(3, appendRequest({ term: 1 }));
  fixture.put("r2", 2);
  fixture.replica.request("r3", { type: "GetRequest", key: encoder.encode("k"), mode: "leader" });
  fixture.replica.flush();
  const redirect: ClientResponse = { type: "RedirectResponse", leader: 3, host: "host3", clientPort: 9003 };
  assertEquals([fixture.responses.get("r2"), fixture.responses.get("r3")], [[redirect], [redirect]]);
});

Deno.test("a deposed leader fails pending writes with an unknown outcome and redirects pending reads", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.put("write", 1);
  fixture.replica.request("read", { type: "GetRequest", key: encoder.encode("k"), mode: "leader" });
  fixture.replica.flush();
  fixture.replica.receive(3, appendRequest({ term: 2 }));
  fixture.replica.flush();
  const [write] = fixture.responses.get("write") ?? [];
  assertEquals(write?.type === "ErrorResponse" && [write.code, write.outcome], ["leadershipLost", "unknown"]);
  assertEquals(fixture.responses.get("read")?.[0]?.type, "RedirectResponse");
});

Deno.test("a get waits for a read round and sees earlier commits", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.put("r1", 1, "seen");
  fixture.replica.flush();
  fixture.acknowledge(2);
  fixture.replica.request("r2", { type: "GetRequest", key: encoder.encode("k"), mode: "leader" });
  fixture.replica.flush();
  assertEquals(fixture.responses.has("r2"), false);
  fixture.acknowledge(2);
  assertEquals(fixture.responses.get("r2"), [{
    type: "GetResponse",
    ...NO_METADATA,
    version: 2,
    found: true,
    value: encoder.encode("seen"),
    appliedIndex: 2,
    isAgeKnown: true,
    ageMs: 0,
  }]);
});

Deno.test("data is paginated, with `more` set on all but the last page", () => {
  const fixture = new Fixture([1]);
  fixture.replica.advance(1);
  fixture.replica.flush();
  const big = new Uint8Array(200_000);
  for (let i = 1; i <= 4; i++) {
    const session = { clientId: new Uint8Array(16), sequence: i, acknowledgedUpTo: 0 };
    fixture.replica.request(`p${i}`, {
      type: "PutRequest",
      ...session,
      key: encoder.encode(`k${i}`),
      value: big,
    });
  }
  fixture.replica.flush();
  fixture.replica.request("all", { type: "QueryRequest", mode: "leader", query: encodeQuery("data", {}) });
  fixture.replica.flush();
  const pages = fixture.responses.get("all") ?? [];
  assertEquals(pages.map((page) => page.type === "QueryResponse" && [page.more, page.results.length]), [
    [true, 2],
    [true, 2],
    [false, 0],
  ]);
});

Deno.test("requests over the limit are rejected as busy and notDone", () => {
  const fixture = new Fixture([1, 2, 3], 2);
  fixture.lead();
  for (let i = 1; i <= 3; i++) fixture.put(`r${i}`, i);
  const [response] = fixture.responses.get("r3") ?? [];
  assertEquals(response?.type === "ErrorResponse" && [response.code, response.outcome], ["busy", "notDone"]);
});

Deno.test("a failed fsync throws, and no dependent response is sent", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.put("r1", 1);
  fixture.diskFails = true;
  assertThrows(() => fixture.replica.flush(), Error, "EIO");
  assertEquals(fixture.responses.has("r1"), false);
});

Deno.test("stop() fails pending requests and rejects new ones", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.lead();
  fixture.put("r1", 1);
  fixture.replica.flush();
  fixture.replica.stop();
  fixture.put("r2", 2);
  const outcomes = ["r1", "r2"].map((luid) => fixture.responses.get(luid)?.[0])
    .map((response) => response?.type === "ErrorResponse" && `${response.code} ${response.outcome}`);
  assertEquals(outcomes, ["shuttingDown unknown", "shuttingDown notDone"]);
});

Deno.test("the caller may reuse its buffer once request() returns", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  const value = "v".repeat(10_000); // large enough to be read lazily
  const buffer = new Uint8Array(20_000);
  const bytes = (text: string, offset: number) => {
    const { written } = encoder.encodeInto(text, buffer.subarray(offset));
    return buffer.subarray(offset, offset + written);
  };
  const sendRequest = (luid: string, request: ClientRequest) => {
    fixture.replica.request(luid, request);
    buffer.fill(0xee);
  };
  const session = { clientId: buffer.subarray(0, 16), sequence: 1, acknowledgedUpTo: 0 };
  sendRequest("put", { type: "PutRequest", ...session, key: bytes("key", 16), value: bytes(value, 100) });
  fixture.replica.flush();
  fixture.acknowledge(2);
  sendRequest("get", { type: "GetRequest", key: bytes("key", 0), mode: "leader" });
  sendRequest("stale", { type: "GetRequest", key: bytes("key", 0), mode: "stale" });
  fixture.replica.flush();
  fixture.acknowledge(2);
  for (const luid of ["get", "stale"]) {
    const [response] = fixture.responses.get(luid) ?? [];
    assertEquals(response?.type === "GetResponse" && response.value, encoder.encode(value));
  }
});
