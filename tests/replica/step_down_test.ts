import { assertEquals } from "@std/assert";
import { Fixture } from "../support/replica/fixture.ts";
import { acknowledgement } from "../support/replica/options.ts";

/** The transfer targets chosen within `ms` by a leader whose full disk blocks a replicated write. */
function transferTargets(reachable: readonly number[], ms: number, caughtUp?: number): number[] {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  fixture.diskIsFull = true;
  fixture.put("w1", 1);
  fixture.replica.flush();
  const targets: number[] = [];
  for (let passedMs = 0; passedMs < ms; passedMs += 10) {
    const { lastApplied: digestIndex, digest } = fixture.replica.store;
    for (const from of reachable) {
      const hash = from === caughtUp ? { digestIndex, digest } : {};
      fixture.receive(from, acknowledgement(1, 2, { readRound: 1, ...hash }));
    }
    fixture.wait(10);
    for (const event of fixture.events.splice(0)) {
      if (event.kind === "transferStarted") targets.push(event.to);
    }
  }
  return targets;
}

Deno.test("a leader with a full disk tries transfer targets round-robin, with backoff", () => {
  assertEquals(transferTargets([2, 3], 900), []);
  assertEquals(transferTargets([2, 3], 2_000), [2]);
  assertEquals(transferTargets([2, 3], 16_000), [2, 3, 2, 3]);
});

Deno.test("a leader with a full disk transfers only to a reachable node", () => {
  assertEquals(transferTargets([3], 8_000), [3, 3, 3]);
});

Deno.test("a leader with a full disk skips a target with an apply backlog", () => {
  assertEquals(transferTargets([2, 3], 8_000, 3), [3, 3, 3]);
});
