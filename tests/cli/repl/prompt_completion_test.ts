import { assertEquals } from "@std/assert";
import { completeLine, type CompletionSource } from "../../../src/cli/repl/prompt_completion.ts";

const encoder = new TextEncoder();
const KEYS = ["colour", "comet", "it", "my key", "my kite", "x\ny", "é"];

/** A fake cluster of nodes 1, 2 and 12 that records fetched keys in `sent`. */
function createSource(sent: string[] = [], keys = KEYS): CompletionSource {
  return {
    members: () => Promise.resolve([{ id: 1 }, { id: 2 }, { id: 12 }]),
    client: {
      list({ prefix } = {}, { limit, keysOnly } = {}) {
        const found = keys.filter((key) => key.startsWith(`${prefix}`)).slice(0, limit);
        sent.push(...found.map((key) => keysOnly ? key : `${key} and its value`));
        return {
          toArray: () => Promise.resolve(found.map((key) => ({ key: encoder.encode(key) }))),
        } as never;
      },
    },
  };
}

const COMPLETIONS: readonly (readonly [typed: string, replaced: string, choices: string[]])[] = [
  ["pu", "pu", ["put", "putrnd"]],
  ["mem", "mem", ["member "]],
  ["member r", "r", ["remove "]],
  ["member remove 1", "1", ["1", "12"]],
  ["2 stat", "stat", ["status "]],
  ["help member tra", "tra", ["transfer "]],
  ["get co", "co", ["colour", "comet"]],
  ["GET col", "col", ["colour "]],
  ["2 get col", "col", ["colour "]],
  ["get --stale com", "com", ["comet "]],
  ["get --timeout 2s com", "com", ["comet "]],
  ["put k com", "com", []],
  ["put com", "com", ["comet "]],
  ["get my", "my", ['"my key"', '"my kite"']],
  ['get "my ki', '"my ki', ['"my kite" ']],
  ["get 'my ki", "'my ki", ["'my kite' "]],
  ["get x", "x", []],
  ["get --ra", "--ra", ["--raw "]],
  ["put --ra", "--ra", []],
  ["transfer ", "", ["1", "2", "12"]],
  ["ping 1", "1", ["1", "12"]],
  ["status --node 2", "2", ["2 "]],
  ["get k --out f", "f", []],
  ["ls com", "com", ["comet "]],
  ["bogus ", "", []],
];

for (const [typed, replaced, choices] of COMPLETIONS) {
  Deno.test(`Tab after "${typed}" offers ${choices.join(", ") || "nothing"}`, async () => {
    assertEquals(await completeLine(typed, createSource()), { choices, replaced });
  });
}

Deno.test("completion reads only the keys that it offers", async () => {
  const sent: string[] = [];
  await completeLine("get co", createSource(sent));
  assertEquals(sent, ["colour", "comet"]);
  await completeLine("get d", createSource(sent));
  assertEquals(sent.slice(2), []);
});

Deno.test("a truncated candidate list does not extend the common prefix", async () => {
  const keys = [..."123456789"].flatMap((digit) =>
    Array.from({ length: 120 }, (_, at) => `key${digit}${at}`)
  );
  const { choices } = await completeLine("get k", createSource([], keys));
  assertEquals([choices.length, choices[0], choices.at(-1)], [101, "key10", "k…"]);
});
