import { assertEquals } from "@std/assert";
import { TroubleLog } from "../../../src/node/throttled_log.ts";
import { TurnWatch } from "../../../src/node/loop/stall_detector.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/stall_detector.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("TurnWatch counts long turns, and names what a very long one began with", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const now = () => nowMs;
  const watch = new TurnWatch(new TroubleLog((line) => lines.push(line), now), now);
  for (const [tookMs, count] of [[4, 1], [5, 1], [30, 1], [250, 3]] as const) {
    watch.begin("AppendEntriesRequest");
    for (let i = 0; i < count; i++) watch.countInput();
    assertEquals(watch.isLong, false);
    nowMs += tookMs;
    assertEquals(watch.isLong, tookMs > 4);
    watch.end(() => "turn-7");
  }
  golden("iteration", lines);
});

Deno.test("TurnWatch lets a turn work for as long as it has waited for a slow disk, within limits", () => {
  let nowMs = 0;
  const now = () => nowMs;
  const watch = new TurnWatch(new TroubleLog(() => {}, now), now);
  const workedMs = [20, 1, 120].map((syncMs) => {
    watch.begin("AppendEntriesRequest");
    watch.waitForDisk(() => nowMs += syncMs);
    const syncedMs = nowMs;
    while (!watch.isLong) nowMs++;
    return nowMs - syncedMs;
  });
  assertEquals(workedMs, [21, 4, 31]);
});

Deno.test("TurnWatch sees what belongs to no turn", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const now = () => nowMs;
  const watch = new TurnWatch(new TroubleLog((line) => lines.push(line), now), now);
  const taking = (tookMs: number) => () => {
    nowMs += tookMs;
    return tookMs;
  };
  assertEquals(watch.during("turn-1", "recovery", taking(900), 1_000), 900);
  assertEquals(lines, []);
  watch.during("client-connection-3", "a piece of a long answer", taking(101));
  golden("connection", lines);
});
