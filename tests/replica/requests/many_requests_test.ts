/** PutMany requests, and more reads than one flush serves. */
import { assert, assertEquals } from "@std/assert";
import { MAX_PUT_BYTES_PER_MESSAGE, type PutManyRequest } from "../../../packraft/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";

const KEY = new TextEncoder().encode("k");

function puts(sequence: number, values: Iterable<string>): PutManyRequest {
  const entries = [...values].map((value) => ({ key: KEY, value: new TextEncoder().encode(value) }));
  return {
    type: "PutManyRequest",
    clientId: new Uint8Array(16),
    sequence,
    acknowledgedUpTo: 0,
    entries,
  };
}

/** Its log ends with entry 1. */
function leader(maxPending = 10_000): Fixture {
  const fixture = new Fixture([1, 2, 3], maxPending);
  fixture.leadSettled();
  return fixture;
}

Deno.test("PutMany gets one response with the index of each put", () => {
  const fixture = leader();
  fixture.put("before", 1);
  fixture.replica.request("some", puts(2, "abc"));
  fixture.replica.request("more", puts(5, "de"));
  fixture.put("after", 7);
  fixture.replica.flush();
  assertEquals([fixture.responses.size, fixture.replica.status().waitingWrites], [0, 7]);
  fixture.acknowledge(8);
  assertEquals(
    [...fixture.responses],
    [
      ["before", [{ type: "PutResponse", index: 2 }]],
      ["some", [{ type: "PutManyResponse", indexes: [3, 4, 5] }]],
      ["more", [{ type: "PutManyResponse", indexes: [6, 7] }]],
      ["after", [{ type: "PutResponse", index: 8 }]],
    ],
  );
  assertEquals(fixture.replica.status().waitingWrites, 0);
});

Deno.test("a retried put is deduplicated, alone or within PutMany", () => {
  const fixture = leader();
  fixture.replica.request("first", puts(1, "ab"));
  fixture.put("alone", 2, "b");
  fixture.sendRequest("again", puts(1, "aXc"));
  fixture.acknowledge(7);
  assertEquals(fixture.responses.get("alone"), [{ type: "PutResponse", index: 3 }]);
  assertEquals(fixture.responses.get("again"), [{ type: "PutManyResponse", indexes: [2, 0, 7] }]);
});

Deno.test("an expired session fails the whole PutMany with one error", () => {
  const fixture = leader();
  fixture.sendRequest("idle", { ...puts(8, "ab"), acknowledgedUpTo: 7 });
  fixture.acknowledge(3);
  assertEquals(fixture.outcome("idle"), "staleSequence unknown");
});

Deno.test("PutMany is never split across entries", () => {
  const fixture = leader();
  fixture.replica.request("some", puts(1, "a".repeat(300)));
  fixture.sendRequest("more", puts(301, "b".repeat(300)));
  assertEquals(fixture.replica.view().log.slice(1, Infinity).map(({ count }) => count), [300, 300]);
  fixture.acknowledge(301);
  fixture.replica.stop();
  assertEquals(
    [fixture.outcome("some"), fixture.outcome("more")],
    ["PutManyResponse", "shuttingDown unknown"],
  );
});

Deno.test("PutMany is rejected if it is empty, oversized or has out-of-range sequence numbers", () => {
  const fixture = leader();
  const last = Number.MAX_SAFE_INTEGER;
  for (
    const request of [
      puts(1, ""),
      puts(0, "ab"),
      puts(last, "ab"),
      puts(1, ["a".repeat(MAX_PUT_BYTES_PER_MESSAGE)]),
    ]
  ) {
    fixture.responses.clear();
    fixture.sendRequest("bad", request);
    assertEquals([fixture.outcome("bad"), fixture.replica.view().lastLogIndex], ["badRequest notDone", 1]);
  }
  fixture.sendRequest("at the limits", puts(last - 1, ["", "a".repeat(MAX_PUT_BYTES_PER_MESSAGE - 2)]));
  assertEquals(fixture.replica.view().lastLogIndex, 3);
});

Deno.test("each put in PutMany counts towards the pending request limit", () => {
  const fixture = leader(3);
  fixture.sendRequest("some", puts(1, "abc"));
  fixture.put("one more", 4);
  assertEquals(fixture.outcome("one more"), "busy notDone");
});

Deno.test("thousands of reads are spread over several flushes, with immediate wakeups", () => {
  const fixture = leader();
  for (let i = 0; i < 2_049; i++) {
    fixture.replica.request(`${i}`, { type: "GetRequest", key: KEY, mode: "leader" });
  }
  fixture.replica.flush();
  fixture.isIterationLong = true;
  fixture.acknowledge(1);
  for (let count = 64; count <= 2_048; count += 64) {
    assertEquals([fixture.responses.size, fixture.replica.nextWakeMs()], [count, fixture.nowMs]);
    assertEquals([...fixture.replica.pendingRequests()].length, 2_049 - count);
    fixture.replica.flush();
  }
  assertEquals(fixture.outcome("2048"), "GetResponse");
  assert(fixture.replica.nextWakeMs() > fixture.nowMs);
});
