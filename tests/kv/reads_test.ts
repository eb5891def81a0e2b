/** When the store reads: short answers at once, long ones only when they are taken, so that none waits in memory. */
import { assertEquals } from "@std/assert";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { digestOf } from "../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";
import { answersIn, atomic, mutation, questionOf, range } from "./store_commands.ts";

const ONE_KEY = range({ from: bytes("a"), before: bytes("a\0") });

for (
  const [what, ranges, valueBytes, isAtOnce] of [
    ["one short value", [ONE_KEY], 100, true],
    ["a short list", [range()], 100, true],
    ["one long value", [ONE_KEY], 5_000, false],
    ["one value ten times", Array(10).fill(ONE_KEY), 1_000, false],
    ["a long list", [range()], 3_000, false],
    ["a very long list", [range()], 100_000, false],
  ] as const
) {
  Deno.test(`${what} is read ${isAtOnce ? "at once" : "when its answer is taken"}`, () => {
    const machine = new KeyValueMachine();
    const setBoth = (index: number) => {
      const command = atomic(["a", "b"].map((key) => mutation("set", key, new Uint8Array(valueBytes))));
      machine.apply(command, { index, timeMs: 0, elapsedMs: 0, digest: digestOf(command) });
    };
    setBoth(1);
    const answers = machine.query(questionOf("read", { space: "", ranges }));
    setBoth(2);
    const versions = answersIn(answers).flatMap(({ pairs }) => pairs.map(({ version }) => version));
    const count = ranges[0] === ONE_KEY ? ranges.length : 2;
    assertEquals(versions, Array(count).fill(isAtOnce ? 1 : 2));
  });
}
