/** Reading ranges of entries from disk, as a leader does for lagging followers. */
import { assert, assertEquals } from "@std/assert";
import type { Entry } from "../../../src/raft/types.ts";
import { segmentName } from "../../../src/storage/wal/segment_format.ts";
import {
  appendAndSync,
  createDisk,
  entry,
  open,
  persist,
  seededRandom,
} from "../../support/storage/log_fixture.ts";
import { slowTest } from "../../support/slow.ts";

const ONE_SEGMENT = { segmentBytes: 1024 * 1024 };

slowTest("readEntries() returns the current log after any earlier reads and overwrites", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed);
    const below = (count: number) => Math.floor(random() * count);
    const { storage } = open(createDisk(seed), seed % 2 === 0 ? ONE_SEGMENT : {});
    const log: Entry[] = [];
    for (let term = 1; term <= 60; term++) {
      if (below(4) === 0) log.length -= below(Math.min(log.length, 6));
      const more = Array.from(
        { length: 1 + below(4) },
        (_, i) => entry(log.length + 1 + i, term, below(1_200)),
      );
      appendAndSync(storage, persist({ currentTerm: term, votedFor: 0 }, ...more));
      log.push(...more);
      for (let reads = 0; reads < 3; reads++) {
        const after = Math.max(0, log.length - 1 - below(12));
        const upTo = after + 1 + below(log.length - after);
        assertEquals(storage.readEntries(after, upTo), { entries: log.slice(after, upTo) }, `seed ${seed}`);
      }
    }
  }
});

Deno.test("readEntries() resumes from its last offset and still verifies checksums", () => {
  const disk = createDisk();
  const { storage } = open(disk, ONE_SEGMENT);
  const path = `d/${segmentName(1)}`;
  const ends: number[] = [];
  for (let index = 1; index <= 5; index++) {
    appendAndSync(storage, persist({ currentTerm: 1, votedFor: 0 }, entry(index, 1, 400)));
    ends.push(disk.read(path).length);
  }
  const [first = 0, , , fourth = 0] = ends;
  assertEquals(storage.readEntries(1, 2), { entries: [entry(2, 1, 400)] });
  for (const end of [first, fourth]) disk.flipBit(path, end - 200);
  assertEquals(storage.readEntries(2, 3), { entries: [entry(3, 1, 400)] });
  assert("problem" in storage.readEntries(3, 4));
  assert("problem" in storage.readEntries(0, 1));
});
