import { assertEquals, assertThrows } from "@std/assert";
import type { Command } from "../../../src/kv/mod.ts";
import { ReadJudge } from "../../../src/sim/checkers/read_checker.ts";
import { Violation } from "../../../src/sim/checkers/violation.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/read_checker.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const KEY = encoder.encode("k");

function write(kind: Command["kind"], value = ""): Command {
  const session = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
  return { kind, ...session, key: KEY, value: encoder.encode(value) };
}

/** Entry 1 puts "a", answered at 10 ms; entry 2 puts "b", at 20; entry 4 removes the key, at 40. */
function judge(): ReadJudge {
  const judge = new ReadJudge();
  judge.noteWrite(1, write("put", "a"));
  judge.noteWrite(2, write("put", "b"));
  judge.noteWrite(4, write("delete"));
  for (const [index, atMs] of [[2, 20], [1, 10], [4, 40], [1, 50]] as const) judge.answered.note(index, atMs);
  return judge;
}

/** Whether the judge believes a node that read `value` at 100 ms. */
function isTrue(value: string | undefined, appliedIndex: number, ageMs?: number): boolean {
  const answer = {
    type: "GetResponse",
    found: value !== undefined,
    value: encoder.encode(value ?? ""),
    appliedIndex,
    isAgeKnown: ageMs !== undefined,
    ageMs: ageMs ?? 0,
  } as const;
  try {
    judge().judge(3, KEY.toHex(), answer, 100);
    return true;
  } catch (error) {
    if (error instanceof Violation && error.invariant === "reads-say-how-old") return false;
    throw error;
  }
}

Deno.test("ReadJudge wants each write in an answer that was answered before the age of it", () => {
  const smallestAges = [0, 1, 2, 3, 4].map((appliedIndex) => {
    const value = [undefined, "a", "b", "b", undefined][appliedIndex];
    return Array.from({ length: 101 }, (_, ageMs) => ageMs).find((ageMs) =>
      isTrue(value, appliedIndex, ageMs)
    );
  });
  assertEquals(smallestAges, [90, 80, 60, 60, 0]);
});

Deno.test("ReadJudge believes a node that does not know how old its state is", () => {
  assertEquals(isTrue("a", 1), true);
});

Deno.test("ReadJudge wants the value that was there after the entry that is named", () => {
  assertEquals([isTrue("a", 2), isTrue("b", 1), isTrue(undefined, 3), isTrue("b", 4)], Array(4).fill(false));
});

Deno.test("ReadJudge says what is missing, and for how long", () => {
  const answer = { type: "GetResponse", found: true, value: encoder.encode("a"), appliedIndex: 1 } as const;
  golden(
    "understated-age",
    assertThrows(
      () => judge().judge(3, KEY.toHex(), { ...answer, isAgeKnown: true, ageMs: 5 }, 100),
      Violation,
    ).message,
  );
});
