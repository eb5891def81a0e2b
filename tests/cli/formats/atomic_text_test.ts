import { assertEquals, assertRejects } from "@std/assert";
import { parseTransaction } from "../../../src/cli/formats/atomic_text.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import { runWith } from "../../support/cli/capture.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/atomic_text.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NO_OPTIONS = {};
const VERSION = "00000000000000070000";

const TEXT = `
# Sell one chair.
check stock ${VERSION}
check orders/7 absent
set stock 41
  set orders/7 "one chair" --ttl 60s
delete cart
delete --prefix drafts/
sum sold 1 --min -5 --max 9
`;
const JSON_TEXT = `{
  "checks": [{"key": "stock", "version": "${VERSION}"}, {"key": "orders/7", "version": null}],
  "writes": [{"set": "stock", "value": "41"}, {"set": "orders/7", "value": "one chair", "ttl_ms": 60000},
    {"delete": "cart"}, {"delete_prefix": "drafts/"}, {"sum": "sold", "u64": "1", "min": -5, "max": "9"}]
}`;

async function assertInvalid(text: string, options = NO_OPTIONS): Promise<void> {
  const { message } = await assertRejects(() => parseTransaction(text, options), UsageError);
  golden(text.replaceAll("\n", "; "), message);
}

Deno.test("the line and JSON syntaxes parse to the same atomic operation", async () => {
  const transaction = await parseTransaction(TEXT, NO_OPTIONS);
  assertEquals(transaction.steps.map(({ kind }) => kind), [
    "check",
    "check",
    "set",
    "set",
    "delete",
    "deletePrefix",
    "sum",
  ]);
  assertEquals(await parseTransaction(JSON_TEXT, NO_OPTIONS), transaction);
});

Deno.test("a fence names a lock of the transaction's database, and is never ignored", async () => {
  const fence = { lock: "a", fencing_token: "00000000000000070000" };
  const text = JSON.stringify({ fence, writes: [{ delete: ["k"] }] });
  assertEquals((await parseTransaction(text, NO_OPTIONS)).fences, [
    { database: "default", name: Uint8Array.fromHex("026100"), fencingToken: 7 },
  ]);
  for (const invalid of [null, { lock: "a" }, { ...fence, fencing_token: "" }, { ...fence, ttl: 1 }]) {
    await assertInvalid(JSON.stringify({ fence: invalid }));
  }
  await assertInvalid(JSON.stringify({ checks: [{ key: "k", version: null, fence }] }));
});

Deno.test("--ttl accepts days", async () => {
  const { steps: [step] } = await parseTransaction("set session ada --ttl 30d", NO_OPTIONS);
  assertEquals(step?.kind === "set" && step.expiry, { ttlMs: 30 * 86_400_000 });
});

Deno.test("an invalid line is rejected with its line number and the expected syntax", async () => {
  const inputs = [
    "set a 1\nswap a b",
    "set a",
    "set a 1 --prefix b",
    "set a 1 --ttl soon",
    "delete a --ttl 5s",
    "check a 7",
    "min a -1",
    "min a 1 --max 2",
    "sum a 1 --min none",
    'set "a',
    '{"writes":[{"put":"a"}]}',
    '{"checks":[{"key":"a"}]}',
    '{"write":[]}',
  ];
  for (const text of inputs) await assertInvalid(text);
});

Deno.test("JSON with ignored, conflicting or imprecise fields is rejected", async () => {
  const inShop = { db: "shop" };
  const inputs = [
    '{"writes":[{"db":"shop","delete_prefix":[]}]}',
    '{"checks":[{"db":"shop","key":["a"],"version":null}]}',
    '{"writes":[{"set":"a","value":"1","ttl":5}]}',
    '{"writes":[{"set":"a","value":"1","delete":"b"}]}',
    '{"writes":[{"delete":"a","version":null}]}',
    '{"writes":[{"sum":"a","u64":"1","ttl_ms":5}]}',
    '{"writes":[{"sum":"a","u64":9007199254740993}]}',
    '{"writes":[{"sum":"a","u64":1,"max":9007199254740993}]}',
    '{"writes":[{"min":"a","u64":1,"max":2}]}',
    '{"writes":[{"set":"a","u64":9007199254740993}]}',
    '{"writes":[null]}',
    '{"checks":[null]}',
  ];
  for (const text of inputs) await assertInvalid(text);
  await assertInvalid('{"writes":[{"delete_prefix":""}]}', inShop);
  await assertInvalid("delete --prefix []");
  assertEquals(
    await parseTransaction('{"writes":[{"delete_all":true},{"delete":"a/b"}]}', inShop),
    await parseTransaction(`delete --all\ndelete ["a","b"]`, inShop),
  );
  assertEquals(
    await parseTransaction('{"writes":[{"sum":["a"],"u64":7}]}', inShop),
    await parseTransaction('sum ["a"] 7', inShop),
  );
});

Deno.test("oversized input is rejected rather than truncated and executed", async () => {
  const text = new TextEncoder().encode(`set a 1\n#${"x".repeat(8 * 2 ** 20)}\ncheck a absent\n`);
  const input = (_path: string, upToBytes: number) => text.subarray(0, upToBytes);
  const { exitCode, err } = await runWith({ input }, "client", "atomic", "--server", "127.0.0.1:1");
  assertEquals(exitCode, 2);
  golden("input-too-large", err);
});
