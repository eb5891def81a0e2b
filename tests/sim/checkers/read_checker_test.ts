import { assertEquals, assertThrows } from "@std/assert";
import { NO_METADATA } from "../../../packraft/mod.ts";
import type { Command } from "../../../src/kv/mod.ts";
import { ReadChecker } from "../../../sim/checkers/read_checker.ts";
import { Violation } from "../../../sim/checkers/violation.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/read_checker.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const KEY = encoder.encode("k");

function write(kind: Command["kind"], value = ""): Command {
  const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
  return { kind, ...session, key: KEY, value: encoder.encode(value) };
}

/** Entry 1 puts "a" (acknowledged at 10 ms), entry 2 puts "b" (20 ms), entry 4 deletes the key (40 ms). */
function createChecker(): ReadChecker {
  const checker = new ReadChecker();
  checker.recordWrite(1, write("put", "a"));
  checker.recordWrite(2, write("put", "b"));
  checker.recordWrite(4, write("delete"));
  for (const [index, atMs] of [[2, 20], [1, 10], [4, 40], [1, 50]] as const) {
    checker.acknowledged.record(index, atMs);
  }
  return checker;
}

/** Whether the checker accepts a read of `value` at 100 ms. */
function isAccepted(value: string | undefined, appliedIndex: number, ageMs?: number): boolean {
  const response = {
    type: "GetResponse",
    ...NO_METADATA,
    found: value !== undefined,
    value: encoder.encode(value ?? ""),
    appliedIndex,
    isAgeKnown: ageMs !== undefined,
    ageMs: ageMs ?? 0,
  } as const;
  try {
    createChecker().check(3, KEY.toHex(), response, 100);
    return true;
  } catch (error) {
    if (error instanceof Violation && error.invariant === "bounded-staleness") return false;
    throw error;
  }
}

Deno.test("ReadChecker requires a read to include every write acknowledged before its reported age", () => {
  const smallestAges = [0, 1, 2, 3, 4].map((appliedIndex) => {
    const value = [undefined, "a", "b", "b", undefined][appliedIndex];
    return Array.from({ length: 101 }, (_, ageMs) => ageMs).find((ageMs) =>
      isAccepted(value, appliedIndex, ageMs)
    );
  });
  assertEquals(smallestAges, [90, 80, 60, 60, 0]);
});

Deno.test("ReadChecker accepts a read of unknown age", () => {
  assertEquals(isAccepted("a", 1), true);
});

Deno.test("ReadChecker requires the value as of the reported applied index", () => {
  assertEquals(
    [isAccepted("a", 2), isAccepted("b", 1), isAccepted(undefined, 3), isAccepted("b", 4)],
    Array(4).fill(false),
  );
});

Deno.test("ReadChecker reports the missed write and its age", () => {
  const response = {
    type: "GetResponse",
    ...NO_METADATA,
    found: true,
    value: encoder.encode("a"),
    appliedIndex: 1,
  } as const;
  golden(
    "understated-age",
    assertThrows(
      () => createChecker().check(3, KEY.toHex(), { ...response, isAgeKnown: true, ageMs: 5 }, 100),
      Violation,
    ).message,
  );
});
