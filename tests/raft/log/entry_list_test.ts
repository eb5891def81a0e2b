import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { ENTRY_OVERHEAD_BYTES, EntryList } from "../../../src/raft/log/entry_list.ts";
import { type Entry, lastIndexAfter, lastIndexOf } from "../../../src/raft/mod.ts";

const KINDS = ["noop", "command", "configuration"] as const;

/** Includes some batches. Every ten entries share a buffer, as if they arrived in one read. */
function createEntries(after: number, count: number, term: number): Entry[] {
  let next = after + 1;
  const buffers = Array.from({ length: Math.ceil(count / 10) }, () => new Uint8Array(100));
  return Array.from({ length: count }, (_, at): Entry => {
    const index = next;
    const commands = KINDS[index % 3] === "command" && index % 5 < 2 ? index % 100 + 1 : undefined;
    next += commands ?? 1;
    const offset = (at % 10) * 10;
    const buffer = buffers[Math.floor(at / 10)] ?? new Uint8Array(100);
    buffer[offset] = index % 251;
    return {
      index,
      term: term + (index % 700 === 0 ? 1 : 0),
      kind: KINDS[index % 3] ?? "noop",
      ...(commands && { count: commands }),
      data: buffer.subarray(offset, offset + (index % 11)),
    };
  });
}

/** Checks every accessor against `entries`. */
function assertHolds(list: EntryList, entries: readonly Entry[], unloaded: number): void {
  const loadedBytes = entries.slice(unloaded).reduce(
    (sum, { data }) => sum + data.length + ENTRY_OVERHEAD_BYTES,
    0,
  );
  assertEquals([list.unloadedCount, list.loadedBytes], [unloaded, loadedBytes]);
  assertEquals(list.length, entries.length);
  const positions = [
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
  for (const position of positions) {
    const entry = position < 0 ? undefined : entries[position];
    assertEquals(list.at(position), position < unloaded ? undefined : entry);
    assertEquals(list.termAt(position), entry?.term);
    assertEquals(list.dataBytesAt(position), entry?.data.length ?? 0);
    assertEquals(list.indexAt(position), entry?.index);
    if (entry === undefined) continue;
    for (const index of [entry.index, lastIndexOf(entry)]) assertEquals(list.findPosition(index), position);
  }
  const middle = Math.floor(entries.length / 2);
  assertEquals(list.slice(0, middle), entries.slice(unloaded, middle));
  assertEquals(list.slice(middle, Infinity), entries.slice(Math.max(unloaded, middle)));
  assertEquals(list.slice(middle, middle), []);
}

Deno.test("EntryList matches an array model under push, truncate, unloadOldest and dropFirst", async () => {
  const step = fc.oneof(
    fc.record({ do: fc.constant("push" as const), count: fc.integer({ min: 1, max: 400 }) }),
    fc.record({ do: fc.constant("truncate" as const), fraction: fc.nat(10).map((tenths) => tenths / 10) }),
    fc.record({ do: fc.constant("unload" as const), fraction: fc.nat(10).map((tenths) => tenths / 10) }),
    fc.record({ do: fc.constant("dropFirst" as const), fraction: fc.nat(10).map((tenths) => tenths / 10) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const list = new EntryList([]);
      let model: Entry[] = [];
      let after = 0;
      let unloaded = 0;
      for (const [stepIndex, action] of steps.entries()) {
        if (action.do === "push") {
          const pushed = createEntries(lastIndexAfter({ index: after }, model), action.count, stepIndex + 1);
          for (const entry of pushed) list.push(entry);
          model.push(...pushed);
        } else if (action.do === "unload") {
          for (; unloaded < Math.floor(model.length * action.fraction); unloaded++) list.unloadOldest();
        } else if (action.do === "truncate") {
          const count = Math.floor(model.length * action.fraction);
          list.truncate(count);
          unloaded = Math.min(unloaded, count);
          model = model.slice(0, count);
        } else {
          const count = Math.floor(model.length * action.fraction);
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
