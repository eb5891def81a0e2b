/** Puts that come in one request, and more reads than one flush answers. */
import { assert, assertEquals } from "@std/assert";
import { MAX_PUT_BYTES_AT_ONCE, type PutManyRequest } from "../../../packraft/mod.ts";
import { Fixture } from "../fixture.ts";

const KEY = new TextEncoder().encode("k");

function puts(sequence: number, values: Iterable<string>): PutManyRequest {
  const pairs = [...values].map((value) => ({ key: KEY, value: new TextEncoder().encode(value) }));
  return { type: "PutManyRequest", clientId: new Uint8Array(16), sequence, answeredUpTo: 0, pairs };
}

/** Its log ends with entry 1. */
function leader(maxPending = 10_000): Fixture {
  const fixture = new Fixture([1, 2, 3], maxPending);
  fixture.leadSettled();
  return fixture;
}

Deno.test("puts that came together get one answer, with their own indexes among those of others", () => {
  const fixture = leader();
  fixture.put("before", 1);
  fixture.replica.request("some", puts(2, "abc"));
  fixture.replica.request("more", puts(5, "de"));
  fixture.put("after", 7);
  fixture.replica.flush();
  assertEquals([fixture.answers.size, fixture.replica.status().waitingWrites], [0, 7]);
  fixture.acknowledge(8);
  assertEquals([...fixture.answers], [
    ["before", [{ type: "PutResponse", index: 2 }]],
    ["some", [{ type: "PutManyResponse", indexes: [3, 4, 5] }]],
    ["more", [{ type: "PutManyResponse", indexes: [6, 7] }]],
    ["after", [{ type: "PutResponse", index: 8 }]],
  ]);
  assertEquals(fixture.replica.status().waitingWrites, 0);
});

Deno.test("a put takes effect once, whether it comes again alone or with others", () => {
  const fixture = leader();
  fixture.replica.request("first", puts(1, "ab"));
  fixture.put("alone", 2, "b");
  fixture.ask("again", puts(1, "aXc"));
  fixture.acknowledge(7);
  assertEquals(fixture.answers.get("alone"), [{ type: "PutResponse", index: 3 }]);
  assertEquals(fixture.answers.get("again"), [{ type: "PutManyResponse", indexes: [2, 0, 7] }]);
});

Deno.test("a client that was forgotten is told so at once, for all its puts", () => {
  const fixture = leader();
  fixture.ask("idle", { ...puts(8, "ab"), answeredUpTo: 7 });
  fixture.acknowledge(3);
  assertEquals(fixture.outcome("idle"), "staleSequence unknown");
});

Deno.test("the puts of a request are never parted between two entries", () => {
  const fixture = leader();
  fixture.replica.request("some", puts(1, "a".repeat(300)));
  fixture.ask("more", puts(301, "b".repeat(300)));
  assertEquals(fixture.replica.view().log.slice(1, Infinity).map(({ count }) => count), [300, 300]);
  fixture.acknowledge(301);
  fixture.replica.stop();
  assertEquals([fixture.outcome("some"), fixture.outcome("more")], [
    "PutManyResponse",
    "shuttingDown unknown",
  ]);
});

Deno.test("no puts, too long ones, and sequences past the last number are refused", () => {
  const fixture = leader();
  const last = Number.MAX_SAFE_INTEGER;
  for (
    const request of [
      puts(1, ""),
      puts(0, "ab"),
      puts(last, "ab"),
      puts(1, ["a".repeat(MAX_PUT_BYTES_AT_ONCE)]),
    ]
  ) {
    fixture.answers.clear();
    fixture.ask("bad", request);
    assertEquals([fixture.outcome("bad"), fixture.replica.view().lastLogIndex], ["badRequest notDone", 1]);
  }
  fixture.ask("at the limits", puts(last - 1, ["", "a".repeat(MAX_PUT_BYTES_AT_ONCE - 2)]));
  assertEquals(fixture.replica.view().lastLogIndex, 3);
});

Deno.test("each put of a request counts towards those that may wait", () => {
  const fixture = leader(3);
  fixture.ask("some", puts(1, "abc"));
  fixture.put("one more", 4);
  assertEquals(fixture.outcome("one more"), "busy notDone");
});

Deno.test("thousands of reads are answered in several flushes, which the replica asks for", () => {
  const fixture = leader();
  for (let i = 0; i < 2_049; i++) {
    fixture.replica.request(`${i}`, { type: "GetRequest", key: KEY, mode: "leader" });
  }
  fixture.replica.flush();
  fixture.acknowledge(1);
  for (const count of [1_024, 2_048]) {
    assertEquals([fixture.answers.size, fixture.replica.nextWakeMs()], [count, fixture.nowMs]);
    assertEquals([...fixture.replica.waitingRequests()].length, 2_049 - count);
    fixture.replica.flush();
  }
  assertEquals(fixture.outcome("2048"), "GetResponse");
  assert(fixture.replica.nextWakeMs() > fixture.nowMs);
});
