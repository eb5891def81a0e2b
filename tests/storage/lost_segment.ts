/** Without its last segment, a log looks like the whole log of an earlier day. People remove "logs" to make room. */
import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { adoptDirectory } from "../../src/storage/adoption.ts";
import type { FileSystem } from "../../src/storage/file_system.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { appendAndSync, entry, IDENTITY, open, persist } from "./log_fixture.ts";

/** Writes three segments, and removes the last one after `stop`. */
export function checkLostSegment(
  files: FileSystem,
  path: string,
  stop: (storage: { close(): void }) => void,
): void {
  const start = () => open(files, { segmentBytes: 1_000 }, path).storage;
  const first = start();
  for (const index of [1, 2, 3]) {
    appendAndSync(first, persist({ currentTerm: 1, votedFor: 1 }, entry(index, 1, 1_000)));
  }
  const last = segmentName(3);
  assertEquals(files.list(path).at(-1), last);
  stop(first);
  files.remove(`${path}/${last}`);

  const why = inspectDirectory(files, path).copied;
  assertStringIncludes(why ?? "", last);
  for (let starts = 0; starts < 2; starts++) {
    const doubting = start();
    assertEquals([doubting.recovered.recall, doubting.report.copied], ["lost", why]);
    stop(doubting);
  }
  assertThrows(() => adoptDirectory(files, path, IDENTITY), Error, "lost");
  const rejoining = start();
  appendAndSync(rejoining, persist({ currentTerm: 2, votedFor: 2, life: 3 }));
  rejoining.close();
  const back = start();
  assertEquals([back.recovered.recall, back.recovered.entries.length], ["whole", 2]);
  back.close();
}
