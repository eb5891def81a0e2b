/** Store snapshots round-trip, even with concurrent writes. */
import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import fc from "../support/fast_check.ts";
import { type Configuration, encodeMembership, type Entry, PackraftError } from "../../packraft/mod.ts";
import { type Command, Store } from "../../src/kv/mod.ts";
import { Sessions, type WriteResult } from "../../src/state_machine/mod.ts";
import { MAX_PAGE_BYTES, type RestorableState } from "../../src/storage/durable_storage.ts";
import { bytes, createEntry, put, remove, summarizeResult } from "../support/kv/commands.ts";

const MEMBERS: Configuration = {
  index: 0,
  term: 0,
  clusterUid: "00112233445566778899aabbccddeeff",
  hasAddresses: true,
  members: [{
    id: 1,
    host: "host1",
    peerPort: 8001,
    clientPort: 9001,
    role: "voter",
    incarnation: 0,
    admission: 7,
  }],
};

function pagesOf(store: Store): Uint8Array[] {
  return [...store.snapshotPages()];
}

function restored(pages: Iterable<Uint8Array>): Store {
  const store = new Store();
  store.restore(pages);
  return store;
}

/** Applies the commands as the next log entries. */
function apply(store: Store, ...commands: Command[]): (WriteResult | undefined)[] {
  return commands.map((command) => store.apply(createEntry(store.lastApplied + 1, command)));
}

function stateOf(store: Store): unknown {
  return {
    entries: [...store.entries()],
    lastApplied: store.lastApplied,
    digest: store.digest,
    count: store.keyCount,
    approximateBytes: store.approximateBytes,
  };
}

const COMMAND = fc.record({
  client: fc.integer({ min: 1, max: 6 }),
  sequence: fc.integer({ min: 1, max: 8 }),
  after: fc.option(fc.integer({ min: 0, max: 7 }), { nil: undefined, freq: 2 }),
  acknowledgedUpTo: fc.integer({ min: 0, max: 6 }),
  key: fc.constantFrom("a", "b", "c", "é", "\u0000"),
  value: fc.option(fc.string({ maxLength: 5 })),
}).map(({ client, sequence, after, acknowledgedUpTo, key, value }) => ({
  ...value === null
    ? remove(client, sequence, key, acknowledgedUpTo)
    : put(client, sequence, key, value, acknowledgedUpTo),
  after: after && after % sequence,
}));

Deno.test("a restored store equals the original at snapshot time and then evolves identically", async () => {
  await fc.assert(fc.property(
    fc.array(COMMAND, { maxLength: 40 }),
    fc.array(COMMAND, { maxLength: 40 }),
    fc.array(COMMAND, { maxLength: 40 }),
    (before, during, after) => {
      const small = () => new Store(new Sessions({ maxClients: 3, maxResultsPerClient: 3 }));
      const original = small();
      apply(original, ...before);
      const then = stateOf(original);
      const snapshot = original.snapshotPages();
      // No page has been read yet, but the pages must still reflect the state at the time of the call.
      apply(original, ...during);
      const copy = small();
      copy.restore(snapshot);
      assertEquals(stateOf(copy), then);
      const again = small();
      apply(again, ...before);
      assertEquals(pagesOf(copy), pagesOf(again), "equal states have equal pages");
      apply(copy, ...during);
      assertEquals(apply(copy, ...after), apply(original, ...after));
      assertEquals(stateOf(copy), stateOf(original));
      assertEquals(pagesOf(copy), pagesOf(original));
    },
  ));
});

Deno.test("a retry gets its original result after a restore", () => {
  const store = new Store();
  const write = put(1, 1, "k", "v");
  const [first] = apply(store, write);
  apply(store, put(2, 1, "k", "w"));
  const copy = restored(store.snapshotPages());
  assertEquals(apply(copy, write), [first]);
  assertEquals(copy.get(bytes("k")), bytes("w"));
});

Deno.test("the session eviction order survives a snapshot", () => {
  const limited = () => new Store(new Sessions({ maxClients: 2, maxResultsPerClient: 9 }));
  const store = limited();
  apply(store, put(1, 1, "a", "1"), put(2, 1, "b", "2"), put(1, 2, "a", "3"));
  const copy = limited();
  copy.restore(store.snapshotPages());
  apply(copy, put(3, 1, "c", "4"));
  assertEquals(
    apply(copy, put(1, 1, "a", "1")).map(summarizeResult),
    [{ kind: "put", index: 1 }],
    "client 1 is retained",
  );
  assertEquals(apply(copy, put(2, 1, "b", "again", 1)), [{ kind: "stale" }], "client 2 is evicted");
});

Deno.test("an empty store round-trips, and restoring no pages empties a store", () => {
  const store = new Store();
  assertEquals(stateOf(restored(pagesOf(store))), stateOf(store));
  assertEquals(restored(pagesOf(store)).configuration, undefined);
  const full = new Store();
  apply(full, put(1, 1, "k", "v"));
  full.restore([]);
  assertEquals(stateOf(full), stateOf(store));
});

Deno.test("a snapshot has the configuration as of its last entry, despite later membership changes", () => {
  const membersEntry = (index: number, id: number): Entry => {
    const members = MEMBERS.members.map((member) => ({ ...member, id }));
    return { index, term: 2, kind: "configuration", data: encodeMembership({ ...MEMBERS, members }) };
  };
  const store = new Store();
  store.apply(membersEntry(1, 5));
  const snapshot = store.snapshotPages();
  store.apply(membersEntry(2, 6));
  const copy = restored(snapshot);
  assertEquals(
    [copy.configuration?.index, copy.configuration?.term, copy.configuration?.members[0]?.id],
    [1, 2, 5],
  );
  copy.apply(membersEntry(2, 6));
  assertEquals([copy.configuration, copy.digest], [store.configuration, store.digest]);
});

Deno.test("pages stay within MAX_PAGE_BYTES for large keys and values", () => {
  const store: Store & RestorableState = new Store();
  const key = (i: number) => `${i}`.padStart(1_024, "k");
  for (let i = 0; i < 40; i++) {
    apply(store, put(1, i + 1, key(i), "v".repeat(i % 4 === 0 ? 1_048_576 : 3), i));
  }
  const pages = pagesOf(store);
  assert(
    pages.every((page) => page.length <= MAX_PAGE_BYTES),
    `${Math.max(...pages.map(({ length }) => length))}`,
  );
  assertEquals(stateOf(restored(pages)), stateOf(store));
});

Deno.test("a snapshot with many sessions and results round-trips", () => {
  const store = new Store();
  for (let client = 1; client <= 3_000; client++) {
    apply(store, put(client, 1, `k${client}`, "v"), remove(client, 2, "x"));
  }
  const copy = restored(store.snapshotPages());
  assertEquals(stateOf(copy), stateOf(store));
  assertEquals(apply(copy, remove(77, 2, "x")), apply(store, remove(77, 2, "x")));
});

Deno.test("a failed restore leaves the store empty and rethrows the error", () => {
  const store = new Store();
  apply(store, put(1, 1, "k", "v"));
  const pages = pagesOf(store);
  const target = new Store();
  apply(target, put(9, 1, "old", "state"));
  function* breaking(): Generator<Uint8Array> {
    yield pages[0] ?? new Uint8Array();
    throw new Error("the disk failed");
  }
  assertThrows(() => target.restore(breaking()), Error, "the disk failed");
  assertEquals(stateOf(target), stateOf(new Store()));
});

Deno.test("restore() rejects malformed snapshots", () => {
  const store = new Store();
  apply(store, put(1, 1, "a", "1"), put(1, 2, "b", "2"));
  const [header, sessions, machineHeader, databaseHeader, entries] = pagesOf(store);
  assert(header !== undefined && sessions !== undefined && entries !== undefined);
  assert(machineHeader !== undefined && databaseHeader !== undefined);
  const headers = [machineHeader, databaseHeader];
  const changed = (page: Uint8Array, at: number, from: number, to: number) => {
    assertEquals(page.at(at), from);
    const copy = page.slice();
    copy[at < 0 ? page.length + at : at] = to;
    return copy;
  };
  const none = new Uint8Array(4);
  const twice = (page: Uint8Array) => {
    const body = [...page.subarray(4)];
    return Uint8Array.of(0, 0, 0, 2, ...body, ...body);
  };
  const longer = (page: Uint8Array) => Uint8Array.of(...page, 0);
  // The header ends with the session count (1 byte), the time (2), the name length (1), the name and an empty
  // configuration.
  const sessionsAt = -(6 + store.machine.name.length + 4);
  const twoSessions = changed(header, sessionsAt, 1, 2);
  const otherMachine = changed(header, sessionsAt + 4, "k".charCodeAt(0), "K".charCodeAt(0));
  // The second result: a byte each for its sequence and its index, the digest, and the length of an empty result.
  const sameSequence = changed(sessions, -7, 2, 1);
  const firstEntry = entries.subarray(4, 10);
  const secondEntry = entries.subarray(10);
  const swapped = Uint8Array.of(...entries.subarray(0, 4), ...secondEntry, ...firstEntry);
  const wrong: Record<string, Uint8Array[]> = {
    "no header": [sessions, ...headers, entries],
    "two headers": [header, header, sessions, ...headers, entries],
    "sessions missing": [header, ...headers, entries],
    "state machine header missing": [header, sessions, entries],
    "entries missing": [header, sessions, ...headers],
    "only the state machine header": [header, sessions, machineHeader],
    "entries twice": [header, sessions, ...headers, entries, entries],
    "entries before sessions": [header, ...headers, entries, sessions],
    "unknown version": [changed(header, 0, 7, 9), sessions, ...headers, entries],
    "unknown store version": [header, sessions, changed(machineHeader, 0, 4, 3), databaseHeader, entries],
    "different state machine": [otherMachine, sessions, ...headers, entries],
    "trailing byte after the entries": [header, sessions, ...headers, longer(entries)],
    "trailing byte after the sessions": [header, longer(sessions), ...headers, entries],
    "truncated entries": [header, sessions, ...headers, entries.slice(0, -1)],
    "page with no sessions": [header, none, sessions, ...headers, entries],
    "page with no entries": [header, sessions, ...headers, entries, none],
    "duplicate client": [twoSessions, twice(sessions), ...headers, entries],
    "more sessions than declared": [header, twice(sessions), ...headers, entries],
    "duplicate sequence number": [header, sameSequence, ...headers, entries],
    "keys out of order": [header, sessions, ...headers, swapped],
    "an empty page": [header, new Uint8Array()],
  };
  for (const [what, pages] of Object.entries(wrong)) {
    const target = new Store();
    assertThrows(() => target.restore(pages), PackraftError, undefined, what);
    assertEquals(stateOf(target), stateOf(new Store()), what);
  }
  assertNotEquals(stateOf(restored([header, sessions, ...headers, entries])), stateOf(new Store()));
});
