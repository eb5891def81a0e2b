import { assertEquals } from "@std/assert";
import { Fixture } from "./fixture.ts";
import { acknowledgement } from "./options.ts";

/** A leader whose disk is full, with a write on it that the others have; `heard` answer its heartbeats. */
function transfersOf(heard: readonly number[], ms: number, keptUp?: number): number[] {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  fixture.diskIsFull = true;
  fixture.put("w1", 1);
  fixture.replica.flush();
  const successors: number[] = [];
  for (let passedMs = 0; passedMs < ms; passedMs += 10) {
    const { lastApplied: hashIndex, digest: stateHash } = fixture.replica.store;
    for (const from of heard) {
      const hash = from === keptUp ? { hashIndex, stateHash } : {};
      fixture.receive(from, acknowledgement(1, 2, { readRound: 1, ...hash }));
    }
    fixture.wait(10);
    for (const event of fixture.events.splice(0)) {
      if (event.kind === "transferBegun") successors.push(event.to);
    }
  }
  return successors;
}

Deno.test("a leader without room lets others lead, each in turn, and ever more rarely", () => {
  assertEquals(transfersOf([2, 3], 900), []);
  assertEquals(transfersOf([2, 3], 2_000), [2]);
  assertEquals(transfersOf([2, 3], 16_000), [2, 3, 2, 3]);
});

Deno.test("a leader without room hands over only to a node that answers it", () => {
  assertEquals(transfersOf([3], 8_000), [3, 3, 3]);
});

Deno.test("a leader without room passes over a node with a backlog", () => {
  assertEquals(transfersOf([2, 3], 8_000, 3), [3, 3, 3]);
});
