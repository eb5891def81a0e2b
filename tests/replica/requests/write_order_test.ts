/** When a leader logs a write as ordered, which older builds cannot decode. */
import { assertEquals } from "@std/assert";
import { FEATURE_LEVELS, LEVEL } from "../../../packraft/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { acknowledgement } from "../../support/replica/options.ts";

const KEY = new TextEncoder().encode("k");
const SESSION = { clientId: new Uint8Array(16), acknowledgedUpTo: 0 };
const PUT = { type: "PutRequest", key: KEY, value: KEY } as const;
const SUBMIT = { type: "SubmitRequest", command: Uint8Array.of(1, 107, 1, 118) } as const;
const PUTS = { type: "PutManyRequest", entries: [PUT, PUT] } as const;

/** A leader whose follower supports `level`. It has logged that level, but not committed it. */
function createLeader(level: number): Fixture {
  const fixture = new Fixture([1, 2]);
  fixture.leadSettled();
  fixture.replica.receive(2, acknowledgement(1, 1), { level });
  fixture.wait(10);
  const { configuration, committedConfiguration } = fixture.replica.view();
  assertEquals(
    [configuration.levels, committedConfiguration.levels],
    [FEATURE_LEVELS.slice(0, level), undefined],
  );
  return fixture;
}

function commit(
  fixture: Fixture,
  write: typeof PUT | typeof SUBMIT | typeof PUTS,
  sequence: number,
  after: number,
): string {
  const request = { ...write, ...SESSION, sequence, after };
  fixture.sendRequest("write", request);
  fixture.acknowledge(fixture.replica.view().lastLogIndex);
  return fixture.outcome("write");
}

Deno.test("a leader enforces the order from the moment that it has logged the feature level", () => {
  const fixture = createLeader(LEVEL.orderedWrites);
  assertEquals(commit(fixture, PUT, 4, 3), "outOfOrder notDone");
  assertEquals(commit(fixture, PUTS, 2, 1), "outOfOrder notDone");
  assertEquals(commit(fixture, SUBMIT, 1, 0), "SubmitResponse");
  assertEquals(commit(fixture, PUTS, 2, 1), "PutManyResponse");
  assertEquals(commit(fixture, PUT, 4, 3), "PutResponse");
});

Deno.test("a leader ignores the order below the feature level", () => {
  assertEquals(commit(createLeader(LEVEL.orderedWrites - 1), PUT, 2, 1), "PutResponse");
});

Deno.test("a leader ignores the order if the feature levels are those of a custom state machine", () => {
  const fixture = createLeader(LEVEL.orderedWrites);
  Object.assign(fixture.replica.store, { nativeRequests: undefined });
  assertEquals(commit(fixture, SUBMIT, 2, 1), "SubmitResponse");
});

Deno.test("a write cannot follow itself", () => {
  assertEquals(commit(createLeader(LEVEL.orderedWrites), PUT, 2, 2), "badRequest notDone");
});
