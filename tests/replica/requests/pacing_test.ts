/** When batches of writes overlap. `tests/raft/pacing_test.ts` covers reads, and how the network is measured. */
import { assertEquals, assertGreater } from "@std/assert";
import { MAX_OPEN_BATCHES } from "../../../src/raft/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";

/** A leader whose heartbeats to node 2 have taken this long. */
function createLeader(roundTripMs: number): Fixture {
  const fixture = new Fixture([1, 2, 3], 100);
  fixture.leadSettled();
  for (let count = 0; count < 5; count++) {
    fixture.wait(30 - fixture.nowMs % 10); // until the heartbeat that node 2 must respond to
    fixture.wait(roundTripMs);
    fixture.acknowledge(1);
  }
  fixture.effects.length = 0;
  return fixture;
}

function countBatches({ effects }: Fixture): number {
  return effects.filter((effect) => effect.startsWith("append")).length;
}

Deno.test("uncommitted batches of writes are limited to two on a fast network, and to more on a slow one", () => {
  for (const [roundTripMs, expectedCount] of [[1, 2], [8, MAX_OPEN_BATCHES]] as const) {
    const fixture = createLeader(roundTripMs);
    for (let sequence = 1; sequence <= 25; sequence++) {
      fixture.put(`put ${sequence}`, sequence);
      fixture.wait(2);
    }
    assertEquals(countBatches(fixture), expectedCount);
  }
});

Deno.test("a write that just missed a batch is proposed without any other input", () => {
  const fixture = createLeader(8);
  fixture.wait(3);
  for (const sequence of [1, 2, 3]) {
    fixture.put(`put ${sequence}`, sequence);
    fixture.replica.flush();
  }
  assertEquals([countBatches(fixture), fixture.replica.nextWakeMs() - fixture.nowMs], [2, 2]);
  fixture.wait(2);
  assertEquals(countBatches(fixture), 3);
});

Deno.test("writes that wait for the leader's disk do not keep waking it", () => {
  const fixture = new Fixture([1, 2, 3], 100, { maxUnwrittenBytes: 1 });
  fixture.leadSettled();
  fixture.isDiskPaused = true;
  for (const sequence of [1, 2]) {
    fixture.put(`put ${sequence}`, sequence);
    fixture.replica.flush();
  }
  assertEquals(fixture.replica.view().log.lastIndex, 2, "the second write stays queued");
  assertGreater(fixture.replica.nextWakeMs(), fixture.nowMs);
});
