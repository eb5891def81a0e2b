/** Batches near the initial size and the largest retained size of the write-ahead log's buffer. */
import { assertEquals } from "@std/assert";
import {
  after,
  appendAndSync,
  createDisk,
  describe,
  describeOpened,
  EMPTY_STATE,
  entry,
  open,
  persist,
} from "../support/storage/log_fixture.ts";
import { slowTest } from "../support/slow.ts";

const LONGEST_BYTES = 1024 * 1024;
const RECORD_OVERHEAD_BYTES = 48;

for (const kib of [64, 4_096]) {
  slowTest(`batches of about ${kib} KiB and the batches after them are recovered intact`, () => {
    const disk = createDisk();
    const { storage } = open(disk);
    let persisted = EMPTY_STATE;
    let index = 0;
    const add = (...sizes: number[]) => {
      const entries = sizes.map((size) => entry(++index, 1, size));
      const batch = persist({ currentTerm: 1, votedFor: index % 3 }, ...entries);
      appendAndSync(storage, batch);
      persisted = after(persisted, batch);
    };
    const limit = kib * 1024;
    for (const bytes of [limit - RECORD_OVERHEAD_BYTES, limit - 1, limit, limit + 1, limit + 4_096]) {
      const parts = Math.ceil(bytes / (LONGEST_BYTES - 1));
      const each = Math.floor(bytes / parts);
      add(...new Array<number>(parts - 1).fill(each), bytes - each * (parts - 1));
      add(1, 0, 23, 24, 25);
    }
    disk.crash();
    assertEquals(describeOpened(open(disk)), describe(persisted));
  });
}
