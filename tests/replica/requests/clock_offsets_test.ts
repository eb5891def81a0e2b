/** The offsets of the followers' wall clocks in a leader's status. */
import { assertEquals } from "@std/assert";
import { Fixture } from "../../support/replica/fixture.ts";
import { acknowledgement } from "../../support/replica/options.ts";

const EPOCH_MS = 1_767_225_600_000;
const HEARTBEAT_INTERVAL_MS = 60;

/** A leader with a correct clock, whose heartbeats node 2 answers. */
class Leader extends Fixture {
  constructor() {
    super([1, 2, 3]);
    this.leadSettled();
    this.pass(0);
    this.acknowledge(1);
  }

  /** The least by which node 2 is reported to be ahead, to the second. */
  get aheadMs(): number | undefined {
    const { isWallClockKnown, wallAheadMs, wallBehindMs } = this.replica.status().followers[0]!;
    return isWallClockKnown ? Math.round((wallAheadMs - wallBehindMs) / 1_000) * 1_000 : undefined;
  }

  /** Time passes without a wake-up. Node 3 keeps the leader in office. */
  pass(ms: number): void {
    this.nowMs += ms;
    this.replica.advance(this.nowMs, this.nowMs, EPOCH_MS + this.nowMs);
    this.acknowledge(1, 3);
  }

  /** Node 2 reads its clock after `requestMs`, and its response arrives `responseMs` later. */
  roundTrip({ aheadMs = 0, requestMs = 0, responseMs = 0 }): void {
    const findTimedRound = () => this.replica.view().progress!.get(2)!.timedRound;
    while (findTimedRound() === undefined) this.pass(HEARTBEAT_INTERVAL_MS);
    const readRound = findTimedRound()!.round;
    this.pass(requestMs);
    const wallMs = EPOCH_MS + this.nowMs + aheadMs;
    this.pass(responseMs);
    this.replica.receive(2, acknowledgement(1, 1, { readRound }), { wallMs });
  }
}

Deno.test("a clock that is ahead or behind is reported after two round trips", () => {
  for (const aheadMs of [600_000, -600_000]) {
    const leader = new Leader();
    leader.roundTrip({ aheadMs });
    assertEquals(leader.aheadMs, undefined);
    leader.roundTrip({ aheadMs });
    assertEquals(leader.aheadMs, aheadMs);
    leader.roundTrip({});
    assertEquals(leader.aheadMs, 0);
  }
});

Deno.test("a delay in either direction is not an offset, and does not hide a large one", () => {
  for (const delay of [{ requestMs: 20_000 }, { responseMs: 20_000 }]) {
    const leader = new Leader();
    for (let count = 0; count < 3; count++) leader.roundTrip(delay);
    assertEquals(leader.aheadMs, 0);
    for (let count = 0; count < 2; count++) leader.roundTrip({ ...delay, aheadMs: -600_000 });
    assertEquals(leader.aheadMs, "requestMs" in delay ? -580_000 : -600_000);
  }
});

Deno.test("one reading from before a pause is not an offset", () => {
  const leader = new Leader();
  leader.roundTrip({});
  leader.roundTrip({ aheadMs: -20_000 });
  assertEquals(leader.aheadMs, 0);
});
