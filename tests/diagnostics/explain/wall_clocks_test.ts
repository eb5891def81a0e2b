/** Wrong clocks in `status`, `explain`, the dashboard and the metrics. */
import { assertEquals } from "@std/assert";
import type { FollowerReport } from "../../../packraft/mod.ts";
import { compareClocks, explainNode, toNodeStatuses } from "../../../src/diagnostics/mod.ts";
import { buildOverview } from "../../../src/diagnostics/overview/overview_builder.ts";
import { goldenFile } from "../../support/golden.ts";
import { cluster, follower, leader, report } from "../../support/observability/node_reports.ts";
import expected from "./testdata/wall_clocks.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const AHEAD = { wallAheadMs: 600_000 };
const BEHIND = { wallBehindMs: 600_000 };

/** Returns the health, each clock's offset in seconds, and the number of warnings in `status`. */
function diagnose(name: string, second: Partial<FollowerReport>, third: Partial<FollowerReport>) {
  const first = leader({ followers: [follower(2, second), follower(3, third)] });
  const reports = cluster([first, report(2), report(3)]);
  const { health, explanation } = buildOverview(reports, { atMs: 0, wallMs: 0 });
  const aboutClocks = (sentences: readonly string[]) => sentences.filter((text) => text.includes("clock"));
  const aboutThird = aboutClocks(explainNode(reports, 3)).map((text) => `explain 3: ${text}`);
  golden(name, [health.text, ...aboutClocks(explanation), ...aboutThird].join("\n"));
  const offsets = compareClocks(first).offsets.map(({ aheadMs }) => aheadMs / 1_000);
  return [health.status, offsets, toNodeStatuses(reports)[0]!.wrongClocks?.length ?? 0];
}

Deno.test("a follower's wrong clock is named, and the cluster stays healthy", () => {
  assertEquals(diagnose("follower-behind", {}, BEHIND), ["healthy", [0, 0, -600], 1]);
  assertEquals(diagnose("follower-ahead", AHEAD, {}), ["healthy", [0, 600, 0], 1]);
});

Deno.test("if the followers agree with each other, the leader's clock is the wrong one", () => {
  assertEquals(diagnose("leader-ahead", BEHIND, BEHIND), ["healthy", [600, 0, 0], 1]);
  assertEquals(diagnose("leader-behind", AHEAD, AHEAD), ["healthy", [-600, 0, 0], 1]);
});

Deno.test("without a majority, the clocks only differ", () => {
  assertEquals(diagnose("two-readings", { isWallClockKnown: false }, BEHIND), ["healthy", [600, -600], 1]);
  assertEquals(diagnose("all-differ", AHEAD, BEHIND), ["healthy", [-600, 1_200, -1_200], 1]);
});

Deno.test("small offsets and the readings of unresponsive followers raise no warning", () => {
  assertEquals(diagnose("small", { wallAheadMs: 5_000 }, { wallBehindMs: 20 }), [
    "healthy",
    [0, 5, -0.02],
    0,
  ]);
  assertEquals(diagnose("unresponsive", {}, { ...BEHIND, sinceContactMs: 9_000 }), ["degraded", [0, 0], 0]);
});
