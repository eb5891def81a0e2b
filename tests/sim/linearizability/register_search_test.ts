import { assert, assertEquals, assertLess, assertThrows } from "@std/assert";
import fc from "../../support/fast_check.ts";
import type { Operation } from "../../../sim/linearizability/history.ts";
import { checkLinearizability } from "../../../sim/linearizability/linearizability.ts";
import { searchOrder } from "../../../sim/linearizability/register_search.ts";
import {
  del,
  generateHistory,
  get,
  isLinearizableByBruteForce,
  isValidOrder,
  put,
} from "../history_fixture.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/register_search.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ENOUGH_STEPS = 100_000;

/** Arbitrary intervals, including ties. Few values and timestamps make most histories borderline. */
const arbitraryHistory: fc.Arbitrary<Operation[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("put", "put", "get", "get", "delete"),
    value: fc.constantFrom("a", "b", "c"),
    isPresent: fc.boolean(),
    invokedAt: fc.integer({ min: 1, max: 12 }),
    length: fc.option(fc.integer({ min: 0, max: 7 }), { nil: undefined, freq: 4 }),
  }),
  { minLength: 1, maxLength: 6 },
).map((calls) =>
  calls.map(({ kind, value, isPresent, invokedAt, length }) => {
    const returnedAt = length === undefined ? undefined : invokedAt + length;
    if (kind === "put") return put(value, invokedAt, returnedAt);
    if (kind === "get") return get(isPresent ? value : undefined, invokedAt, returnedAt);
    return del(length === undefined ? undefined : isPresent, invokedAt, returnedAt);
  })
);

Deno.test("searchOrder() agrees with brute force on arbitrary intervals and results", async () => {
  const outcomes = { linearizable: 0, violation: 0, undecided: 0 };
  await fc.assert(
    fc.property(arbitraryHistory, (history) => {
      const result = searchOrder(history, ENOUGH_STEPS);
      outcomes[result.outcome]++;
      assertEquals(result.outcome, isLinearizableByBruteForce(history) ? "linearizable" : "violation");
      if (result.outcome !== "linearizable") return;
      assert(isValidOrder(result.order));
      assertEquals(new Set(result.order).size, result.order.length);
      assert(history.every((one) => one.returnedAt === undefined || result.order.includes(one)));
    }),
    { numRuns: 4_000 },
  );
  assert(outcomes.linearizable > 400 && outcomes.violation > 400, JSON.stringify(outcomes));
});

Deno.test("searchOrder() agrees with brute force when one result of a valid history is changed", async () => {
  const outcomes = { linearizable: 0, violation: 0, undecided: 0 };
  const changes = fc.record({
    seed: fc.nat(),
    clients: fc.integer({ min: 2, max: 5 }),
    unknown: fc.constantFrom(0, 0.3, 0.6),
    values: fc.constantFrom(2, 100),
    victim: fc.nat(),
    output: fc.option(fc.nat({ max: 5 }), { nil: undefined }),
  });
  await fc.assert(
    fc.property(changes, ({ seed, clients, unknown, values, victim, output }) => {
      const history = generateHistory(seed, { operations: 6, clients, keys: 1, unknown, values });
      const responses = history.filter(({ kind, returnedAt }) => kind !== "put" && returnedAt !== undefined);
      const changed = responses[victim % responses.length];
      const falsified = history.map((operation) =>
        operation === changed ? withWrongOutput(operation, output) : operation
      );
      const { outcome } = searchOrder(falsified, ENOUGH_STEPS);
      outcomes[outcome]++;
      assertEquals(outcome, isLinearizableByBruteForce(falsified) ? "linearizable" : "violation");
    }),
    { numRuns: 4_000 },
  );
  assert(outcomes.linearizable > 400 && outcomes.violation > 400, JSON.stringify(outcomes));
});

function withWrongOutput(operation: Operation, output: number | undefined): Operation {
  if (operation.kind === "get") {
    return { ...operation, output: output === undefined ? undefined : `v${output}` };
  }
  return operation.kind === "delete" ? { ...operation, output: !operation.output } : operation;
}

Deno.test("checkLinearizability() accepts interleaved histories of correct registers", () => {
  for (let seed = 1; seed <= 300; seed++) {
    const values = seed % 3 === 0 ? { values: 3 } : {};
    const shape = { clients: 1 + seed % 8, keys: 1 + seed % 3, unknown: (seed % 5) / 10, ...values };
    const history = generateHistory(seed, { operations: 150, ...shape });
    assertEquals(checkLinearizability(history).outcome, "linearizable", `seed ${seed}`);
  }
});

Deno.test("checkLinearizability() finds the one read of an overwritten value in a long history", () => {
  for (let seed = 1; seed <= 100; seed++) {
    const history = generateHistory(seed, { operations: 300, clients: 5, keys: 1, unknown: 0.2 });
    const falsifications = history.flatMap((operation) => {
      if (operation.kind !== "get" || operation.returnedAt === undefined) return [];
      const output = overwrittenBefore(history, operation.invokedAt);
      return output === undefined ? [] : [{ ...operation, output }];
    });
    const falsification = falsifications[seed % falsifications.length];
    assert(falsification !== undefined);
    const verdict = checkLinearizability(
      history.map((operation) => operation.id === falsification.id ? falsification : operation),
    );
    assert(verdict.outcome === "violation", `seed ${seed}`);
    // Values are unique, so the falsified read is the first inconsistent response.
    assertEquals(verdict.unexplained, [falsification], `seed ${seed}`);
    assert(isValidOrder(verdict.explained), `seed ${seed}`);
  }
});

/** Finds a value certainly overwritten by `event`: a strictly later put had returned by then. */
function overwrittenBefore(history: readonly Operation[], event: number): string | undefined {
  const puts = history.filter(({ kind, returnedAt }) => kind === "put" && (returnedAt ?? Infinity) < event);
  const latestCall = Math.max(...puts.map(({ invokedAt }) => invokedAt));
  const gone = puts.find(({ returnedAt }) => (returnedAt ?? Infinity) < latestCall);
  return gone?.kind === "put" ? gone.input : undefined;
}

Deno.test("searchOrder() takes linear steps when half the writes to a hot key have unknown outcomes", () => {
  // Branching on whether each one took effect would be exponential.
  for (const values of [{}, { values: 3 }]) {
    const shape = { operations: 4_000, clients: 10, keys: 1, unknown: 0.5, ...values };
    const history = generateHistory(7, shape);
    assert(history.filter(({ returnedAt }) => returnedAt === undefined).length > 900);
    const result = searchOrder(history, ENOUGH_STEPS);
    assertEquals(result.outcome, "linearizable");
    assertLess(result.steps, 2 * history.length);
  }
});

Deno.test("searchOrder() rejects an operation that returned before its call", () => {
  golden(
    "return-before-call",
    assertThrows(() => searchOrder([{ ...put("a", 5, 4), id: 1 }], 1), RangeError).message,
  );
});

Deno.test("searchOrder() memoizes states: it visits subsets of overlapping writes, not permutations", () => {
  // Two puts of "x" prevent early pruning, but the last read would need a third.
  const overlapping = Array.from({ length: 10 }, (_, i) => put(`v${i}`, i + 3, 100 + i));
  const reads = [get("x", 200, 201), put("y", 202, 203), get("x", 204, 205)];
  const result = searchOrder([put("x", 1, 2), put("x", 3, 100), ...overlapping, ...reads], ENOUGH_STEPS);
  assertEquals(result.outcome, "violation");
});
