/** Watches: exactly what was done, in order, once, or a clear end; and nothing for whom nothing was done. */
import { assert, assertEquals } from "@std/assert";
import fc from "../../tools/fast_check.ts";
import { ByteReader, NEWS, type News, type Watch } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { digestOf, type Subscription } from "../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";
import { answersIn, atomic, commandOf, mutation, questionOf, range } from "./store_commands.ts";

const decoder = new TextDecoder();
const NO_WATCH: Watch = { space: "", keys: [], ranges: [], afterVersion: 0 };

class Watcher {
  readonly news: News[] = [];
  calls = 0;
  readonly #subscription: Subscription;

  constructor(machine: KeyValueMachine, watch: Partial<Watch>) {
    this.#subscription = machine.subscribe(
      questionOf("watch", { ...NO_WATCH, ...watch }),
      () => this.calls++,
    );
  }

  get isOver(): boolean {
    return this.#subscription.isOver === true;
  }

  /** What has happened since the last time, as `version kind key=value`. */
  take(): string[] {
    const taken: News[] = [];
    for (let next = this.#subscription.next(); next !== undefined; next = this.#subscription.next()) {
      if (next.length > 0) taken.push(NEWS.read(new ByteReader(next)));
    }
    this.news.push(...taken);
    return taken.flatMap(({ version, changes, goneUpTo }) => [
      ...changes.map(({ kind, key, value }) =>
        `${version} ${kind} ${decoder.decode(key)}${kind === "set" ? `=${decoder.decode(value)}` : ""}`
      ),
      ...(goneUpTo > 0 ? [`gone up to ${goneUpTo}`] : []),
    ]);
  }

  end(): void {
    this.#subscription.end();
  }
}

function apply(machine: KeyValueMachine, index: number, command: Uint8Array, elapsedMs = 0): void {
  const place = { index, timeMs: 0, elapsedMs };
  if ((machine.due?.elapsedMs ?? Infinity) <= elapsedMs) machine.passTime(place);
  machine.apply(command, { ...place, digest: digestOf(command) });
}

const set = (key: string, value = "", rest = {}) => mutation("set", key, value, rest);

Deno.test("a watch tells what happens to its keys, and is woken for nothing else", () => {
  const machine = new KeyValueMachine();
  const [key, prefix, all, other] = [
    new Watcher(machine, { keys: [bytes("b1"), bytes("x")] }),
    new Watcher(machine, { ranges: [{ from: bytes("b"), before: bytes("c") }] }),
    new Watcher(machine, {}),
    new Watcher(machine, { space: "other" }),
  ];
  apply(machine, 5, atomic([set("a", "1"), set("b1", "2"), set("b1", "3"), set("b2", "4", { ttlMs: 10 })]));
  apply(
    machine,
    7,
    atomic([mutation("deleteRange", "a", "", { before: bytes("b2") }), mutation("delete", "none")]),
  );
  apply(machine, 9, atomic([set("a")], { space: "other" }), 10);
  assertEquals(key.take(), ["5 set b1=3", "7 deleted b1"]);
  assertEquals(prefix.take(), ["5 set b1=3", "5 set b2=4", "7 deleted b1", "9 expired b2"]);
  assertEquals(all.take().length, 6);
  assertEquals(other.take(), ["9 set a="]);
  assertEquals([key, prefix, all, other].map(({ calls }) => calls), [1, 1, 1, 1]);
  apply(machine, 11, commandOf("dropSpace", { space: "other" }));
  apply(machine, 13, atomic([set("a")], { space: "other" }));
  assertEquals([other.take(), other.isOver], [["gone up to 11"], true]);
  assertEquals([key.take(), key.calls], [[], 1]);
  all.end();
  apply(machine, 15, atomic([set("a")]));
  assertEquals([all.take(), all.calls], [[], 1]);
});

Deno.test("what an atomic undoes itself is not told: nobody could ever read it", () => {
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

Deno.test("whoever goes on after what he was told misses nothing and hears nothing twice, on another node too", () => {
  const step = fc.record({
    key: fc.constantFrom("a", "b", "bb", "c"),
    isDeleted: fc.boolean(),
    isTaken: fc.boolean(),
    moves: fc.nat(5).map((number) => number === 0),
  });
  const from = fc.constantFrom("", "b");
  fc.assert(fc.property(fc.array(step, { maxLength: 40 }), from, (steps, from) => {
    const nodes = [new KeyValueMachine(), new KeyValueMachine(7)];
    const watch = { ranges: [{ from: bytes(from), before: bytes("c") }] };
    const first = nodes.map((machine) => new Watcher(machine, watch));
    let [node, watcher] = [0, first[0]];
    const told: string[] = [];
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
      if (isTaken) told.push(...watcher?.take() ?? []);
      if (!moves || !isTaken) continue;
      watcher?.end();
      node = 1 - node;
      const machine = nodes[node];
      if (machine !== undefined) watcher = new Watcher(machine, { ...watch, afterVersion: index });
    }
    told.push(...watcher?.take() ?? []);
    assertEquals(told, expected);
  }));
});

Deno.test("what is not kept any more is a clear end, and a read says where to go on", () => {
  const machine = new KeyValueMachine(0, 512 * 1024);
  const slow = new Watcher(machine, {});
  const idle = new Watcher(machine, { keys: [bytes("quiet")] });
  for (let index = 1; index <= 100; index++) {
    apply(machine, index, atomic([set(`k${index}`, "v".repeat(60_000))]));
  }
  const [end = ""] = slow.take();
  assert(/^gone up to \d+$/.test(end) && slow.isOver, end);
  assertEquals(idle.take(), []);
  const goneUpTo = Number(end.slice("gone up to ".length));
  assertEquals(new Watcher(machine, { afterVersion: goneUpTo - 1 }).take(), [end]);
  const rest = new Watcher(machine, { afterVersion: goneUpTo });
  assertEquals(rest.take().length, 100 - goneUpTo);
  assertEquals(rest.news.every(({ more }) => !more), true);

  const copy = new KeyValueMachine();
  const [behind, ahead] = [new Watcher(copy, { afterVersion: 90 }), new Watcher(copy, { afterVersion: 100 })];
  copy.restore(machine.capture(), 100);
  assertEquals([behind.take(), behind.calls], [["gone up to 100"], 1]);
  apply(copy, 101, atomic([set("new")]));
  assertEquals(ahead.take(), ["101 set new="]);
  assertEquals(
    answersIn(copy.query(questionOf("read", { space: "", ranges: [range({ limit: 1 })] }))).length,
    1,
  );
});

Deno.test("long news of one entry come in pieces, which say so", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  apply(machine, 3, atomic(Array.from({ length: 100 }, (_, i) => set(`${i}`, "v".repeat(5_000)))));
  assertEquals(watcher.take().length, 100);
  const pieces = watcher.news.map(({ more }) => more);
  assert(pieces.length > 5);
  assertEquals(pieces, pieces.map((_, at) => at < pieces.length - 1));
});

Deno.test("ten thousand watches cost nothing after they have ended", () => {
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
  for (const watcher of watchers) watcher.end();
  apply(machine, 2, atomic([set("k4")]));
  assertEquals(watchers.reduce((sum, { calls }) => sum + calls, 0), 2);
});

Deno.test("whoever has much to look through does it in parts, and then hears what there is", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, atomic([set("first")]));
  for (let index = 2; index < 10; index++) {
    apply(machine, index, atomic(Array.from({ length: 1_000 }, (_, i) => set(`other ${i}`))));
  }
  apply(machine, 10, atomic([set("mine")]));
  const question = questionOf("watch", { ...NO_WATCH, keys: [bytes("mine")], afterVersion: 1 });
  const subscription = machine.subscribe(question, () => {});
  const lengths = Array.from({ length: 6 }, () => subscription.next()?.length);
  assertEquals(lengths.slice(0, 4), [0, 0, 0, 0]);
  assert((lengths[4] ?? 0) > 0);
  assertEquals(lengths[5], undefined);
});

for (const [among, every] of [["none", 40], ["few", 1]] as const) {
  Deno.test(`a watcher makes pauses among many changes of which ${among} are news, and hears all`, () => {
    const machine = new KeyValueMachine();
    const others = atomic(Array.from({ length: 1_000 }, (_, i) => set(`other ${i}`)));
    for (let round = 1; round <= 40; round++) {
      apply(machine, 2 * round, others);
      if (round % every === 0) apply(machine, 2 * round + 1, atomic([set("mine")]));
    }
    const question = questionOf("watch", { ...NO_WATCH, keys: [bytes("mine")], afterVersion: 1 });
    const subscription = machine.subscribe(question, () => {});
    const taken = Array.from({ length: 100 }, () => subscription.next()).filter((news) => news !== undefined);
    const pauseCount = taken.filter(({ length }) => length === 0).length;
    assertEquals(pauseCount, 20);
    assertEquals(taken.length - pauseCount, 40 / every);
  });
}

Deno.test("a watch of several keys and ranges hears of exactly those, in its own space", () => {
  const bound = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 3 });
  const keys = fc.uniqueArray(bound.filter((key) => key !== ""), { minLength: 1 });
  fc.assert(fc.property(keys, fc.array(fc.tuple(bound, bound)), keys, (single, bounds, written) => {
    const machine = new KeyValueMachine();
    for (const [at, space] of ["d", "", "dd"].entries()) {
      apply(machine, 2 + at, atomic(written.map((key) => set(key)), { space }));
    }
    const ranges = bounds.map(([from, before]) => ({ from: bytes(from), before: bytes(before) }));
    const watcher = new Watcher(machine, { space: "d", keys: single.map(bytes), ranges, afterVersion: 1 });
    const isWatched = (key: string) =>
      single.includes(key) || bounds.some(([from, before]) => from <= key && (before === "" || key < before));
    assertEquals(watcher.take(), written.filter(isWatched).map((key) => `2 set ${key}=`));
  }));
});

Deno.test("the end of a lease is told at once, however many other pairs have expired", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, commandOf("grantLease", { ttlMs: 10 }));
  apply(machine, 2, atomic([set("lock", "", { lease: 1 })]));
  apply(machine, 3, atomic(Array.from({ length: 1_000 }, (_, i) => set(`${i}`, "", { ttlMs: 5 }))));
  const watcher = new Watcher(machine, { keys: [bytes("lock")] });
  apply(machine, 4, atomic([]), 10);
  assertEquals(watcher.take(), ["4 expired lock"]);
});

Deno.test("the pairs of ended leases go as fast as writers set new ones, and each end is told", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  for (let lease = 1; lease < 20; lease += 2) {
    apply(machine, lease, commandOf("grantLease", { ttlMs: 25 }), 10 * lease - 10);
    const sets = Array.from({ length: 1_000 }, (_, i) => set(`${lease}/${i}`, "", { lease }));
    apply(machine, lease + 1, atomic(sets), 10 * lease);
    assertEquals(machine.itemCount, 1_000);
  }
  assertEquals(watcher.take().filter((change) => change.includes("expired")).length, 9_000);
});

Deno.test("the pairs of a lease go in the order of their spaces, also after spaces were dropped and made again", () => {
  const machine = new KeyValueMachine();
  const sets = Array.from({ length: 400 }, (_, i) => set(`${i}`, "", { lease: 1 }));
  const commands = [
    commandOf("grantLease", { ttlMs: 10 }),
    ...["c", "a", "b", "d"].map((space) => atomic(sets, { space })),
    ...["a", "b"].map((space) => commandOf("dropSpace", { space })),
    atomic(sets, { space: "b" }),
  ];
  commands.forEach((command, at) => apply(machine, at + 1, command));
  const watchers = ["b", "c", "d"].map((space) => new Watcher(machine, { space }));
  apply(machine, 9, commandOf("endLease", { lease: 1 }));
  assertEquals(watchers.map((watcher) => watcher.take().length), [400, 100, 0]);
});

Deno.test("pairs that expire go as fast as writers set new ones, and each end is told", () => {
  const machine = new KeyValueMachine();
  const watcher = new Watcher(machine, {});
  for (let index = 1; index <= 10; index++) {
    const sets = Array.from({ length: 1_000 }, (_, i) => set(`${index}/${i}`, "", { ttlMs: 5 }));
    apply(machine, index, atomic(sets), 10 * index);
    assertEquals(machine.itemCount, 1_000);
  }
  assertEquals(watcher.take().filter((change) => change.includes("expired")).length, 9_000);
});

Deno.test("the end of a pair is told also if its key is set again before it was removed", () => {
  const machine = new KeyValueMachine();
  apply(machine, 1, commandOf("grantLease", { ttlMs: 10 }));
  apply(machine, 2, atomic(Array.from({ length: 1_000 }, (_, i) => set(`${i}`, "", { lease: 1 }))));
  const watcher = new Watcher(machine, { keys: [bytes("998"), bytes("999")] });
  const commands = [
    commandOf("endLease", { lease: 1 }),
    atomic([set("998", "again")]),
    Uint8Array.of(3, ...bytes("999"), 0),
  ];
  // As in one batch: no time passes between them.
  commands.forEach((command, at) => {
    machine.apply(command, { index: 3 + at, timeMs: 0, elapsedMs: 0, digest: digestOf(command) });
  });
  assertEquals(watcher.take(), ["4 expired 998", "4 set 998=again", "5 expired 999", "5 set 999="]);
});

Deno.test("a watch of empty ranges is forgotten when it ends, also after the last other one of its space", () => {
  const machine = new KeyValueMachine();
  const empty = { ranges: [{ from: bytes("b"), before: bytes("a") }] };
  const [first, second, open] = [empty, empty, empty].map((watch) => new Watcher(machine, watch));
  for (const watcher of [first, second]) watcher?.end();
  machine.restore([], 5); // it wakes every watcher that it still has
  assertEquals([first?.calls, second?.calls, open?.calls], [0, 0, 1]);
});

Deno.test("watchers of the same keys each hear everything once, however they come, read and go", () => {
  const kinds: readonly (readonly [keys: string, watch: Partial<Watch>])[] = [
    ["a", { keys: [bytes("a"), bytes("a")] }],
    ["ab", { ranges: [{ from: bytes("a"), before: bytes("c") }] }],
    ["abc", { keys: [bytes("a"), bytes("c")], ranges: [{ from: bytes("a"), before: bytes("c") }] }],
    ["abcd", {}],
  ];
  const step = fc.tuple(
    fc.constantFrom("come", "set", "set", "read", "go"),
    fc.nat(3),
    fc.constantFrom(...kinds),
  );
  fc.assert(fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
    const machine = new KeyValueMachine();
    const all: { keys: string; watcher: Watcher; unread: string[] }[] = [];
    const read = ({ watcher, unread }: typeof all[number]) => {
      assertEquals([watcher.calls, watcher.take()], [Math.sign(unread.length), unread.splice(0)]);
      watcher.calls = 0;
    };
    for (const [at, [deed, which, [keys, watch]]] of steps.entries()) {
      if (deed === "come") all.push({ keys, watcher: new Watcher(machine, watch), unread: [] });
      if (deed === "read") all.slice(which, which + 1).forEach(read);
      if (deed === "go") all.splice(which, 1)[0]?.watcher.end();
      if (deed !== "set") continue;
      const key = "abcd".charAt(which);
      apply(machine, at + 1, atomic([set(key)]));
      for (const one of all) if (one.keys.includes(key)) one.unread.push(`${at + 1} set ${key}=`);
    }
    all.forEach(read);
  }));
});

Deno.test("history is retained for a connected watcher up to the backlog bound, and released afterwards", () => {
  const machine = new KeyValueMachine(0, 512 * 1024);
  let index = 0;
  const write = (count: number) => {
    for (let i = 0; i < count; i++) apply(machine, ++index, atomic([set("k", "v".repeat(60_000))]));
  };
  const isCompacted = (watcher: Watcher) => watcher.take().length === 1 && watcher.isOver;
  const [fast, stalled] = [new Watcher(machine, {}), new Watcher(machine, {})];
  for (let burst = 0; burst < 2; burst++) {
    write(60); // seven times the history size
    assertEquals(fast.take().length, 60);
  }
  write(5);
  assert(isCompacted(new Watcher(machine, { afterVersion: index - 20 })));
  assert(isCompacted(stalled));
});
