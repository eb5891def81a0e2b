import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { ENTRY_OVERHEAD_BYTES, EntryList } from "../../../src/raft/log/entry_list.ts";
import { type Entry, lastIndexAfter, lastIndexOf } from "../../../src/raft/mod.ts";

const KINDS = ["noop", "command", "configuration"] as const;

/** Entries after `after` that share memory by tens, as those do that came with one read; some of them batches. */
function someEntries(after: number, count: number, term: number): Entry[] {
  let next = after + 1;
  const memories = Array.from({ length: Math.ceil(count / 10) }, () => new Uint8Array(100));
  return Array.from({ length: count }, (_, at): Entry => {
    const index = next;
    const commands = KINDS[index % 3] === "command" && index % 5 < 2 ? index % 100 + 1 : undefined;
    next += commands ?? 1;
    const offset = (at % 10) * 10;
    const recall = memories[Math.floor(at / 10)] ?? new Uint8Array(100);
    recall[offset] = index % 251;
    return {
      index,
      term: term + (index % 700 === 0 ? 1 : 0),
      kind: KINDS[index % 3] ?? "noop",
      ...(commands && { count: commands }),
      data: recall.subarray(offset, offset + (index % 11)),
    };
  });
}

/** What a list tells, by each of its ways. */
function assertHolds(list: EntryList, entries: readonly Entry[], unloaded: number): void {
  const loadedBytes = entries.slice(unloaded).reduce(
    (sum, { data }) => sum + data.length + ENTRY_OVERHEAD_BYTES,
    0,
  );
  assertEquals([list.unloadedCount, list.loadedBytes], [unloaded, loadedBytes]);
  assertEquals(list.length, entries.length);
  const places = [
    -300,
    -1,
    0,
    1,
    256,
    unloaded - 1,
    unloaded,
    entries.length - 3,
    entries.length - 1,
    entries.length,
    entries.length + 300,
  ];
  for (const place of places) {
    const entry = place < 0 ? undefined : entries[place];
    assertEquals(list.at(place), place < unloaded ? undefined : entry);
    assertEquals(list.termAt(place), entry?.term);
    assertEquals(list.dataBytesAt(place), entry?.data.length ?? 0);
    assertEquals(list.indexAt(place), entry?.index);
    if (entry === undefined) continue;
    for (const index of [entry.index, lastIndexOf(entry)]) assertEquals(list.placeOf(index), place);
  }
  const middle = Math.floor(entries.length / 2);
  assertEquals(list.slice(0, middle), entries.slice(unloaded, middle));
  assertEquals(list.slice(middle, Infinity), entries.slice(Math.max(unloaded, middle)));
  assertEquals(list.slice(middle, middle), []);
}

Deno.test("EntryList gives back what was put in, whatever is unloaded, or removed at its ends", () => {
  const step = fc.oneof(
    fc.record({ do: fc.constant("push" as const), count: fc.integer({ min: 1, max: 400 }) }),
    fc.record({ do: fc.constant("truncate" as const), share: fc.nat(10).map((tenths) => tenths / 10) }),
    fc.record({ do: fc.constant("unload" as const), share: fc.nat(10).map((tenths) => tenths / 10) }),
    fc.record({ do: fc.constant("dropFirst" as const), share: fc.nat(10).map((tenths) => tenths / 10) }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const list = new EntryList([]);
      let model: Entry[] = [];
      let after = 0;
      let unloaded = 0;
      for (const [turn, one] of steps.entries()) {
        if (one.do === "push") {
          const pushed = someEntries(lastIndexAfter({ index: after }, model), one.count, turn + 1);
          for (const entry of pushed) list.push(entry);
          model.push(...pushed);
        } else if (one.do === "unload") {
          for (; unloaded < Math.floor(model.length * one.share); unloaded++) list.unloadOldest();
        } else if (one.do === "truncate") {
          const count = Math.floor(model.length * one.share);
          list.truncate(count);
          unloaded = Math.min(unloaded, count);
          model = model.slice(0, count);
        } else {
          const count = Math.floor(model.length * one.share);
          list.dropFirst(count);
          unloaded = Math.max(0, unloaded - count);
          after = lastIndexAfter({ index: after }, model.slice(0, count));
          model = model.slice(count);
        }
        assertHolds(list, model, unloaded);
      }
    }),
    { numRuns: 60 },
  );
});
