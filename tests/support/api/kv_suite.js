/**
 * Deno KV conformance suite. Prints one JSON line per step; each client must print the same lines against
 * drafty as against Deno's own database.
 *
 * Deno: `kv_suite.js PATH`. Node: `KV_MODULE=file:///… kv_suite.js URL`. Plain JavaScript so that Node can
 * run it.
 */
const isDeno = typeof Deno !== "undefined";
const { openKv, KvU64 } = isDeno ? Deno : await import(process.env.KV_MODULE);
const path = isDeno ? Deno.args[0] : process.argv[2];

/** Normalizes a value for comparison: `KvU64` differs between clients, and versionstamps between runs. */
function normalize(value) {
  if (value instanceof KvU64) return { u64: `${value.value}` };
  if (typeof value === "bigint") return { bigint: `${value}` };
  if (typeof value === "number") return Object.is(value, -0) ? { number: "-0" } : { number: `${value}` };
  if (value instanceof Date) return { date: value.toISOString() };
  if (value instanceof RegExp) return { regExp: `${value}` };
  if (value instanceof Error) return { error: value.message };
  if (ArrayBuffer.isView(value)) return { [value.constructor.name]: [...value].map(String) };
  if (value instanceof ArrayBuffer) return { arrayBuffer: [...new Uint8Array(value)] };
  if (value instanceof Map) {
    return { map: [...value].map(([key, item]) => [normalize(key), normalize(item)]) };
  }
  if (value instanceof Set) return { set: [...value].map(normalize) };
  if (value === undefined) return "undefined";
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map((
      [name, item],
    ) => [name, name === "versionstamp" ? item !== null : normalize(item)]),
  );
}

/** Strips the client-specific wrapping from an error message. */
function formatError(error) {
  return `${error?.message ?? error}`
    .replace(/^KV Connect failed to call '.*?' \(status=\d+ [^)]*\): /s, "")
    .replace(/^Unexpected response status: \d+ /, "")
    .replace(/^Key cannot/, "key cannot")
    // Deno appends the two operand types.
    .replace(/^Cannot sum .*/, "Cannot sum");
}

async function step(name, run) {
  let result;
  try {
    result = normalize(await run());
  } catch (error) {
    result = { throws: formatError(error) };
  }
  console.log(JSON.stringify([name, result]));
}

async function all(iterator) {
  const entries = [];
  for await (const { key, value } of iterator) entries.push([key, value]);
  return entries;
}

const kv = await openKv(path);

// ---------------------------------------------------------------------------------- values and keys

const VALUES = {
  text: "grün 🌿 \0",
  emptyText: "",
  number: 1.5,
  minusZero: -0,
  notANumber: NaN,
  infinity: -Infinity,
  integer: 2 ** 31,
  bigint: -(2n ** 70n),
  yes: true,
  nothing: null,
  notDefined: undefined,
  date: new Date(1e12),
  pattern: /a+b/gi,
  list: [1, "two", [3n], null],
  record: { a: { b: { c: [new Date(0)] } } },
  map: new Map([["a", 1], [2, new Set([3])]]),
  set: new Set(["x", 1n]),
  bytes: new Uint8Array([0, 255, 1]),
  noBytes: new Uint8Array(0),
  words: new Uint16Array([1, 65_535]),
  buffer: new Uint8Array([9, 8]).buffer,
  // The stack is serialized too, so it must be fixed.
  error: Object.assign(new TypeError("as a value"), { stack: "TypeError: as a value" }),
  u64: new KvU64(2n ** 64n - 1n),
  long: "x".repeat(60_000),
};
for (const [name, value] of Object.entries(VALUES)) {
  await step(`value ${name}`, async () => {
    const { ok } = await kv.set(["values", name], value);
    return [ok, await kv.get(["values", name])];
  });
}
await step("unserializable value", () => kv.set(["values", "function"], () => {}));

const KEY_PARTS = [
  new Uint8Array([]),
  new Uint8Array([0]),
  new Uint8Array([0, 255]),
  new Uint8Array([1]),
  "",
  "\0",
  "a",
  "a\0b",
  "ab",
  "é",
  "🌿",
  -(2n ** 64n),
  -256n,
  -255n,
  -1n,
  0n,
  1n,
  255n,
  256n,
  2n ** 64n,
  -Infinity,
  -1.5,
  0,
  1e-300,
  1,
  2,
  1e300,
  Infinity,
  false,
  true,
];
await step("ordering of all key part types", async () => {
  for (const part of KEY_PARTS.toReversed()) await kv.set(["keys", part], 0);
  return (await all(kv.list({ prefix: ["keys"] }))).map(([key]) => key);
});
await step("multi-part key", async () => {
  await kv.set(["deep", "a", 1, true], "there");
  return [await kv.get(["deep", "a", 1, true]), await kv.get(["deep", "a", 1]), await kv.get(["deep", "a"])];
});

// ------------------------------------------------------------------------------------------- lists

for (let i = 0; i < 250; i++) await kv.set(["list", i], i);
const numbers = async (selector, options) =>
  (await all(kv.list(selector, options))).map(([, value]) => value);
const list = { prefix: ["list"] };
await step("list: all", () => numbers(list));
await step("list: a limit", () => numbers(list, { limit: 7 }));
await step("list: in small batches", () => numbers(list, { batchSize: 3, limit: 20 }));
await step("list: in large batches", () => numbers(list, { batchSize: 500 }));
await step("list: reverse", () => numbers(list, { reverse: true, batchSize: 40 }));
await step("list: start and end", () => numbers({ start: ["list", 10], end: ["list", 20] }));
await step("list: start and end, reverse", () => {
  return numbers({ start: ["list", 10], end: ["list", 20] }, { reverse: true, limit: 3 });
});
await step("list: prefix and start", () => numbers({ prefix: ["list"], start: ["list", 245] }));
await step("list: prefix and end", () => numbers({ prefix: ["list"], end: ["list", 5] }));
await step("list: no matches", () => numbers({ prefix: ["lis"] }));
await step("list: eventual", () => numbers(list, { consistency: "eventual", limit: 2 }));
await step("list: resume from a cursor", async () => {
  const first = kv.list(list, { limit: 4 });
  const values = [];
  for await (const { value } of first) values.push(value);
  return [values, await numbers(list, { cursor: first.cursor, limit: 4 })];
});
await step("list: resume from a cursor, reverse", async () => {
  const first = kv.list(list, { limit: 4, reverse: true });
  const values = [];
  for await (const { value } of first) values.push(value);
  return [values, await numbers(list, { cursor: first.cursor, limit: 4, reverse: true })];
});

// ----------------------------------------------------------------------------------- single changes

await step("get: missing key", () => kv.get(["nothing"]));
await step("get: eventual", () => kv.get(["list", 1], { consistency: "eventual" }));
await step("getMany", () => kv.getMany([["list", 3], ["nothing"], ["list", 1], ["list", 3]]));
await step("getMany: none", () => kv.getMany([]));
await step("set: overwrite", async () => {
  const first = await kv.set(["over"], 1);
  const second = await kv.set(["over"], 2);
  return [await kv.get(["over"]), second.versionstamp > first.versionstamp];
});
await step("delete", async () => {
  await kv.set(["gone"], 1);
  return [await kv.delete(["gone"]), await kv.get(["gone"]), await kv.delete(["gone"])];
});
await step("expireIn: later", async () => {
  await kv.set(["later"], 1, { expireIn: 3_600_000 });
  return await kv.get(["later"]);
});

// ------------------------------------------------------------------------------------------ atomics

await step("atomic: empty", async () => {
  const first = await kv.atomic().commit();
  const second = await kv.atomic().commit();
  return [first, second.versionstamp > first.versionstamp];
});
await step("atomic: insert if absent", async () => {
  const insert = () => kv.atomic().check({ key: ["new"], versionstamp: null }).set(["new"], 1).commit();
  return [await insert(), await insert()];
});
await step("atomic: compare-and-swap", async () => {
  const entry = await kv.get(["new"]);
  const change = () => kv.atomic().check(entry).set(["new"], 2).commit();
  return [await change(), await change(), await kv.get(["new"])];
});
await step("atomic: unknown versionstamp", () => {
  return kv.atomic().check({ key: ["new"], versionstamp: "00000000000000000000" }).set(["new"], 3).commit();
});
await step("atomic: one check of several fails", async () => {
  const { ok } = await kv.atomic().check(await kv.get(["new"])).check({ key: ["new"], versionstamp: null })
    .delete(["new"]).commit();
  return [ok, (await kv.get(["new"])).value];
});
await step("atomic: mutations share a versionstamp", async () => {
  const { versionstamp } = await kv.atomic().set(["one", 1], 1).set(["one", 2], 2).commit();
  const entries = await kv.getMany([["one", 1], ["one", 2]]);
  return entries.map((entry) => entry.versionstamp === versionstamp);
});
await step("atomic: in order", async () => {
  await kv.atomic().set(["order"], 1).delete(["order"]).sum(["order"], 5n).sum(["order"], 6n).commit();
  return await kv.get(["order"]);
});
await step("sum, min, max", async () => {
  await kv.atomic().sum(["n"], 10n).commit();
  await kv.atomic().max(["n"], 7n).min(["m"], 7n).commit();
  await kv.atomic().max(["n"], 12n).min(["m"], 3n).min(["m"], 9n).commit();
  return await kv.getMany([["n"], ["m"]]);
});
await step("sum: wraps around", async () => {
  await kv.atomic().set(["n"], new KvU64(2n ** 64n - 1n)).sum(["n"], 3n).commit();
  return await kv.get(["n"]);
});
await step("sum: on a string", async () => {
  await kv.set(["t"], "text");
  return await kv.atomic().sum(["t"], 1n).commit();
});
await step("max: on a string", () => kv.atomic().max(["t"], 1n).commit());
await step("min: on a string", () => kv.atomic().min(["t"], 1n).commit());
await step("mutate", async () => {
  await kv.atomic().mutate(
    { type: "set", key: ["mutated", 1], value: "a" },
    { type: "sum", key: ["mutated", 2], value: new KvU64(4n) },
    { type: "delete", key: ["mutated", 3] },
  ).commit();
  return await all(kv.list({ prefix: ["mutated"] }));
});
if (isDeno) {
  const add = (key, value) => kv.atomic().mutate({ type: "sum", key, value }).commit();
  await step("sum: a BigInt", async () => {
    await add(["big"], 2n ** 70n);
    await add(["big"], -3n);
    return await kv.get(["big"]);
  });
  await step("sum: a Number", async () => {
    await add(["float"], 1);
    await add(["float"], 0.5);
    return await kv.get(["float"]);
  });
  await step("sum: a BigInt on a Number", () => add(["float"], 1n));
  await step("sum: a Number on a BigInt", () => add(["big"], 1));
  await step("sum: a Number on a U64", () => add(["n"], 1));
  await step("sum: a BigInt on a U64", async () => {
    await add(["n"], 1n);
    return await kv.get(["n"]);
  });
  await step("sum: a BigInt on a string", () => add(["t"], 1n));
  await step("min: a BigInt", () => kv.atomic().mutate({ type: "min", key: ["big"], value: 1n }).commit());
  await step("a versionstamp in the key", async () => {
    const { versionstamp } = await kv.set(["log", kv.commitVersionstamp()], "line");
    const [[key, value]] = await all(kv.list({ prefix: ["log"] }));
    return [key.length, key[1] === versionstamp, value];
  });
}

// ------------------------------------------------------------------------------------------- limits

const many = (count, add) => {
  let atomic = kv.atomic();
  for (let i = 0; i < count; i++) atomic = add(atomic, i);
  return atomic;
};
await step("the longest key", async () => {
  const key = ["x".repeat(2_046)];
  await kv.set(key, 1);
  return [(await kv.get(key)).value, await kv.delete(key)];
});
await step("a key too long", () => kv.set(["x".repeat(2_047)], 1));
await step("a key too long in a check", () => {
  return kv.atomic().check({ key: ["x".repeat(2_047)], versionstamp: null }).commit();
});
await step("a key too long to read", () => kv.get(["x".repeat(2_100)]));
await step("empty key", () => kv.set([], 1));
await step("the longest value", async () => {
  await kv.set(["value"], new Uint8Array(65_536));
  return (await kv.get(["value"])).value.length;
});
await step("a value too long", () => kv.set(["value"], new Uint8Array(65_537)));
await step("getMany: 10 keys", async () => (await kv.getMany(Array(10).fill(["a"]))).length);
await step("getMany: 11 keys", () => kv.getMany(Array(11).fill(["a"])));
await step("checks: 100", () => many(100, (a, i) => a.check({ key: ["c", i], versionstamp: null })).commit());
await step("checks: 101", () => many(101, (a, i) => a.check({ key: ["c", i], versionstamp: null })).commit());
await step("mutations: 1,000", () => many(1_000, (a, i) => a.set(["m", i], i)).commit());
await step("deletes of long keys", () => many(1_000, (a, i) => a.delete(["x".repeat(100), i])).commit());
await step("mutations: 1,001", () => many(1_001, (a, i) => a.set(["m", i], i)).commit());
await step(
  "total mutation size too large",
  () => many(20, (a, i) => a.set(["long", i], new Uint8Array(60_000))).commit(),
);
await step("total key size too large", () => many(50, (a, i) => a.set([i, "x".repeat(2_000)], 1)).commit());
await step("rejected writes have no effect", () => all(kv.list({ prefix: ["long"] })));

// ------------------------------------------------------------------------------------------ watches

await step("watch", async () => {
  await kv.atomic().set(["w", 1], 0).delete(["w", 2]).commit();
  const reader = kv.watch([["w", 1], ["w", 2]]).getReader();
  const seen = [(await reader.read()).value];
  await kv.set(["w", 2], "new");
  seen.push((await reader.read()).value);
  await kv.delete(["w", 1]);
  seen.push((await reader.read()).value);
  await reader.cancel();
  return seen;
});
// The npm client never surfaces a rejected watch.
if (isDeno) {
  await step(
    "watch: 11 keys",
    () => kv.watch(Array.from({ length: 11 }, (_, i) => ["w", i])).getReader().read(),
  );
}

await step("close", () => kv.close());
// A rejected watch is retried forever and would keep the process alive.
(isDeno ? Deno : process).exit(0);
