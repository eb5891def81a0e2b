/** Invalid and borderline Deno KV calls. They run against a database populated by `prepare`. */

/** Simulates an untyped JavaScript caller. */
// deno-lint-ignore no-explicit-any
type Untyped = any;

const repeat = (count: number, add: (i: number) => unknown) => {
  for (let i = 0; i < count; i++) add(i);
};

export async function prepare(kv: Deno.Kv): Promise<void> {
  await kv.atomic().set(["text"], "x").set(["number"], 5).set(["bigint"], 5n).sum(["u64"], 5n).commit();
}

export const INVALID_CALLS: readonly ((kv: Deno.Kv) => unknown)[] = [
  (kv) => kv.set(["a"], () => 1),
  (kv) => kv.set([], 1),
  (kv) => kv.delete([]),
  (kv) => kv.set(["a", null] as Untyped, 1),
  (kv) => kv.get([{}] as Untyped),
  (kv) => kv.get([Symbol("x")]),
  (kv) => kv.get([2n ** 3_000n]),
  (kv) => kv.set(["a", kv.commitVersionstamp(), 1], 1),
  (kv) => kv.set([kv.commitVersionstamp()], 1),
  (kv) => kv.delete(["a", kv.commitVersionstamp()]),
  (kv) => kv.atomic().sum(["a", kv.commitVersionstamp()], 1n).commit(),
  (kv) => kv.set(["a"], 1, { expireIn: -5 }),
  (kv) => kv.set(["a"], 1, { expireIn: 1.5 }),
  (kv) => kv.atomic().set(["a"], 1, { expireIn: NaN }),
  (kv) => kv.set(["a"], new Uint8Array(65_537)),
  (kv) => kv.set(["a"], "x".repeat(65_536)),
  (kv) => kv.set(["x".repeat(2_047)], 1),
  (kv) => kv.get(["x".repeat(2_047)]),
  (kv) => kv.get(["x".repeat(2_046)]),
  (kv) => kv.get(["a"], { consistency: "none" } as Untyped),
  (kv) => kv.getMany(Array(11).fill(["a"])),
  (kv) => kv.list({ prefix: ["a"] }, { batchSize: 1_001 }).next(),
  (kv) => kv.list({ prefix: ["a"] }, { limit: 1_001, batchSize: null } as Untyped).next(),
  (kv) => kv.list({ prefix: ["a"] }, { limit: 0 }),
  (kv) => kv.list({ prefix: ["a"] }, { limit: 1.5 }),
  (kv) => kv.list({ prefix: ["a"] }, { batchSize: 0 }),
  (kv) => kv.list({ prefix: ["a"], start: ["a", 1], end: ["a", 2] } as Untyped),
  (kv) => kv.list({ start: ["a"] } as Untyped),
  (kv) => kv.list({} as Untyped),
  (kv) => kv.list({ prefix: ["a"], start: ["b"] }).next(),
  (kv) => kv.list({ prefix: ["a"], end: ["a"] }).next(),
  (kv) => kv.list({ start: ["b"], end: ["a"] }).next(),
  (kv) => kv.list({ prefix: ["a"] }, { cursor: "%%" }).next(),
  (kv) => kv.list({ start: ["a", 2], end: ["a", 5] }, { cursor: "AA==" }).next(),
  (kv) => kv.list({ start: ["a", 2], end: ["a", 5] }, { cursor: "_w==", reverse: true }).next(),
  (kv) => kv.list({ prefix: ["a"] }).cursor,
  (kv) => kv.watch(Array(11).fill(["a"])),
  (kv) => kv.watch([["x".repeat(2_100)]]),
  (kv) => kv.atomic().check({ key: ["a"], versionstamp: "xx" }).commit(),
  (kv) => kv.atomic().check({ key: ["absent"], versionstamp: "0".repeat(20) }).commit(),
  async (kv) => {
    // check() must copy the versionstamp when it is called.
    const entry: Untyped = await kv.get(["checked"]);
    const change = kv.atomic().check(entry).set(["checked"], 2);
    entry.versionstamp = (await kv.set(["checked"], 5)).versionstamp;
    return (await change.commit()).ok;
  },
  (kv) => kv.atomic().check({ key: [], versionstamp: null }).commit(),
  (kv) => kv.atomic().check({ key: ["x".repeat(3_000)], versionstamp: null }).commit(),
  (kv) => kv.atomic().mutate({ type: "foo", key: ["a"], value: 5 } as Untyped),
  (kv) => kv.atomic().mutate({ type: "delete", key: ["a"], value: 5 } as Untyped),
  (kv) => kv.atomic().mutate({ type: "set", key: ["a"] } as Untyped),
  (kv) => (kv.atomic() as Untyped).then(),
  (kv) => kv.atomic().sum(["a"], -1n),
  (kv) => kv.atomic().sum(["a"], 2n ** 64n),
  (kv) => kv.atomic().sum(["a"], 5 as Untyped),
  (kv) => kv.atomic().sum(["text"], 5n).commit(),
  (kv) => kv.atomic().sum(["bigint"], 5n).commit(),
  (kv) => kv.atomic().min(["number"], 5n).commit(),
  (kv) => kv.atomic().mutate({ type: "max", key: ["new"], value: 5n } as Untyped).commit(),
  (kv) => kv.atomic().mutate({ type: "sum", key: ["text"], value: 5n } as Untyped).commit(),
  (kv) => kv.atomic().mutate({ type: "sum", key: ["number"], value: 5n } as Untyped).commit(),
  (kv) => kv.atomic().mutate({ type: "sum", key: ["bigint"], value: 5 } as Untyped).commit(),
  (kv) => {
    const atomic = kv.atomic();
    repeat(101, () => atomic.check({ key: ["a"], versionstamp: null }));
    return atomic.commit();
  },
  (kv) => {
    const atomic = kv.atomic();
    repeat(1_001, () => atomic.delete(["a"]));
    return atomic.commit();
  },
  (kv) => {
    const atomic = kv.atomic();
    repeat(14, (i) => atomic.set([i], new Uint8Array(60_000)));
    return atomic.commit();
  },
  (kv) => {
    const atomic = kv.atomic();
    repeat(50, () => atomic.set(["a".repeat(2_000)], 1));
    return atomic.commit();
  },
];
