/** What keeps a node from serving, as `/readyz` says it. */
import { assertEquals } from "@std/assert";
import { formatRoleReason } from "../../../src/raft/role_reasons.ts";
import { unreadinessOf } from "../../../src/diagnostics/explain/readiness.ts";
import { follower, leader, member, report, voters } from "./node_reports.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/readiness.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("a node is ready while it leads a majority, or hears from its leader", () => {
  assertEquals(unreadinessOf(leader()), undefined);
  assertEquals(unreadinessOf(report(2)), undefined);
  const away = follower(3, { silentMs: 60_000 });
  assertEquals(unreadinessOf(leader({ followers: [follower(2), away] })), undefined);
  assertEquals(unreadinessOf(leader({ followers: [], configuration: voters(1) })), undefined);
});

Deno.test("a node that is not ready says why in one sentence", () => {
  golden("no-leader", String(unreadinessOf(report(2, { leader: 0 }))));
  golden("leader-timeout", String(unreadinessOf(report(2, { leaderSilentMs: 2_000 }))));
  const silent = [2, 3].map((id) => follower(id, { silentMs: 2_000 }));
  golden("no-quorum", String(unreadinessOf(leader({ followers: silent }))));
  golden("disk-full", String(unreadinessOf(report(3, { writeObstacle: "noSpace" }))));
  golden(
    "rejoining",
    String(unreadinessOf(report(3, { role: "rejoining", roleReason: formatRoleReason("diskEmpty") }))),
  );
  const others = { ...voters(2), members: [member(1), member(2)] };
  golden("not-a-member", String(unreadinessOf(report(3, { configuration: others }))));
});

Deno.test("with long election timeouts, the silence of an idle cluster is no trouble", () => {
  const slow = { electionTimeoutMs: 10_000 };
  const after = (silentMs: number) => [2, 3].map((id) => follower(id, { silentMs }));
  assertEquals(unreadinessOf(leader({ ...slow, followers: after(4_000) })), undefined);
  assertEquals(unreadinessOf(report(2, { ...slow, leaderSilentMs: 2_000 })), undefined);
  golden("no-quorum", String(unreadinessOf(leader({ ...slow, followers: after(10_000) }))));
});

Deno.test("a follower that hears its leader is not ready if it cannot learn what is committed", () => {
  golden("far-behind", String(unreadinessOf(report(2, { isOutOfTouch: true }))));
});

Deno.test("a leader that hears all voters is not ready if they store nothing, as with full disks", () => {
  const waiting = { waitingWrites: 1, oldestWriteIndex: 58, lastLogIndex: 58, durableIndex: 58 };
  golden("commit-stalled", String(unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000 }))));
  assertEquals(unreadinessOf(leader({ ...waiting, oldestWriteMs: 2_000 })), undefined);
  assertEquals(unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000, commitIndex: 58 })), undefined);
  assertEquals(
    unreadinessOf(leader({ ...waiting, oldestWriteMs: 8_000, electionTimeoutMs: 10_000 })),
    undefined,
  );
});
