import { assertEquals } from "@std/assert";
import { completionOf, type Known } from "../../../src/cli/repl/prompt_completion.ts";

const encoder = new TextEncoder();
const KEYS = ["colour", "comet", "it", "my key", "my kite", "x\ny", "é"];

/** A cluster of nodes 1, 2 and 12 with these keys, one on each page; `sent` is told which have been asked for. */
function known(sent: string[] = [], keys = KEYS): Known {
  return {
    members: () => Promise.resolve([{ id: 1 }, { id: 2 }, { id: 12 }]),
    client: {
      async *stream() {
        for (const key of keys) {
          sent.push(key);
          yield await Promise.resolve({
            pairs: [{ key: encoder.encode(key), value: new Uint8Array() }],
          } as never);
        }
      },
    },
  };
}

/** What is typed, what is replaced of it, and by what. */
const COMPLETIONS: readonly (readonly [typed: string, replaced: string, choices: string[]])[] = [
  ["pu", "pu", ["put", "putrnd"]],
  ["mem", "mem", ["member "]],
  ["member r", "r", ["remove "]],
  ["member remove 1", "1", ["1", "12"]],
  ["2 stat", "stat", ["status "]],
  ["help leader tra", "tra", ["transfer "]],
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
  ["data ", "", []],
  ["bogus ", "", []],
];

for (const [typed, replaced, choices] of COMPLETIONS) {
  Deno.test(`Tab after "${typed}" offers ${choices.join(", ") || "nothing"}`, async () => {
    assertEquals(await completionOf(typed, known()), { choices, replaced });
  });
}

Deno.test("keys that come after those that fit are not waited for", async () => {
  const sent: string[] = [];
  await completionOf("get co", known(sent));
  assertEquals(sent, ["colour", "comet", "it"]);
  await completionOf("get d", known(sent));
  assertEquals(sent.slice(3), ["colour", "comet", "it"]);
});

Deno.test("where more keys begin so than are shown, nothing is completed that not all of them have", async () => {
  const keys = [..."123456789"].flatMap((digit) =>
    Array.from({ length: 120 }, (_, at) => `key${digit}${at}`)
  );
  const { choices } = await completionOf("get k", known([], keys));
  assertEquals([choices.length, choices[0], choices.at(-1)], [101, "key10", "k…"]);
});
