/** Watches deliver exactly the matching changes, once and in order, or report compaction. */
import { assert, assertEquals } from "@std/assert";
import fc from "../support/fast_check.ts";
import { ByteReader, type Watch, WATCH_EVENTS, type WatchEvents } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { hashBytes, type Subscription } from "../../src/state_machine/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import {
  atomic,
  decodeReadResults,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  range,
} from "../support/kv/store_commands.ts";

const decoder = new TextDecoder();
const NO_WATCH: Watch = { database: "", keys: [], ranges: [], afterVersion: 0 };

class Watcher {
  readonly events: WatchEvents[] = [];
  calls = 0;
  readonly #subscription: Subscription;

  constructor(machine: KeyValueMachine, watch: Partial<Watch>) {
    this.#subscription = machine.subscribe(
      encodeStoreQuery("watch", { ...NO_WATCH, ...watch }),
      () => this.calls++,
    );
  }

  get isDone(): boolean {
    return this.#subscription.done === true;
  }

  /** Drains the pending changes, formatted as `version kind key=value`. */
  take(): string[] {
    const taken: WatchEvents[] = [];
    for (let next = this.#subscription.next(); next !== undefined; next = this.#subscription.next()) {
      if (next.length > 0) taken.push(WATCH_EVENTS.read(new ByteReader(next)));
    }
    this.events.push(...taken);
    return taken.flatMap(({ version, changes, compactedVersion }) => [
      ...changes.map(({ kind, key, value }) =>
        `${version} ${kind} ${decoder.decode(key)}${kind === "set" ? `=${decoder.decode(value)}` : ""}`
      ),
      ...(compactedVersion > 0 ? [`compacted up to ${compactedVersion}`] : []),
    ]);
  }

  close(): void {
    this.#subscription.close();
  }
}

function apply(machine: KeyValueMachine, index: number, command: Uint8Array, elapsedMs = 0): void {
  const context = { index, timeMs: 0, elapsedMs };
  if ((machine.nextDeadline?.elapsedMs ?? Infinity) <= elapsedMs) machine.advanceTime(context);
  machine.apply(command, { ...context, digest: hashBytes(command) });
}

const set = (key: string, value = "", rest = {}) => mutation("set", key, value, rest);

Deno.test("a watch reports changes to its keys and is not woken by others", () => {
  const machine = new KeyValueMachine();
  const key = new Watcher(machine, { keys: [bytes("b1"), bytes("x")] });
  const prefix = new Watcher(machine, { ranges: [{ from: bytes("b"), before: bytes("c") }] });
  const all = new Watcher(machine, {});
  const other = new Watcher(machine, { database: "other" });
  apply(machine, 5, atomic([set("a", "1"), set("b1", "2"), set("b1", "3"), set("b2", "4", { ttlMs: 10 })]));
  apply(
    machine,
    7,
    atomic([mutation("deleteRange", "a", "", { before: bytes("b2") }), mutation("delete", "none")]),
  );
  apply(machine, 9, atomic([set("a")], { database: "other" }), 10);
  assertEquals(key.take(), ["5 set b1=3", "7 deleted b1"]);
  assertEquals(prefix.take(), ["5 set b1=3", "5 set b2=4", "7 deleted b1", "9 expired b2"]);
  assertEquals(all.take().length, 6);
  assertEquals(other.take(), ["9 set a="]);
  assertEquals([key, prefix, all, other].map(({ calls }) => calls), [1, 1, 1, 1]);
  apply(machine, 11, encodeStoreCommand("dropDatabase", { database: "other" }));
  apply(machine, 13, atomic([set("a")], { database: "other" }));
  assertEquals([other.take(), other.isDone], [["compacted up to 11"], true]);
  assertEquals([key.take(), key.calls], [[], 1]);
  all.close();
  apply(machine, 15, atomic([set("a")]));
  assertEquals([all.take(), all.calls], [[], 1]);
});

Deno.test("intermediate states within a transaction produce no events", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, atomic([set("kept", "1"), set("gone", "1")]));
  const watcher = new Watcher(machine, {});
  const part = { before: bytes("h") };
  apply(
    machine,
    2,
    atomic([
      set("gone", "2"),
      set("new", "1"),
      mutation("delete", "new"),
      mutation("deleteRange", "g", "", part),
    ]),
  );
  apply(machine, 3, atomic([mutation("delete", "kept"), set("kept", "2"), set("gone", "3")]));
  apply(
    machine,
    4,
    atomic([mutation("deleteRange", ""), mutation("deleteRange", "k"), set("kept", "4"), set("later", "4")]),
  );
  assertEquals(watcher.take(), [
    "2 deleted gone",
    "3 set kept=2",
    "3 set gone=3",
    "4 deleted gone",
    "4 set kept=4",
    "4 set later=4",
  ]);
});

Deno.test("a watch resumed on another node has no gaps or duplicates", async () => {
  const step = fc.record({
    key: fc.constantFrom("a", "b", "bb", "c"),
    isDeleted: fc.boolean(),
    isTaken: fc.boolean(),
    moves: fc.nat(5).map((number) => number === 0),
  });
  const from = fc.constantFrom("", "b");
  await fc.assert(fc.property(fc.array(step, { maxLength: 40 }), from, (steps, from) => {
    const nodes = [new KeyValueMachine(), new KeyValueMachine(7)];
    const watch = { ranges: [{ from: bytes(from), before: bytes("c") }] };
    const first = nodes.map((machine) => new Watcher(machine, watch));
    let node = 0;
    let watcher = first[0];
    const received: string[] = [];
    const expected: string[] = [];
    const model = new Set<string>();
    for (const [at, { key, isDeleted, isTaken, moves }] of steps.entries()) {
      const index = at + 1;
      for (const machine of nodes) {
        apply(machine, index, atomic([isDeleted ? mutation("delete", key) : set(key, "v")]));
      }
      const isChange = !isDeleted || model.delete(key);
      if (!isDeleted) model.add(key);
      if (isChange && key >= from && key < "c") {
        expected.push(`${index} ${isDeleted ? "deleted" : "set"} ${key}${isDeleted ? "" : "=v"}`);
      }
      if (isTaken) received.push(...watcher?.take() ?? []);
      if (!moves || !isTaken) continue;
      watcher?.close();
      node = 1 - node;
      const machine = nodes[node];
      if (machine !== undefined) watcher = new Watcher(machine, { ...watch, afterVersion: index });
    }
    received.push(...watcher?.take() ?? []);
    assertEquals(received, expected);
  }));
});

Deno.test("a watch behind the watch buffer reports compaction and can resume from the compacted version", () => {
  const machine = new KeyValueMachine(0, 512 * 1024);
  const slow = new Watcher(machine, {});
  const idle = new Watcher(machine, { keys: [bytes("quiet")] });
  for (let index = 1; index <= 100; index++) {
    apply(machine, index, atomic([set(`k${index}`, "v".repeat(60_000))]));
  }
  const [compacted = ""] = slow.take();
  assert(/^compacted up to \d+$/.test(compacted) && slow.isDone, compacted);
  assertEquals(idle.take(), []);
  const compactedVersion = Number(compacted.slice("compacted up to ".length));
  assertEquals(new Watcher(machine, { afterVersion: compactedVersion - 1 }).take(), [compacted]);
  const rest = new Watcher(machine, { afterVersion: compactedVersion });
  assertEquals(rest.take().length, 100 - compactedVersion);
  assertEquals(rest.events.every(({ more }) => !more), true);

  const copy = new KeyValueMachine();
  const behind = new Watcher(copy, { afterVersion: 90 });
  const ahead = new Watcher(copy, { afterVersion: 100 });
  copy.restore(machine.snapshot(), 100);
  assertEquals([behind.take(), behind.calls], [["compacted up to 100"], 1]);
  apply(copy, 101, atomic([set("new")]));
  assertEquals(ahead.take(), ["101 set new="]);
  assertEquals(
    decodeReadResults(copy.query(encodeStoreQuery("read", { database: "", ranges: [range({ limit: 1 })] })))
      .length,
    1,
  );
});

Deno.test("a watch that is ahead of its node reports compaction only if the buffer drops a later change", () => {
  const machine = new KeyValueMachine(0, 512 * 1024);
  const watchers = Array.from({ length: 100 }, (_, i) => new Watcher(machine, { afterVersion: i + 1 }));
  for (let index = 1; index <= 100; index++) {
    apply(machine, index, atomic([set(`k${index}`, "v".repeat(60_000))]));
  }
  const [compacted = ""] = watchers[0]!.take();
  const compactedVersion = Number(compacted.slice("compacted up to ".length));
  assert(compactedVersion > 2 && compactedVersion < 100, compacted);
  for (let after = 2; after <= 100; after++) {
    const expected = after < compactedVersion
      ? [compacted]
      : Array.from({ length: 100 - after }, (_, i) => `${after + i + 1} set k${after + i + 1}`);
    assertEquals(watchers[after - 1]!.take().map((event) => event.split("=")[0]), expected);
  }
});

Deno.test("a large transaction is delivered in chunks, all but the last marked `more`", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  apply(machine, 3, atomic(Array.from({ length: 100 }, (_, i) => set(`${i}`, "v".repeat(5_000)))));
  assertEquals(watcher.take().length, 100);
  const chunks = watcher.events.map(({ more }) => more);
  assert(chunks.length > 5);
  assertEquals(chunks, chunks.map((_, at) => at < chunks.length - 1));
});

Deno.test("only the matching watches of ten thousand are woken, and none after closing", () => {
  const machine = new KeyValueMachine();
  const watchers = Array.from(
    { length: 10_000 },
    (_, i) =>
      new Watcher(
        machine,
        i % 2 === 0
          ? { keys: [bytes(`k${i}`)] }
          : { ranges: [{ from: bytes(`k${i}`), before: bytes(`k${i}~`) }] },
      ),
  );
  apply(machine, 1, atomic([set("k4"), set("k5"), set("k5x")]));
  assertEquals(watchers.filter(({ calls }) => calls > 0).map((watcher) => watcher.take()), [
    ["1 set k4="],
    ["1 set k5=", "1 set k5x="],
  ]);
  for (const watcher of watchers) watcher.close();
  apply(machine, 2, atomic([set("k4")]));
  assertEquals(watchers.reduce((sum, { calls }) => sum + calls, 0), 2);
});

Deno.test("a watch scans a long watch buffer incrementally before delivering its event", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, atomic([set("first")]));
  for (let index = 2; index < 10; index++) {
    apply(machine, index, atomic(Array.from({ length: 1_000 }, (_, i) => set(`other ${i}`))));
  }
  apply(machine, 10, atomic([set("mine")]));
  const query = encodeStoreQuery("watch", { ...NO_WATCH, keys: [bytes("mine")], afterVersion: 1 });
  const subscription = machine.subscribe(query, () => {});
  const lengths = Array.from({ length: 6 }, () => subscription.next()?.length);
  assertEquals(lengths.slice(0, 4), [0, 0, 0, 0]);
  assert((lengths[4] ?? 0) > 0);
  assertEquals(lengths[5], undefined);
});

for (const [among, every] of [["none", 40], ["few", 1]] as const) {
  Deno.test(`a watch yields while scanning many changes of which ${among} match, and misses no event`, () => {
    const machine = new KeyValueMachine();
    const others = atomic(Array.from({ length: 1_000 }, (_, i) => set(`other ${i}`)));
    for (let round = 1; round <= 40; round++) {
      apply(machine, 2 * round, others);
      if (round % every === 0) apply(machine, 2 * round + 1, atomic([set("mine")]));
    }
    const query = encodeStoreQuery("watch", { ...NO_WATCH, keys: [bytes("mine")], afterVersion: 1 });
    const subscription = machine.subscribe(query, () => {});
    const taken = Array.from({ length: 100 }, () => subscription.next()).filter((events) =>
      events !== undefined
    );
    const pauseCount = taken.filter(({ length }) => length === 0).length;
    assertEquals(pauseCount, 20);
    assertEquals(taken.length - pauseCount, 40 / every);
  });
}

Deno.test("a watch on several keys and ranges matches exactly those, in its own database", async () => {
  const bound = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 3 });
  const keys = fc.uniqueArray(bound.filter((key) => key !== ""), { minLength: 1 });
  await fc.assert(fc.property(keys, fc.array(fc.tuple(bound, bound)), keys, (single, bounds, written) => {
    const machine = new KeyValueMachine();
    for (const [at, database] of ["d", "", "dd"].entries()) {
      apply(machine, 2 + at, atomic(written.map((key) => set(key)), { database }));
    }
    const ranges = bounds.map(([from, before]) => ({ from: bytes(from), before: bytes(before) }));
    const watcher = new Watcher(machine, { database: "d", keys: single.map(bytes), ranges, afterVersion: 1 });
    const isWatched = (key: string) =>
      single.includes(key) || bounds.some(([from, before]) => from <= key && (before === "" || key < before));
    assertEquals(watcher.take(), written.filter(isWatched).map((key) => `2 set ${key}=`));
  }));
});

Deno.test("lease expiry is reported immediately despite a backlog of expired keys", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, encodeStoreCommand("grantLease", { ttlMs: 10 }));
  apply(machine, 2, atomic([set("lock", "", { lease: 1 })]));
  apply(machine, 3, atomic(Array.from({ length: 1_000 }, (_, i) => set(`${i}`, "", { ttlMs: 5 }))));
  const watcher = new Watcher(machine, { keys: [bytes("lock")] });
  apply(machine, 4, atomic([]), 10);
  assertEquals(watcher.take(), ["4 expired lock"]);
});

Deno.test("removing the keys of expired leases keeps up with writes, and each expiry is reported", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  for (let lease = 1; lease < 20; lease += 2) {
    apply(machine, lease, encodeStoreCommand("grantLease", { ttlMs: 25 }), 10 * lease - 10);
    const sets = Array.from({ length: 1_000 }, (_, i) => set(`${lease}/${i}`, "", { lease }));
    apply(machine, lease + 1, atomic(sets), 10 * lease);
    assertEquals(machine.itemCount, 1_000);
  }
  assertEquals(watcher.take().filter((change) => change.includes("expired")).length, 9_000);
});

Deno.test("a lease's keys are removed from all databases together, also after databases are dropped and recreated", () => {
  const machine = new KeyValueMachine();
  const sets = Array.from({ length: 400 }, (_, i) => set(`${i}`, "", { lease: 1 }));
  const commands = [
    encodeStoreCommand("grantLease", { ttlMs: 10 }),
    ...["c", "a", "b", "d"].map((database) => atomic(sets, { database })),
    ...["a", "b"].map((database) => encodeStoreCommand("dropDatabase", { database })),
    atomic(sets, { database: "b" }),
  ];
  commands.forEach((command, at) => apply(machine, at + 1, command));
  const watchers = ["b", "c", "d"].map((database) => new Watcher(machine, { database }));
  apply(machine, 9, encodeStoreCommand("revokeLease", { lease: 1 }));
  assertEquals(watchers.map((watcher) => watcher.take().length), [400, 400, 400]);
});

Deno.test("removing expired keys keeps up with writes, and each expiry is reported", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  for (let index = 1; index <= 10; index++) {
    const sets = Array.from({ length: 1_000 }, (_, i) => set(`${index}/${i}`, "", { ttlMs: 5 }));
    apply(machine, index, atomic(sets), 10 * index);
    assertEquals(machine.itemCount, 1_000);
  }
  assertEquals(watcher.take().filter((change) => change.includes("expired")).length, 9_000);
});

Deno.test("an expiry is reported even if the key is set again before it is removed", () => {
  const machine = new KeyValueMachine();
  apply(machine, 2, atomic(Array.from({ length: 1_000 }, (_, i) => set(`${i}`, "", { ttlMs: 10 }))));
  const watcher = new Watcher(machine, { keys: [bytes("998"), bytes("999")] });
  machine.advanceTime({ index: 3, timeMs: 0, elapsedMs: 100 });
  const commands = [
    atomic([set("998", "again")]),
    Uint8Array.of(3, ...bytes("999"), 0),
  ];
  // As in one batch: no time passes between them.
  commands.forEach((command, at) => {
    machine.apply(command, { index: 4 + at, timeMs: 0, elapsedMs: 100, digest: hashBytes(command) });
  });
  assertEquals(watcher.take(), ["4 expired 998", "4 set 998=again", "5 expired 999", "5 set 999="]);
});

Deno.test("closing a watch on empty ranges unregisters it, also after others in its database have closed", () => {
  const machine = new KeyValueMachine();
  const empty = { ranges: [{ from: bytes("b"), before: bytes("a") }] };
  const [first, second, open] = [empty, empty, empty].map((watch) => new Watcher(machine, watch));
  for (const watcher of [first, second]) watcher?.close();
  machine.restore([], 5); // wakes every registered watcher
  assertEquals([first?.calls, second?.calls, open?.calls], [0, 0, 1]);
});

Deno.test("watchers of the same keys each get every event once, however they open, read and close", async () => {
  const kinds: readonly (readonly [keys: string, watch: Partial<Watch>])[] = [
    ["a", { keys: [bytes("a"), bytes("a")] }],
    ["ab", { ranges: [{ from: bytes("a"), before: bytes("c") }] }],
    ["abc", { keys: [bytes("a"), bytes("c")], ranges: [{ from: bytes("a"), before: bytes("c") }] }],
    ["abcd", {}],
  ];
  const step = fc.tuple(
    fc.constantFrom("open", "set", "set", "read", "close"),
    fc.nat(3),
    fc.constantFrom(...kinds),
  );
  await fc.assert(fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
    const machine = new KeyValueMachine();
    const all: { keys: string; watcher: Watcher; pending: string[] }[] = [];
    const read = ({ watcher, pending }: typeof all[number]) => {
      assertEquals([watcher.calls, watcher.take()], [Math.sign(pending.length), pending.splice(0)]);
      watcher.calls = 0;
    };
    for (const [at, [action, which, [keys, watch]]] of steps.entries()) {
      if (action === "open") all.push({ keys, watcher: new Watcher(machine, watch), pending: [] });
      if (action === "read") all.slice(which, which + 1).forEach(read);
      if (action === "close") all.splice(which, 1)[0]?.watcher.close();
      if (action !== "set") continue;
      const key = "abcd".charAt(which);
      apply(machine, at + 1, atomic([set(key)]));
      for (const one of all) if (one.keys.includes(key)) one.pending.push(`${at + 1} set ${key}=`);
    }
    all.forEach(read);
  }));
});

Deno.test("the watch buffer is retained for a connected watcher up to the backlog bound, and released afterwards", () => {
  const machine = new KeyValueMachine(0, 512 * 1024);
  let index = 0;
  const write = (count: number) => {
    for (let i = 0; i < count; i++) apply(machine, ++index, atomic([set("k", "v".repeat(60_000))]));
  };
  const isCompacted = (watcher: Watcher) => watcher.take().length === 1 && watcher.isDone;
  const fast = new Watcher(machine, {});
  const stalled = new Watcher(machine, {});
  for (let burst = 0; burst < 2; burst++) {
    write(60); // seven times the watch buffer size
    assertEquals(fast.take().length, 60);
  }
  write(5);
  assert(isCompacted(new Watcher(machine, { afterVersion: index - 20 })));
  assert(isCompacted(stalled));
});
