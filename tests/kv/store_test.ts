import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import fc from "../support/fast_check.ts";
import { encodeMembership, type Entry, type Member } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import type { Command } from "../../src/kv/mod.ts";
import { UndecodableEntryError } from "../../src/state_machine/mod.ts";
import { bytes, createEntry, put, remove, summarizeResult } from "../support/kv/commands.ts";
import { goldenFile } from "../support/golden.ts";
import goldenText from "./testdata/store.golden" with { type: "text" };
import { encodeQuery } from "../../src/calls/mod.ts";

const golden = goldenFile(import.meta, goldenText);

function createStore(...commands: Command[]): Store {
  const store = new Store();
  commands.forEach((command, i) => store.apply(createEntry(i + 1, command)));
  return store;
}

function formatEntries(store: Store): string[] {
  const decoder = new TextDecoder();
  return [...store.entries()].map(({ key, value }) => `${decoder.decode(key)}=${decoder.decode(value)}`);
}

Deno.test("a put sets the key and returns its log index", () => {
  const store = new Store();
  assertEquals(summarizeResult(store.apply(createEntry(1, put(1, 1, "a", "x")))), { kind: "put", index: 1 });
  assertEquals(store.get(bytes("a")), bytes("x"));
  assertEquals(store.get(bytes("b")), undefined);
});

Deno.test("a different write that reuses a request id is a conflict, also after a restore", () => {
  const before = createStore(put(1, 1, "a", "x"));
  const after = new Store();
  after.restore(before.snapshotPages());
  for (const store of [before, after]) {
    for (const [at, other] of [put(1, 1, "a", "y"), put(1, 1, "b", "x"), remove(1, 1, "a")].entries()) {
      assertEquals(store.apply(createEntry(2 + at, other)), { kind: "conflict", index: 1 });
    }
    assertEquals(summarizeResult(store.apply(createEntry(5, put(1, 1, "a", "x")))), {
      kind: "put",
      index: 1,
    });
    assertEquals(formatEntries(store), ["a=x"]);
  }
  assertEquals(before.digest, after.digest);
});

Deno.test("a delete reports whether the key existed", () => {
  const store = createStore(put(1, 1, "a", "x"));
  assertEquals(summarizeResult(store.apply(createEntry(2, remove(1, 2, "a")))), {
    kind: "delete",
    index: 2,
    found: true,
  });
  assertEquals(summarizeResult(store.apply(createEntry(3, remove(1, 3, "a")))), {
    kind: "delete",
    index: 3,
    found: false,
  });
  assertEquals(store.keyCount, 0);
});

Deno.test("a no-op changes only lastApplied", () => {
  const store = createStore(put(1, 1, "a", "x"));
  const { digest } = store;
  assertEquals(store.apply({ index: 2, term: 2, kind: "noop", data: new Uint8Array() }), undefined);
  assertEquals([store.lastApplied, store.digest], [2, digest]);
});

Deno.test("a malformed envelope is not skipped", () => {
  const store = createStore(put(1, 1, "a", "x"));
  const data = new Uint8Array([9, 9, 9]);
  assertThrows(() => store.apply({ index: 2, term: 1, kind: "command", data }), UndecodableEntryError);
  assertEquals(formatEntries(store), ["a=x"]);
});

Deno.test("apply() rejects an out-of-order entry", () => {
  const store = createStore(put(1, 1, "a", "x"));
  golden(
    "index-gap",
    assertThrows(() => store.apply(createEntry(3, put(1, 2, "a", "y"))), RangeError).message,
  );
  assertThrows(() => store.apply(createEntry(1, put(1, 2, "a", "y"))), RangeError);
});

Deno.test("a retried put does not overwrite a newer one (drafty #9)", () => {
  const store = createStore(put(1, 1, "k", "old"), put(2, 1, "k", "new"));
  assertEquals(summarizeResult(store.apply(createEntry(3, put(1, 1, "k", "old")))), {
    kind: "put",
    index: 1,
  });
  assertEquals(formatEntries(store), ["k=new"]);
});

Deno.test("a retried delete returns its original result", () => {
  const store = createStore(put(1, 1, "k", "v"), remove(1, 2, "k"));
  assertEquals(summarizeResult(store.apply(createEntry(3, remove(1, 2, "k")))), {
    kind: "delete",
    index: 2,
    found: true,
  });
});

Deno.test("prefetching existing, deleted, missing or invalid keys changes nothing", () => {
  const store = createStore(put(1, 1, "a", "x"), put(1, 2, "b", "y".repeat(2_000)), remove(1, 3, "a"));
  const { digest } = store;
  const keys = ["a", "b", "c", "", "k".repeat(3_000)].map(bytes);
  const reads = keys.map((key) => ({ type: "GetRequest", mode: "leader", key }) as const);
  store.nativeRequests?.prefetch?.([
    { type: "QueryRequest", mode: "leader", query: encodeQuery("data", {}) },
    ...reads,
  ]);
  assertEquals([store.digest, formatEntries(store)], [digest, [`b=${"y".repeat(2_000)}`]]);
});

Deno.test("entries() yields keys in byte order", () => {
  const store = createStore(
    put(1, 1, "é", "3"),
    put(1, 2, "b", "2"),
    put(1, 3, "a", "1"),
    put(1, 4, "aa", "1b"),
  );
  assertEquals(formatEntries(store), ["a=1", "aa=1b", "b=2", "é=3"]);
});

Deno.test("entries() is a point-in-time view", () => {
  const store = createStore(put(1, 1, "a", "1"), put(1, 2, "b", "2"), put(1, 3, "c", "3"));
  const scan = store.entries();
  const first = scan.next();
  store.apply(createEntry(4, put(1, 4, "b", "changed")));
  store.apply(createEntry(5, remove(1, 5, "c")));
  const rest = [...scan].map(({ value }) => new TextDecoder().decode(value));
  assertEquals([first.done, rest], [false, ["2", "3"]]);
});

Deno.test("keys and values may be any bytes", () => {
  const key = Uint8Array.from({ length: 256 }, (_, i) => i);
  const store = new Store();
  const command: Command = { ...put(1, 1, "x", ""), key, value: key };
  store.apply(createEntry(1, command));
  assertEquals([...store.entries()], [{ key, value: key }]);
});

Deno.test("digest is equal for equal histories and differs when a value, or the order of writes, differs", () => {
  const a = createStore(put(1, 1, "a", "x"), put(1, 2, "b", "y"));
  assertEquals(createStore(put(1, 1, "a", "x"), put(1, 2, "b", "y")).digest, a.digest);
  assertNotEquals(createStore(put(1, 1, "a", "x"), put(1, 2, "b", "z")).digest, a.digest);
  assertNotEquals(createStore(put(1, 2, "b", "y"), put(1, 1, "a", "x")).digest, a.digest);
});

Deno.test("the store equals a plain map under random writes", async () => {
  const write = fc.record({ key: fc.constantFrom("a", "b", "c", "d"), value: fc.option(fc.string()) });
  await fc.assert(fc.property(fc.array(write, { maxLength: 60 }), (writes) => {
    const model = new Map<string, string>();
    const store = new Store();
    writes.forEach(({ key, value }, i) => {
      store.apply(createEntry(i + 1, value === null ? remove(1, i + 1, key) : put(1, i + 1, key, value)));
      if (value === null) model.delete(key);
      else model.set(key, value);
    });
    const expected = [...model].sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, value]) => `${key}=${value}`);
    assertEquals(formatEntries(store), expected.map((text) => new TextDecoder().decode(bytes(text))));
  }));
});

Deno.test("approximateBytes is the total size of the live keys and values", () => {
  const store = createStore(put(1, 1, "a", "123"), put(1, 2, "bb", "1"));
  assertEquals(store.approximateBytes, 7);
  store.apply(createEntry(3, put(1, 3, "a", "12345")));
  assertEquals(store.approximateBytes, 9);
  store.apply(createEntry(4, remove(1, 4, "bb")));
  store.apply(createEntry(5, remove(1, 5, "none")));
  assertEquals(store.approximateBytes, 6);
});

// ------------------------------------------------------------------------------------------ members

function membersEntry(index: number, ...ids: number[]): Entry {
  const members = ids.map((id): Member => (
    {
      id,
      host: `host${id}`,
      peerPort: 8_000 + id,
      clientPort: 9_000 + id,
      role: "voter",
      incarnation: 0,
      admission: 0,
    }
  ));
  return {
    index,
    term: 3,
    kind: "configuration",
    data: encodeMembership({ clusterUid: "", hasAddresses: false, members }),
  };
}

Deno.test("the state holds no configuration at first, then the last one applied", () => {
  const store = new Store();
  store.apply(createEntry(1, put(1, 1, "a", "x")));
  assertEquals(store.configuration, undefined);
  assertEquals(store.apply(membersEntry(2, 1, 2, 3)), undefined);
  assertEquals([store.configuration?.index, store.configuration?.term], [2, 3]);
  assertEquals(store.configuration?.members.map(({ id }) => id), [1, 2, 3]);
  assertEquals([formatEntries(store), store.lastApplied], [["a=x"], 2]);
});

Deno.test("the digest depends on the membership and on the index at which it changed", () => {
  const after = (...entries: Entry[]) => {
    const store = new Store();
    for (const entry of entries) store.apply(entry);
    return store.digest;
  };
  const noop: Entry = { index: 1, term: 3, kind: "noop", data: new Uint8Array() };
  const digests = [
    after(membersEntry(1, 1, 2), { ...noop, index: 2 }),
    after(membersEntry(1, 1, 3), { ...noop, index: 2 }),
    after(noop, membersEntry(2, 1, 2)),
    after(noop, { ...noop, index: 2 }),
  ];
  assertEquals(new Set(digests).size, 4);
  assertEquals(after(membersEntry(1, 1, 2), { ...noop, index: 2 }), digests[0]);
});
