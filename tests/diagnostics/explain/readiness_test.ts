/** What keeps a node from serving, as `/readyz` says it. */
import { assertEquals } from "@std/assert";
import { unreadinessOf } from "../../../src/diagnostics/explain/readiness.ts";
import { follower, leader, member, report, voters } from "./node_reports.ts";

Deno.test("a node is ready while it leads a majority, or hears from its leader", () => {
  assertEquals(unreadinessOf(leader()), undefined);
  assertEquals(unreadinessOf(report(2)), undefined);
  const away = follower(3, { silentMs: 60_000 });
  assertEquals(unreadinessOf(leader({ followers: [follower(2), away] })), undefined);
  assertEquals(unreadinessOf(leader({ followers: [], configuration: voters(1) })), undefined);
});

Deno.test("a node that is not ready says why in one sentence", () => {
  assertEquals(
    unreadinessOf(report(2, { leader: 0 })),
    "node 2 knows no leader: writes and linearizable reads wait for one",
  );
  assertEquals(
    unreadinessOf(report(2, { leaderSilentMs: 2_000 })),
    "node 2 has not heard from its leader, node 1, for 2.0 s",
  );
  const silent = [2, 3].map((id) => follower(id, { silentMs: 2_000 }));
  assertEquals(unreadinessOf(leader({ followers: silent })), "node 1 leads, but hears no majority");
  assertEquals(
    unreadinessOf(report(3, { writeObstacle: "noSpace" })),
    "the disk of node 3 is full: it takes no new entries until there is room",
  );
  assertEquals(
    unreadinessOf(report(3, { role: "rejoining", roleReason: "its disk is empty" })),
    "node 3 takes no part yet, since its disk is empty",
  );
  const others = { ...voters(2), members: [member(1), member(2)] };
  assertEquals(unreadinessOf(report(3, { configuration: others })), "node 3 is no member of its cluster");
});

Deno.test("with long election timeouts, the silence of an idle cluster is no trouble", () => {
  const slow = { electionTimeoutMs: 10_000 };
  const after = (silentMs: number) => [2, 3].map((id) => follower(id, { silentMs }));
  assertEquals(unreadinessOf(leader({ ...slow, followers: after(4_000) })), undefined);
  assertEquals(unreadinessOf(report(2, { ...slow, leaderSilentMs: 2_000 })), undefined);
  assertEquals(
    unreadinessOf(leader({ ...slow, followers: after(10_000) })),
    "node 1 leads, but hears no majority",
  );
});

Deno.test("a follower that hears its leader is not ready if it cannot learn what is committed", () => {
  assertEquals(
    unreadinessOf(report(2, { isOutOfTouch: true })),
    "node 2 hears its leader, node 1, but is far behind it or is not heard by it",
  );
});

Deno.test("a leader that hears all voters is not ready if they store nothing, as with full disks", () => {
  const waiting = { waitingWrites: 1, oldestWriteIndex: 58, lastLogIndex: 58, durableIndex: 58 };
  assertEquals(
    unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000 })),
    "node 1 leads, but no majority has stored entry 58 for 8.0 s",
  );
  assertEquals(unreadinessOf(leader({ ...waiting, oldestWriteMs: 2_000 })), undefined);
  assertEquals(unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000, commitIndex: 58 })), undefined);
  assertEquals(
    unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000, electionTimeoutMs: 10_000 })),
    undefined,
  );
});
