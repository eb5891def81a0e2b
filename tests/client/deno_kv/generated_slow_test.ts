/**
 * Runs generated calls, valid and invalid, against `Deno.openKv(":memory:")` and `openKv`. The generators avoid only the
 * differences listed in docs/guides/deno-kv.md.
 */
import { assert, assertEquals, assertInstanceOf, assertRejects, assertThrows } from "@std/assert";
import { connect, openKv, UnreadableValueError } from "../../../src/client/mod.ts";
import fc from "../../support/fast_check.ts";
import { denoKvTest } from "../../support/formats/deno_kv.ts";
import { StoreCluster } from "../../support/client/store_cluster.ts";
import { normalizeVersions } from "../../support/client/deno_kv_comparison.ts";

// deno-lint-ignore no-explicit-any
type Untyped = any;
type Arbitrary = fc.Arbitrary<unknown>;
type Call = [method: string, ...args: Untyped[]];

const problem = (await Deno.permissions.query({ name: "net" })).state === "granted"
  ? undefined
  : "needs --allow-net";
const secret = await crypto.subtle.generateKey({ name: "HMAC", hash: "SHA-256" }, false, ["sign"]);

const anyOf = (...values: unknown[]) => fc.constantFrom(...values);
const mostly = (arbitrary: Arbitrary, ...unusual: unknown[]) =>
  fc.oneof({ arbitrary, weight: 8 }, { arbitrary: anyOf(...unusual), weight: 1 });
const options = (fields: Record<string, Arbitrary>) =>
  mostly(fc.record(fields, { requiredKeys: [] }), undefined, null);
const call = (method: string, ...args: Arbitrary[]) =>
  fc.tuple(fc.constant(method), ...args) as fc.Arbitrary<Call>;

function generateCalls(): fc.Arbitrary<Call[]> {
  const part = mostly(
    anyOf("a", "b", 1),
    "",
    "\0",
    "\ud800",
    -0,
    NaN,
    -(2n ** 70n),
    true,
    Uint8Array.of(0, 255),
    Uint16Array.of(1),
    new ArrayBuffer(1),
    null,
    undefined,
    {},
    Symbol(),
    "x".repeat(2_046),
    "x".repeat(2_047),
    "x".repeat(2_048),
  );
  const tuple = fc.array(part, { minLength: 1, maxLength: 2 });
  const key = mostly(tuple, [], "a", null, undefined, 1);
  const value = fc.oneof(
    fc.anything({
      maxDepth: 2,
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
      withBoxedValues: true,
    }),
    anyOf(
      new Deno.KvU64(3n),
      [new Deno.KvU64(3n)],
      secret,
      { secret, url: new URL("http://a/") },
      new Headers(),
      new Blob(["a"]),
      new DOMException("a"),
      new RangeError("a"),
      /a/g,
      () => {},
      Symbol(),
      new WeakMap(),
      new SharedArrayBuffer(1),
      new Uint8Array(65_537),
    ),
  );
  const consistency = mostly(anyOf("strong", "eventual"), "none", null, 1);
  const expiry = options({ expireIn: mostly(anyOf(3_600_000), -1, 1.5, NaN, Infinity, "1", null) });
  const count = mostly(anyOf(1, 2, 500), 0, -1, 1.5, 1_001, "1", null, Infinity);
  const bound = mostly(tuple, [], null, undefined);
  const selector = mostly(
    fc.oneof(
      anyOf({ prefix: [] }),
      fc.record({ prefix: bound, start: bound, end: bound }, { requiredKeys: [] }),
    ),
    null,
    "a",
  );
  const amount = mostly(anyOf(1n, 2n ** 64n - 1n), -1n, 2n ** 64n, 1);
  const arithmetic = fc.oneof(...["sum", "min", "max"].map((method) => call(method, key, amount)));
  const delivery = options({
    delay: mostly(anyOf(0, 1_000, 2_592_000_000), 2_592_000_001, -1, 1.5, NaN, null, "1"),
    backoffSchedule: mostly(
      fc.array(mostly(anyOf(0, 3_600_000), 3_600_001, -1, 1.5, NaN, "1", null), { maxLength: 6 }),
      null,
      1,
    ),
    keysIfUndelivered: mostly(anyOf([], [["a"], ["b", 1]]), ["a"], [[null]], null, 1),
  });
  const write = fc.oneof(
    call("set", key, value, expiry),
    call("delete", key),
    call("enqueue", value, delivery),
  );
  const step = fc.oneof(
    write,
    call("checkCurrent", tuple),
    call(
      "check",
      mostly(
        fc.record({
          key,
          versionstamp: mostly(anyOf(null), "f".repeat(20), "F".repeat(20), "x", "", 1, undefined),
        }),
        null,
      ),
    ),
    call(
      "mutate",
      mostly(
        fc.record(
          { type: mostly(anyOf("set", "delete"), "other"), key, value },
          { requiredKeys: ["type", "key"] },
        ),
        null,
      ),
    ),
  );
  const keys = mostly(fc.array(key, { minLength: 1, maxLength: 3 }), Array(11).fill(["a"]), null, "a");
  const operation = fc.oneof(
    call("set", tuple, value),
    write,
    call("get", key, options({ consistency })),
    call("getMany", mostly(keys, []), options({ consistency })),
    call("watch", keys, options({ raw: fc.boolean() })),
    call(
      "list",
      selector,
      options({
        limit: count,
        batchSize: count,
        consistency,
        reverse: mostly(fc.boolean(), null, 1, "a"),
        cursor: mostly(anyOf(undefined, "AmEA"), "", "%", null, 1),
      }),
    ),
    // Arithmetic comes first, because Deno keeps the mutations that precede a failed one.
    call("atomic", fc.array(arithmetic, { maxLength: 1 }), fc.array(step, { maxLength: 3 })),
  );
  return fc.array(mostly(operation, ["list", { prefix: [] }]) as fc.Arbitrary<Call>, { maxLength: 40 });
}

async function execute(kv: Untyped, [method, ...args]: Call): Promise<unknown> {
  if (method === "atomic") {
    const atomic = kv.atomic();
    for (const [name, ...rest] of args.flat()) {
      if (name === "checkCurrent") atomic.check(await kv.get(...rest));
      else atomic[name](...rest);
    }
    return await atomic.commit();
  }
  const result = kv[method](...args);
  if (method === "list") return [await Array.fromAsync(result), result.cursor];
  if (method === "watch") { for await (const entries of result) return entries; }
  return await result;
}

async function collectOutcomes(kv: Deno.Kv, calls: Call[]): Promise<unknown> {
  const outcomes = [];
  const ending: Call[] = [
    ["list", { prefix: [] }],
    ["close"],
    ["close"],
    ["get", ["a"]],
    ["set", ["a"], 1],
    ["list", { prefix: [] }],
    ["watch", [["a"]]],
  ];
  for (const call of [...calls, ...ending]) {
    outcomes.push(await execute(kv, call).catch((error) => `throws ${error.constructor.name}`));
  }
  return normalizeVersions(outcomes);
}

denoKvTest("generated calls have the same results and error classes as in Deno KV", async (openTheirs) => {
  await fc.assert(
    fc.property(generateCalls(), async (calls) => {
      await using cluster = new StoreCluster();
      // On a busy machine, a timeout would look like a difference from Deno.
      using ours = await openKv(cluster.addresses, { timeoutMs: 120_000, attemptTimeoutMs: 120_000 });
      using theirs = await openTheirs(":memory:");
      assertEquals(await collectOutcomes(ours, calls), await collectOutcomes(theirs, calls));
    }),
    { numRuns: 60 },
  );
}, problem);

denoKvTest("handles and errors are instances of Deno's classes, and can be inspected", async () => {
  await using cluster = new StoreCluster();
  using kv = await openKv(cluster.addresses);
  const atomic = kv.atomic();
  const list = kv.list({ prefix: [] });
  Deno.inspect([kv, atomic, list]);
  assertEquals(
    [kv instanceof Deno.Kv, atomic instanceof Deno.AtomicOperation, list instanceof Deno.KvListIterator],
    [true, true, true],
  );
  kv.close();
  assertThrows(() => kv.close(), Deno.errors.BadResource);
}, problem);

denoKvTest("a stored non-extractable CryptoKey still signs", async () => {
  await using cluster = new StoreCluster();
  using kv = await openKv(cluster.addresses);
  await kv.set(["key"], secret);
  const { value } = await kv.get<CryptoKey>(["key"]);
  assert(value?.extractable === false);
  const sign = async (key: CryptoKey) =>
    new Uint8Array(await crypto.subtle.sign("HMAC", key, Uint8Array.of(1)));
  assertEquals(await sign(value), await sign(secret));
}, problem);

denoKvTest("an unreadable value does not end a list, and cannot be written back", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  using kv = await openKv(cluster.addresses);
  await client.database().put(["a"], { value: Uint8Array.of(0xff, 15, 1), encoding: "v8" });
  await kv.set(["b"], 2);
  const [unreadable, ...rest] = await Array.fromAsync(kv.list({ prefix: [] }), ({ value }) => value);
  assertInstanceOf(unreadable, UnreadableValueError);
  assertEquals(rest, [2]);
  await assertRejects(() => kv.get(["a"]), UnreadableValueError);
  await assertRejects(() => kv.set(["a"], unreadable), UnreadableValueError);
}, problem);
