import { assertEquals, assertRejects } from "@std/assert";
import { stepsOf } from "../../../src/cli/formats/atomic_text.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import { runWith } from "../capture.ts";

const NO_OPTIONS = { flags: new Set<string>(), values: new Map<string, string>() };
const VERSION = "00000000000000070000";

const TEXT = `
# Sell one chair.
check stock ${VERSION}
check orders/7 absent
set stock 41
  set orders/7 "one chair" --ttl 60s
delete cart
delete --prefix drafts/
sum sold 1
`;
const JSON_TEXT = `{
  "checks": [{"key": "stock", "version": "${VERSION}"}, {"key": "orders/7", "version": null}],
  "writes": [{"set": "stock", "value": "41"}, {"set": "orders/7", "value": "one chair", "ttl_ms": 60000},
    {"delete": "cart"}, {"delete_prefix": "drafts/"}, {"sum": "sold", "u64": "1"}]
}`;

Deno.test("an atomic operation is the same in lines and in JSON", async () => {
  const steps = await stepsOf(TEXT, NO_OPTIONS);
  assertEquals(steps.map(({ kind }) => kind), [
    "check",
    "check",
    "set",
    "set",
    "delete",
    "deletePrefix",
    "sum",
  ]);
  assertEquals(await stepsOf(JSON_TEXT, NO_OPTIONS), steps);
});

Deno.test("a key may live for days", async () => {
  const [step] = await stepsOf("set session ada --ttl 30d", NO_OPTIONS);
  assertEquals(step?.kind === "set" && step.lifetime, { ttlMs: 30 * 86_400_000 });
});

Deno.test("a line that is not understood is refused with its number and what is", async () => {
  const refusals: [text: string, hint: string][] = [
    ["set a 1\nswap a b", 'line 2: "swap a b" is not understood; give check K VERSION'],
    ["set a", "line 1"],
    ["set a 1 --prefix b", "line 1"],
    ["set a 1 --ttl soon", "line 1: --ttl soon is not a time to live; give 1ms to 3650d"],
    ["delete a --ttl 5s", "line 1"],
    ["check a 7", "line 1: check a 7 is no version"],
    ["sum a -1", "line 1: -1 is no number of 64 bits"],
    ['set "a', "line 1: a quote is not closed"],
    ['{"writes":[{"put":"a"}]}', "write 1 says nothing to do"],
    ['{"checks":[{"key":"a"}]}', "check 1 has no version"],
    ['{"write":[]}', 'give {"checks":[...],"writes":[...]}'],
  ];
  for (const [text, hint] of refusals) await assertRejects(() => stepsOf(text, NO_OPTIONS), UsageError, hint);
});

Deno.test("JSON that would do something else than it says is refused", async () => {
  const inShop = { ...NO_OPTIONS, values: new Map([["db", "shop"]]) };
  const refusals: [text: string, hint: string, given?: typeof NO_OPTIONS][] = [
    ['{"writes":[{"db":"shop","delete_prefix":[]}]}', "write 1 has db; name the database with --db"],
    ['{"checks":[{"db":"shop","key":["a"],"version":null}]}', "check 1 has db"],
    ['{"writes":[{"set":"a","value":"1","ttl":5}]}', "write 1 has ttl, which does not go with set"],
    ['{"writes":[{"set":"a","value":"1","delete":"b"}]}', "write 1 has delete"],
    ['{"writes":[{"delete":"a","version":null}]}', "write 1 has version"],
    ['{"writes":[{"sum":"a","u64":"1","ttl_ms":5}]}', "write 1 has ttl_ms"],
    ['{"writes":[{"delete_prefix":"a"}]}', 'write 1: "a" is no tuple, and database shop', inShop],
    ['{"writes":[{"sum":"a","u64":9007199254740993}]}', "write 1: u64 may have been rounded"],
    ['{"writes":[{"set":"a","u64":9007199254740993}]}', "write 1: u64 may have been rounded"],
    ['{"writes":[null]}', "write 1 is null; give an object"],
    ['{"checks":[null]}', "check 1 is null; give an object"],
  ];
  for (const [text, hint, given = NO_OPTIONS] of refusals) {
    await assertRejects(() => stepsOf(text, given), UsageError, hint);
  }
  assertEquals(
    await stepsOf('{"writes":[{"sum":["a"],"u64":7}]}', inShop),
    await stepsOf('sum ["a"] 7', inShop),
  );
});

Deno.test("a text that is too long is refused, and not done up to where it was cut", async () => {
  const text = new TextEncoder().encode(`set a 1\n#${"x".repeat(8 * 2 ** 20)}\ncheck a absent\n`);
  const input = (_path: string, upToBytes: number) => text.subarray(0, upToBytes);
  const { exitCode, err } = await runWith({ input }, "client", "atomic", "--server", "127.0.0.1:1");
  assertEquals([exitCode, err], [
    2,
    "drafty: the input has more than 8388608 B; give several operations, or use import\n",
  ]);
});
