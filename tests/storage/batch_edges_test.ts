/** Batches about as long as the log's buffer is at first, and as it may stay (src/storage/wal/write_ahead_log.ts). */
import { assertEquals } from "@std/assert";
import {
  after,
  appendAndSync,
  describe,
  describeOpened,
  entry,
  makeDisk,
  NOTHING,
  open,
  persist,
} from "./log_fixture.ts";

const LONGEST_BYTES = 1024 * 1024;
const RECORD_OVERHEAD_BYTES = 48;

for (const kib of [64, 4_096]) {
  Deno.test(`batches of about ${kib} KiB are read back as they were, and so is what follows them`, () => {
    const disk = makeDisk();
    const { storage } = open(disk);
    let remembered = NOTHING;
    let index = 0;
    const add = (...sizes: number[]) => {
      const entries = sizes.map((size) => entry(++index, 1, size));
      const batch = persist({ currentTerm: 1, votedFor: index % 3 }, ...entries);
      appendAndSync(storage, batch);
      remembered = after(remembered, batch);
    };
    const limit = kib * 1024;
    for (const bytes of [limit - RECORD_OVERHEAD_BYTES, limit - 1, limit, limit + 1, limit + 4_096]) {
      const parts = Math.ceil(bytes / (LONGEST_BYTES - 1));
      const each = Math.floor(bytes / parts);
      add(...new Array<number>(parts - 1).fill(each), bytes - each * (parts - 1));
      add(1, 0, 23, 24, 25);
    }
    disk.crash();
    assertEquals(describeOpened(open(disk)), describe(remembered));
  });
}
