/**
 * A log without its last segment looks like a complete older log, and operators do delete "logs" to free
 * space.
 */
import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { adoptDirectory } from "../../../src/storage/adoption.ts";
import type { FileSystem } from "../../../src/storage/file_system.ts";
import { inspectDirectory } from "../../../src/storage/inspect.ts";
import { segmentName } from "../../../src/storage/wal/segment_format.ts";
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
    const damaged = start();
    assertEquals([damaged.recovered.diskState, damaged.report.copied], ["damaged", why]);
    stop(damaged);
  }
  assertThrows(() => adoptDirectory(files, path, IDENTITY), Error, "damaged");
  const rejoining = start();
  appendAndSync(rejoining, persist({ currentTerm: 2, votedFor: 2, incarnation: 3 }));
  rejoining.close();
  const back = start();
  assertEquals([back.recovered.diskState, back.recovered.entries.length], ["intact", 2]);
  back.close();
}
