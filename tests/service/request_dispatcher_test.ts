/**
 * Which reads may share a barrier, from the dispatcher down to the Raft core. A read that joins a barrier whose
 * confirmation has started can be stale.
 */
import { assert, assertEquals } from "@std/assert";
import { AccessPolicy } from "../../src/auth/mod.ts";
import { RequestDispatcher } from "../../src/service/requests/mod.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { appendRequest } from "../support/replica/options.ts";

type Options = ConstructorParameters<typeof RequestDispatcher>[0];

/** Starts a barrier, and returns the function that says whether later reads may join it. */
function startBarrier({ replica }: Fixture): () => boolean {
  // Only what a barrier needs.
  const loop = { handle: (_name: string, run: () => void) => run() };
  const acceptsReads = new RequestDispatcher(
    { replica, loop, access: new AccessPolicy() } as unknown as Options,
  ).readIndex(() => {});
  replica.flush();
  return acceptsReads;
}

Deno.test("a leader's barrier accepts reads only until its round of heartbeats starts", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  const first = startBarrier(fixture);
  const second = startBarrier(fixture);
  assertEquals([first(), second()], [false, true]);
  fixture.acknowledge(1);
  assertEquals([first(), second()], [false, false]);
});

Deno.test("a follower's barrier accepts reads only until its ReadIndex request is sent", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.receive(2, appendRequest({ term: 1 }));
  const first = startBarrier(fixture);
  const second = startBarrier(fixture);
  assertEquals([first(), second()], [false, true]);
  const request = fixture.sent.at(-1)?.message;
  assert(request?.type === "ReadIndexRequest");
  const fields = { term: 1, requestTerm: 1, confirmed: true, readIndex: 0, networkDelayMs: 0 };
  fixture.receive(2, { type: "ReadIndexResponse", round: request.round, ...fields });
  assertEquals([first(), second()], [false, false]);
});

Deno.test("a barrier that was rejected during an election accepts no reads", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.wait(200);
  assertEquals(startBarrier(fixture)(), false);
});
