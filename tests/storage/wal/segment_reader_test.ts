import { assert, assertEquals } from "@std/assert";
import { ByteWriter } from "../../../packraft/bytes/byte_writer.ts";
import type { HardState, Persist } from "../../../src/raft/types.ts";
import { FILE_HEADER_BYTES, SECTOR_BYTES } from "../../../src/storage/file_header.ts";
import { LogContent } from "../../../src/storage/wal/log_content.ts";
import { RecordFormat } from "../../../src/storage/wal/log_format.ts";
import { replaySegment, SegmentReader } from "../../../src/storage/wal/segment_reader.ts";
import {
  buildSegment,
  describe,
  DIRECTORY_ID,
  EMPTY_STATE,
  entry,
  FIRST_HEADER,
  persist,
  type PersistentState,
  seededRandom,
  statesAfterEachRecord,
} from "../../support/storage/log_fixture.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/segment_reader.golden" with { type: "text" };
import { slowTest } from "../../support/slow.ts";

const golden = goldenFile(import.meta, expected);

interface Recovered extends PersistentState {
  readonly validBytes: number;
  readonly verdict: "sealed" | "intact" | "torn" | "damaged";
  readonly problem: string | undefined;
}

const BATCHES: readonly Persist[] = [
  persist({ currentTerm: 1, votedFor: 2 }),
  persist(undefined, entry(1, 1, 30), entry(2, 1, 700), entry(3, 1, 9)),
  persist({ currentTerm: 2, votedFor: 0 }, entry(2, 2, 12)),
  // The last batch has a zero-filled value that spans whole sectors.
  persist(undefined, entry(3, 2, 5), entry(4, 2, new Uint8Array(1700)), entry(5, 2, 40)),
];

function recover(bytes: Uint8Array, expectedBytes?: number): Recovered {
  const content = new LogContent({ index: 0, term: 0 });
  const file = {
    sizeBytes: bytes.length,
    read(offset: number, into: Uint8Array) {
      into.set(bytes.subarray(offset, offset + into.length));
      return into.length;
    },
  };
  const { endBytes, fault } = replaySegment(new SegmentReader(file, FIRST_HEADER, expectedBytes), content);
  return {
    hardState: content.hardState,
    log: content.entries,
    validBytes: endBytes,
    verdict: fault?.kind ?? (content.isSealed ? "sealed" : "intact"),
    problem: fault?.problem,
  };
}

/** Asserts that the segment is damaged, and returns the offset of the damage. */
function assertDamaged(bytes: Uint8Array, section = "", message = ""): number {
  const { verdict, validBytes, problem } = recover(bytes);
  assertEquals(verdict, "damaged", message);
  if (section !== "") golden(section, String(problem));
  return validBytes;
}

/** The offset of the record that contains byte `at`. */
function recordAt(recordStarts: readonly number[], at: number): number {
  return recordStarts.findLast((start) => start <= at) ?? 0;
}

Deno.test("replaySegment() returns what was written, truncation included", () => {
  const { bytes } = buildSegment(BATCHES);
  const log = recover(bytes);
  assertEquals(describe(log), describe(statesAfterEachRecord(EMPTY_STATE, BATCHES).at(-1) ?? EMPTY_STATE));
  assertEquals(log.log.map(({ index, term }) => [index, term]), [[1, 1], [2, 2], [3, 2], [4, 2], [5, 2]]);
  assertEquals([log.validBytes, log.verdict, log.problem], [bytes.length, "intact", undefined]);
});

Deno.test("replaySegment() of an empty log returns term 0 and no entries", () => {
  const log = recover(buildSegment([]).bytes);
  assertEquals(describe(log), describe(EMPTY_STATE));
  assertEquals(log.verdict, "intact");
});

Deno.test("replaySegment() recognizes a sealed log", () => {
  assertEquals(recover(buildSegment(BATCHES, { sealed: true }).bytes).verdict, "sealed");
});

Deno.test("torn-tail: truncation at any offset keeps every complete record before it", () => {
  const { bytes, recordStarts } = buildSegment(BATCHES);
  const states = statesAfterEachRecord(EMPTY_STATE, BATCHES).map(describe);
  for (let size = FILE_HEADER_BYTES; size <= bytes.length; size++) {
    const log = recover(bytes.subarray(0, size));
    const whole = recordStarts.filter((start) => start > FILE_HEADER_BYTES && start <= size).length;
    assertEquals(describe(log), states[whole], `cut at ${size}`);
    assertEquals(log.validBytes, recordStarts[whole], `cut at ${size}`);
    assertEquals(log.verdict, log.validBytes === size ? "intact" : "torn");
  }
});

slowTest("any single-byte corruption is reported at its record, even in the last batch", () => {
  for (const sealed of [false, true]) {
    const { bytes, recordStarts } = buildSegment(BATCHES, { sealed });
    for (let at = FILE_HEADER_BYTES; at < bytes.length; at++) {
      const was = bytes[at] ?? 0;
      for (const becomes of [...[0, 1, 2, 3, 4, 5, 6, 7].map((bit) => was ^ (1 << bit)), 0x00, 0xff]) {
        if (becomes === was) continue;
        bytes[at] = becomes;
        const message = `byte ${at}: ${becomes}`;
        assertEquals(assertDamaged(bytes, "", message), recordAt(recordStarts, at), message);
      }
      bytes[at] = was;
    }
  }
});

Deno.test("reordered-append: any set of sectors of the last batch may be missing, earlier batches are kept", () => {
  const { bytes, recordStarts, batchStarts } = buildSegment(BATCHES);
  const states = statesAfterEachRecord(EMPTY_STATE, BATCHES).map(describe);
  const last = batchStarts.at(-2) ?? 0;
  const sectors: [number, number][] = [];
  for (let start = last; start < bytes.length;) {
    const end = Math.min(bytes.length, (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES);
    sectors.push([start, end]);
    start = end;
  }
  assert(sectors.length >= 4);
  for (let missing = 0; missing < 2 ** sectors.length; missing++) {
    const torn = bytes.slice();
    sectors.forEach(([start, end], i) => (missing >> i) & 1 && torn.fill(0, start, end));
    const firstHit = sectors.find((_, i) => (missing >> i) & 1)?.[0] ?? bytes.length;
    const cut = recordAt(recordStarts, firstHit);
    const log = recover(torn);
    assertEquals(log.validBytes, cut, `missing ${missing.toString(2)}`);
    assertEquals(describe(log), states[recordStarts.indexOf(cut)]);
  }
});

Deno.test("reordered-append: a missing sector before the last batch is damage", () => {
  const { bytes, batchStarts, recordStarts } = buildSegment(BATCHES);
  const lastBatch = batchStarts.at(-2) ?? 0;
  for (let start = FILE_HEADER_BYTES; start + SECTOR_BYTES <= lastBatch; start += SECTOR_BYTES) {
    const damaged = bytes.slice();
    damaged.fill(0, start, start + SECTOR_BYTES);
    assertEquals(assertDamaged(damaged, `zeroed-sector-${start}`), recordAt(recordStarts, start));
  }
});

Deno.test("a missing sector in the last batch of a sealed log is damage, not a torn tail", () => {
  const { bytes, batchStarts } = buildSegment(BATCHES, { sealed: true });
  const lastBatch = batchStarts.at(-3) ?? 0;
  bytes.fill(0, lastBatch, Math.ceil(lastBatch / SECTOR_BYTES) * SECTOR_BYTES);
  assertDamaged(bytes, "sealed");
});

Deno.test("length-field-flip: an overlong length in the middle of the file cannot hide what follows", () => {
  const { bytes, recordStarts } = buildSegment(BATCHES);
  for (const start of recordStarts.slice(0, -1)) {
    for (const length of [0, 1, 0x7fffffff, 0xffffffff, bytes.length - start]) {
      const damaged = bytes.slice();
      new DataView(damaged.buffer).setUint32(start + 4, length);
      assertEquals(assertDamaged(damaged), start);
    }
  }
});

Deno.test("mid-log-flip: an intact header of a later record proves that an earlier one was durable", () => {
  const { bytes, recordStarts } = buildSegment(BATCHES);
  const [first = 0, second = 0] = recordStarts;
  bytes.fill(0, first, second);
  for (const start of recordStarts.slice(1, -1)) bytes[start + 24] = (bytes[start + 24] ?? 0) ^ 0x40;
  assertEquals(assertDamaged(bytes, "durable-record"), first);
});

Deno.test("a value that contains copies of the log's records does not affect recovery", () => {
  const inner = buildSegment(BATCHES).bytes;
  // A client that knew the file could embed its records, but they are valid only at their original offsets.
  const value = new Uint8Array(inner.length + 8);
  value.set(inner, 3);
  const batches = [
    persist({ currentTerm: 1, votedFor: 1 }),
    persist(undefined, entry(1, 1, value), entry(2, 1, value)),
  ];
  const { bytes, recordStarts } = buildSegment(batches);
  assertEquals(recover(bytes).log[1]?.data, value);
  for (let size = FILE_HEADER_BYTES; size < bytes.length; size += 5) {
    assertEquals(recover(bytes.subarray(0, size)).validBytes, recordAt(recordStarts, size));
  }
});

Deno.test("random corruption yields an intact, torn or damaged log and never throws", () => {
  const random = seededRandom(3);
  const verdicts = new Set<string>();
  for (let round = 0; round < 2000; round++) {
    const { bytes } = buildSegment(BATCHES);
    for (let changes = Math.floor(random() * 6); changes >= 0; changes--) {
      const start = FILE_HEADER_BYTES + Math.floor(random() * (bytes.length - FILE_HEADER_BYTES));
      const end = start + Math.floor(random() ** 3 * 1500);
      if (random() < 0.3) bytes.fill(0, start, end);
      else bytes.subarray(start, end + 1).forEach((_, i, part) => (part[i] = Math.floor(random() * 256)));
    }
    verdicts.add(recover(bytes.subarray(0, bytes.length - Math.floor(random() ** 8 * 400))).verdict);
  }
  assertEquals([...verdicts].sort(), ["damaged", "intact", "torn"]);
});

Deno.test("a substituted record breaks the checksum chain at the next record", () => {
  // The substitute has the same length and offset, so it passes its own checks.
  const format = new RecordFormat(DIRECTORY_ID, 1);
  const writer = new ByteWriter();
  writer.raw(buildSegment([]).bytes);
  const first = format.writeEntry(
    writer,
    { fileOffset: 512, syncedBytes: 512, previousCrc: 0 },
    entry(1, 1, 20),
  );
  const second = writer.length;
  format.writeEntry(writer, { fileOffset: second, syncedBytes: second, previousCrc: first }, entry(2, 1, 20));
  const intact = writer.finish();
  assertEquals(recover(intact).verdict, "intact");
  const other = new ByteWriter();
  other.raw(intact.subarray(0, 512));
  format.writeEntry(other, { fileOffset: 512, syncedBytes: 512, previousCrc: 0 }, entry(1, 2, 20));
  const mixed = intact.slice();
  mixed.set(other.view(512), 512);
  assertEquals(assertDamaged(mixed, "broken-chain"), second);
});

Deno.test("a segment that has a successor is never torn", () => {
  const { bytes, recordStarts } = buildSegment(BATCHES);
  assertEquals(recover(bytes, bytes.length).verdict, "intact");
  for (let size = FILE_HEADER_BYTES; size < bytes.length; size += 3) {
    const { verdict, validBytes } = recover(bytes.subarray(0, size), bytes.length);
    assertEquals([verdict, validBytes], ["damaged", recordAt(recordStarts, size)]);
  }
  const end = recordStarts.at(-3) ?? 0;
  const shorter = recover(bytes, end);
  assertEquals(
    [shorter.verdict, shorter.validBytes],
    ["intact", end],
    "bytes after the recorded end are ignored",
  );
  golden("end-inside-record", recover(bytes, end - 8).problem ?? "");
});

interface Contradiction {
  readonly name: string;
  /** Written in order. `mark` is the record's `syncedBytes`, 512 by default. */
  readonly records:
    readonly (readonly [record: HardState | ReturnType<typeof entry> | number, mark?: number])[];
  readonly section: string;
}

const CONTRADICTIONS: readonly Contradiction[] = [
  { name: "a gap between entries", records: [[entry(2, 1)]], section: "index-gap" },
  { name: "an entry at index 0", records: [[entry(0, 1)]], section: "index-zero" },
  {
    name: "a decreasing entry term",
    records: [[entry(1, 3)], [entry(2, 2)]],
    section: "decreasing-entry-term",
  },
  {
    name: "a decreasing currentTerm",
    records: [[{ currentTerm: 4, votedFor: 1 }], [{ currentTerm: 3, votedFor: 0 }]],
    section: "decreasing-current-term",
  },
  {
    name: "a sync mark beyond the record's offset",
    records: [[{ currentTerm: 1, votedFor: 1 }, 9999]],
    section: "mark-too-high",
  },
  {
    name: "a decreasing sync mark",
    records: [[entry(1, 1)], [entry(2, 1), 552], [entry(3, 1), 512]],
    section: "decreasing-mark",
  },
  {
    name: "a seal with the wrong last index",
    records: [[7]],
    section: "wrong-seal-index",
  },
];

for (const { name, records, section } of CONTRADICTIONS) {
  Deno.test(`replaySegment() treats ${name} as damage`, () => {
    const format = new RecordFormat(DIRECTORY_ID, 1);
    const writer = new ByteWriter();
    writer.raw(buildSegment([]).bytes);
    let previousCrc = 0;
    for (const [record, syncedBytes = 512] of records) {
      const position = { fileOffset: writer.length, syncedBytes, previousCrc };
      if (typeof record === "number") {
        previousCrc = format.writeSealed(writer, position, record, { commitIndex: 0, writtenMs: 0 });
      } else if ("index" in record) previousCrc = format.writeEntry(writer, position, record);
      else previousCrc = format.writeHardState(writer, position, record);
    }
    assertDamaged(writer.finish(), section);
  });
}
