/** No answer and no piece of news is longer than the wire allows, whatever comes before the longest value. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { ByteReader, MAX_ANSWER_BYTES, MAX_VALUE_BYTES, NEWS } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { answersIn, atomic, mutation, questionOf, range } from "./store_commands.ts";

const WRITE = atomic([
  mutation("set", "a", new Uint8Array(10_000)),
  mutation("set", "b", new Uint8Array(MAX_VALUE_BYTES)),
]);
const PLACE = { index: 1, digest: 1, timeMs: 0, elapsedMs: 0 };

Deno.test("a watch tells of the longest value, also behind another change of the same atomic", () => {
  const machine = new KeyValueMachine();
  const watch = questionOf("watch", { space: "", keys: [], ranges: [], afterVersion: 0 });
  const subscription = machine.subscribe(watch, () => {});
  machine.apply(WRITE, PLACE);
  const lengths: number[] = [];
  for (let piece = subscription.next(); piece !== undefined; piece = subscription.next()) {
    assertLessOrEqual(piece.length, MAX_ANSWER_BYTES);
    lengths.push(...NEWS.read(new ByteReader(piece)).changes.map(({ value }) => value.length));
  }
  assertEquals(lengths, [10_000, MAX_VALUE_BYTES]);
});

Deno.test("a read gives the longest value, also behind another pair", () => {
  const machine = new KeyValueMachine();
  machine.apply(WRITE, PLACE);
  const answers = [...machine.query(questionOf("read", { space: "", ranges: [range()] }))];
  for (const { length } of answers) assertLessOrEqual(length, MAX_ANSWER_BYTES);
  const pairs = answersIn(answers).flatMap(({ pairs }) => pairs);
  assertEquals(pairs.map(({ value }) => value.length), [10_000, MAX_VALUE_BYTES]);
});
