/** Atomics, ranges, spaces, expiry and leases: the store beside a sorted array. */
import { assert, assertEquals } from "@std/assert";
import fc from "../../tools/fast_check.ts";
import {
  type Atomic,
  MAX_DELETED_PAIRS,
  MAX_KEY_BYTES,
  MAX_RANGES,
  type Range,
  versionstampOf,
} from "../../packraft/mod.ts";
import { PAUSE } from "../../src/state_machine/mod.ts";
import { encodeU64, encodeV8Number } from "../../src/encodings/mod.ts";
import { KeyValueMachine, textOfCommand } from "../../src/kv/mod.ts";
import { digestOf, type EntryPlace } from "../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";
import { answersIn, atomic, commandOf, mutation, questionOf, range, resultIn } from "./store_commands.ts";
import { outcomeOf } from "../../src/sim/checkers/store_checker.ts";
import { type Outcome, rangeOf, StoreModel, toldOf } from "../../src/sim/checkers/store_model.ts";
import { goldenFile } from "../../tools/golden.ts";
import goldenText from "./testdata/atomic.golden" with { type: "text" };

const golden = goldenFile(import.meta, goldenText);

const SPACES = ["", "a", "b"];

/** Applies a command as the log would: what is due comes first. */
function apply(machine: KeyValueMachine, command: Uint8Array, place: EntryPlace): Uint8Array {
  const { due } = machine;
  if (due !== undefined && (due.timeMs <= place.timeMs || due.elapsedMs <= place.elapsedMs)) {
    machine.passTime(place);
  }
  return machine.apply(command, { ...place, digest: digestOf(command) });
}

const KEY = fc.constantFrom("a", "ab", "b", "b\u0000", "c", "long".repeat(50));
const BOUND = fc.oneof(KEY, fc.constant(""));
const END = fc.oneof(
  { weight: 4, arbitrary: fc.constant({}) },
  { weight: 1, arbitrary: fc.record({ expiresAtMs: fc.integer({ min: 1, max: 300 }) }) },
  { weight: 1, arbitrary: fc.record({ ttlMs: fc.integer({ min: 1, max: 60 }) }) },
  { weight: 1, arbitrary: fc.record({ lease: fc.integer({ min: 1, max: 20 }) }) },
);
const MUTATION = fc.oneof(
  fc.tuple(
    fc.constantFrom("set" as const, "setVersionstamped" as const),
    KEY,
    fc.string({ maxLength: 3 }),
    END,
  )
    .map(([kind, key, value, end]) => mutation(kind, key, value, end)),
  fc.tuple(
    fc.constantFrom("set" as const, "sum" as const, "min" as const, "max" as const),
    KEY,
    fc.nat(9),
    END,
  )
    .map(([kind, key, value, end]) =>
      mutation(kind, key, encodeU64(BigInt(value)), { encoding: "u64", ...end })
    ),
  KEY.map((key) => mutation("delete", key)),
  fc.tuple(BOUND, BOUND).map(([key, before]) => mutation("deleteRange", key, "", { before: bytes(before) })),
);
/** Most reads are of one key, and have a way of their own. */
const BOUNDS = fc.oneof(fc.tuple(BOUND, BOUND), KEY.map((key) => [key, `${key}\u0000`] as const));
const RANGE = fc.tuple(
  BOUNDS,
  fc.record({
    limit: fc.nat(4),
    reverse: fc.boolean(),
    select: fc.constantFrom("pairs" as const, "keys" as const, "count" as const),
  }),
).map(([[from, before], rest]): Range => ({ from: bytes(from), before: bytes(before), ...rest }));
const ATOMIC: fc.Arbitrary<Atomic> = fc.record({
  space: fc.constantFrom(...SPACES),
  checks: fc.array(fc.record({ key: KEY.map(bytes), version: fc.nat(20) }), { maxLength: 1 }),
  mutations: fc.array(MUTATION, { maxLength: 5 }),
});
const STEP = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("atomic" as const), atomic: ATOMIC }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("put" as const), key: KEY }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("delete" as const), key: KEY }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("grantLease" as const), ttlMs: fc.constantFrom(20, 90) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constantFrom("renewLease" as const, "endLease" as const),
      lease: fc.integer({ min: 1, max: 20 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("deleteSome" as const), from: BOUND, before: BOUND }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("dropSpace" as const), space: fc.constantFrom("a", "b") }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("restart" as const) }) },
);
type Step = typeof STEP extends fc.Arbitrary<infer T> ? T : never;

/** Does a step on both. Returns what each says of it. */
function both(
  machine: KeyValueMachine,
  model: StoreModel,
  step: Step,
  place: EntryPlace,
): [unknown, unknown] {
  const submit = (command: Uint8Array) => apply(machine, command, place);
  switch (step.kind) {
    case "atomic":
      return [
        outcomeOf(submit(atomic([], step.atomic))),
        model.atomic(step.atomic),
      ];
    case "put": {
      const key = bytes(step.key);
      model.put("", key.toHex(), "07");
      const length = key.length < 128 ? [key.length] : [key.length - 128 | 128, key.length >>> 7];
      return [submit(Uint8Array.of(...length, ...key, 1, 7)).length, 0];
    }
    case "delete": {
      const key = bytes(step.key).toHex();
      const count = model.delete((pair) => pair.space === "" && pair.key === key);
      return [submit(commandOf("delete", { key: bytes(step.key) }))[0], count];
    }
    case "grantLease":
      model.grant(step.ttlMs);
      return [outcomeOf(submit(commandOf("grantLease", step))), { done: 0 }];
    case "renewLease":
    case "endLease": {
      const isDone = step.kind === "endLease" ? model.end(step.lease) : model.renew(step.lease);
      return [resultIn(submit(commandOf(step.kind, step))).refusal, isDone ? "none" : "noSuchLease"];
    }
    case "deleteSome": {
      const [from, before] = [bytes(step.from), bytes(step.before)];
      const deletion = mutation("deleteRange", step.from, "", { before });
      const expected = model.atomic({ space: "", checks: [], mutations: [deletion] });
      return [outcomeOf(submit(commandOf("deleteSome", { space: "", from, before }))), expected];
    }
    case "dropSpace": {
      const count = model.delete(({ space }) => space === step.space);
      return [outcomeOf(submit(commandOf("dropSpace", step))), { done: count }];
    }
    case "restart": {
      const pages = [...machine.capture()];
      const { digest } = machine;
      machine.restore(pages);
      assertEquals([...machine.capture()], pages);
      return [machine.digest, digest];
    }
  }
}

Deno.test("the store is a sorted array to all who write, read and wait", () => {
  const steps = fc.array(
    fc.record({ step: STEP, passedMs: fc.nat(15), ranges: fc.array(RANGE, { maxLength: 3 }) }),
    {
      maxLength: 30,
    },
  );
  fc.assert(
    fc.property(steps, (steps) => {
      const machine = new KeyValueMachine();
      const model = new StoreModel();
      let elapsedMs = 0;
      for (const [at, { step, passedMs, ranges }] of steps.entries()) {
        if (step.kind !== "restart") elapsedMs += passedMs;
        const place = { index: at + 1, timeMs: 2 * elapsedMs, elapsedMs };
        model.pass(place);
        const [said, expected] = both(machine, model, step, place);
        assertEquals(said, expected);
        model.pass(place);
        for (const space of SPACES) {
          const answers = answersIn(machine.query(questionOf("read", { space, ranges })));
          for (const [number, range] of ranges.entries()) {
            const own = answers.filter((answer) => answer.range === number);
            const { told, hasMore } = rangeOf(model.pairs, space, range, elapsedMs);
            assertEquals(own.flatMap(({ pairs }) => pairs.map(toldOf)), range.select === "count" ? [] : told);
            assertEquals(own.at(-1), { ...own.at(-1), count: told.length, isEnd: true, hasMore });
          }
        }
      }
      // What is past is gone for readers, and then also in fact.
      machine.passTime({ index: steps.length + 1, timeMs: 2 * elapsedMs, elapsedMs });
      assertEquals(machine.itemCount, model.pairs.length);
    }),
    { numRuns: 250 },
  );
});

const place = { index: 7, timeMs: 0, elapsedMs: 0 };
const U64 = { encoding: "u64" } as const;
const V8 = { encoding: "v8" } as const;

/** What becomes of an atomic with these mutations, and which values are there afterwards. */
function afterAtomic(...mutations: ReturnType<typeof mutation>[]): { outcome: Outcome; pairs: string[] } {
  const machine = new KeyValueMachine();
  const outcome = outcomeOf(apply(machine, atomic(mutations), place));
  const answers = answersIn(machine.query(questionOf("read", { space: "", ranges: [range()] })));
  return { outcome, pairs: answers.flatMap(({ pairs }) => pairs.map(toldOf)) };
}

Deno.test("what cannot be done is refused with its reason, and nothing of the atomic is done", () => {
  const u64 = (value: bigint) => encodeU64(value);
  const v8 = (value: bigint | number) => encodeV8Number(value);
  const set = mutation("set", "n", "text");
  const refusals: [string, ReturnType<typeof mutation>][] = [
    ["notU64", mutation("sum", "n", u64(1n), U64)],
    ["operandNotU64", mutation("max", "n", "text")],
    ["operandNotU64", mutation("set", "other", "short", U64)],
    ["unsupportedValue", mutation("sum", "n", v8(1n), V8)],
    ["unsupportedValue", mutation("sum", "other", "text", V8)],
    // A thousand long ones would keep everybody waiting.
    ["unsupportedValue", mutation("sum", "other", v8(2n ** 512n), V8)],
    ["noSuchLease", mutation("set", "n", "", { lease: 5 })],
    ["notUnderstood", mutation("set", "n", "", { ttlMs: 5, expiresAtMs: 5 })],
    ["notUnderstood", mutation("delete", "")],
    ["keyTooLong", mutation("setVersionstamped", "k".repeat(MAX_KEY_BYTES - 21))],
    ["keyTooLong", mutation("set", "k".repeat(MAX_KEY_BYTES + 1))],
  ];
  for (const [refused, wrong] of refusals) {
    assertEquals(afterAtomic(set, wrong), { outcome: { refused, mutation: 1 }, pairs: [] }, refused);
  }
  const ranges = Array.from({ length: MAX_RANGES + 1 }, () => mutation("deleteRange", "a"));
  assertEquals(afterAtomic(...ranges).outcome, { refused: "tooManyRanges", mutation: MAX_RANGES });
});

Deno.test("sums of V8 numbers stay what they are, within their bounds", () => {
  const v8 = (value: bigint | number) => encodeV8Number(value);
  const sums: [bigint | number, bigint | number, object, bigint | number | string][] = [
    [10n, -3n, {}, 7n],
    [1.5, 2, {}, 3.5],
    [1n, 2, {}, "mixedNumbers"],
    [10n, 5n, { sumMax: v8(12n) }, "outOfRange"],
    [10n, 5n, { sumMax: v8(12n), sumClamp: true }, 12n],
    [1, -5, { sumMin: v8(0), sumClamp: true }, 0],
    [1, -5, { sumMin: v8(0n) }, "mixedNumbers"],
  ];
  for (const [stored, operand, bounds, expected] of sums) {
    const { outcome, pairs } = afterAtomic(
      mutation("set", "n", v8(stored), V8),
      mutation("sum", "n", v8(operand), { ...V8, ...bounds }),
    );
    if (typeof expected === "string") assertEquals(outcome, { refused: expected, mutation: 1 });
    else assertEquals(pairs, [["6e", v8(expected).toHex(), "v8", 7, 0, 0, 0].join()]);
  }
  const mixed = afterAtomic(
    mutation("set", "n", encodeU64(2n ** 64n - 1n), U64),
    mutation("sum", "n", v8(3n), V8),
  );
  assertEquals(mixed.pairs, [["6e", encodeU64(2n).toHex(), "u64", 7, 0, 0, 0].join()]);
});

/** A store with so many keys, each of six digits. */
function filled(count: number, rest = {}): KeyValueMachine {
  const machine = new KeyValueMachine();
  for (let first = 0; first < count; first += 1_000) {
    const keys = Array.from(
      { length: Math.min(1_000, count - first) },
      (_, i) => `${first + i}`.padStart(6, "0"),
    );
    const command = atomic(keys.map((key) => mutation("set", key, "v".repeat(100), rest)));
    assertEquals(outcomeOf(apply(machine, command, { ...place, index: 10 + first })), { done: 0 });
  }
  return machine;
}

Deno.test("a long read is of one moment, whatever is written while its answers are taken, in both directions", () => {
  for (const reverse of [false, true]) {
    const machine = filled(5_000);
    const ranges = [
      range({ from: bytes("001"), reverse }),
      range({ before: bytes("0001") }),
      range({ select: "count" }),
    ];
    const answers = machine.query(questionOf("read", { space: "", ranges }))[Symbol.iterator]();
    const taken = [answers.next().value ?? new Uint8Array()];
    apply(machine, atomic([mutation("deleteRange", "0041"), mutation("set", "000001", "new")]), {
      ...place,
      index: 20_000,
    });
    for (let next = answers.next(); next.done !== true; next = answers.next()) taken.push(next.value);
    const read = answersIn(taken);
    const keysOf = (range: number) =>
      read.filter((answer) => answer.range === range).flatMap(({ pairs }) =>
        pairs.map(({ key }) => Number(new TextDecoder().decode(key)))
      );
    const expected = Array.from({ length: 4_000 }, (_, i) => 1_000 + i);
    assertEquals(keysOf(0), reverse ? expected.reverse() : expected);
    assertEquals(keysOf(1), Array.from({ length: 100 }, (_, i) => i));
    assert(read.every(({ pairs }) => pairs.every(({ version }) => version < 20_000)));
    assertEquals(read.at(-1)?.count, 5_000);
  }
});

Deno.test("a long read that begins late sees what is there then: not a dropped database, nor what a snapshot replaced", () => {
  const everything = questionOf("read", { space: "db", ranges: [range()] });
  const sets = Array.from({ length: 600 }, (_, i) => mutation("set", `${i}`));
  const replacements: ((machine: KeyValueMachine) => void)[] = [
    (machine) => void apply(machine, commandOf("dropSpace", { space: "db" }), { ...place, index: 9 }),
    (machine) => machine.restore(new KeyValueMachine().capture(), 9),
  ];
  for (const replace of replacements) {
    const machine = new KeyValueMachine();
    const value = "v".repeat(300);
    for (const index of [7, 8]) {
      const mutations = sets.map((set) => ({
        ...set,
        key: bytes(`${index}${set.key}`),
        value: bytes(value),
      }));
      apply(machine, atomic(mutations, { space: "db" }), { ...place, index });
    }
    const answers = machine.query(everything);
    replace(machine);
    assertEquals(answersIn(answers).map(({ pairs, count }) => [pairs.length, count]), [[0, 0]]);
  }
});

Deno.test("more pairs than may go at once are deleted bit by bit, and what is past goes so too", () => {
  const machine = filled(5_000);
  const all = atomic([mutation("deleteRange", "")]);
  assertEquals(outcomeOf(apply(machine, all, { ...place, index: 9_000 })), {
    refused: "tooManyPairs",
    mutation: 0,
  });
  const some = commandOf("deleteSome", { space: "", from: bytes(""), before: bytes("") });
  const results = [1, 2, 3].map((i) => resultIn(apply(machine, some, { ...place, index: 9_000 + i })));
  assertEquals(results.map(({ deletedCount, hasMore }) => [deletedCount, hasMore]), [
    [MAX_DELETED_PAIRS, true],
    [MAX_DELETED_PAIRS, true],
    [1_000, false],
  ]);

  const ending = filled(5_000, { ttlMs: 10 });
  ending.passTime({ index: 9_000, timeMs: 0, elapsedMs: 10 });
  assert((ending.itemCount ?? 0) > 3_000);
  const question = questionOf("read", { space: "", ranges: [range({ select: "count" }), range()] });
  assertEquals(answersIn(ending.query(question)).map(({ count }) => count), [0, 0]);
  apply(ending, atomic([mutation("set", "000123"), mutation("set", "0045")]), {
    ...place,
    elapsedMs: 10,
    index: 9_001,
  });
  const counts = [
    range(),
    range({ from: bytes("0045") }),
    range({ before: bytes("0045") }),
    range({ limit: 1 }),
  ]
    .map((range) => ({ ...range, select: "count" as const }));
  const counted = answersIn(ending.query(questionOf("read", { space: "", ranges: counts })));
  assertEquals(counted.map(({ count, hasMore }) => [count, hasMore]), [[2, false], [1, false], [1, false], [
    1,
    true,
  ]]);
  for (let index = 9_002; ending.due !== undefined; index++) {
    ending.passTime({ index, timeMs: 0, elapsedMs: 10 });
  }
  assertEquals(ending.itemCount, 2);
});

Deno.test("a read makes a pause after some thousand pairs that have ended, and then finds the others", () => {
  const ending = filled(20_000, { ttlMs: 10 });
  apply(ending, atomic([mutation("set", "zz", "last")]), { ...place, elapsedMs: 10, index: 30_000 });
  for (const select of ["count", "pairs"] as const) {
    const answers = [...ending.query(questionOf("read", { space: "", ranges: [range({ select })] }))];
    assert(answers.filter((answer) => answer === PAUSE).length >= 4, select);
    assertEquals(answersIn(answers).map(({ count, isEnd }) => [count, isEnd]), [[1, true]]);
  }
});

Deno.test("the key of a versionstamped set ends as a tuple does, with the version that the pair has", () => {
  const { pairs } = afterAtomic(mutation("setVersionstamped", "log", "x"));
  const key = `${bytes("log").toHex()}02${bytes(versionstampOf(7)).toHex()}00`;
  assertEquals(pairs, [[key, "78", "bytes", 7, 0, 0, 0].join()]);
});

Deno.test("textOfCommand() says what a command does, and nothing of what is none", () => {
  const text = (command: Uint8Array) => textOfCommand(command, (key) => new TextDecoder().decode(key));
  const checks = [{ key: bytes("a"), version: 0 }, { key: bytes("b"), version: 7 }];
  const mutations = [mutation("set", "a", "1"), mutation("deleteRange", "c", "", { before: bytes("d") })];
  golden("transaction", String(text(atomic(mutations, { space: "shop", checks }))));
  golden("revoke-lease", String(text(commandOf("endLease", { lease: 5 }))));
  assertEquals([text(Uint8Array.of(0, 99)), text(Uint8Array.of(0, 2, 1))], [undefined, undefined]);
});
