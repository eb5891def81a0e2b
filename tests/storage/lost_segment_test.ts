import { makeDisk } from "./log_fixture.ts";
import { checkLostSegment } from "./lost_segment.ts";

Deno.test("a node that was killed misses its last segment, until somebody adopts what is left", () => {
  const disk = makeDisk();
  checkLostSegment(disk, "d", () => disk.killProcess());
});
