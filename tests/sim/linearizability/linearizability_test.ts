import { assert, assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import type { Operation } from "../../../sim/linearizability/history.ts";
import {
  checkLinearizability,
  describeViolation,
  type Verdict,
} from "../../../sim/linearizability/linearizability.ts";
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
import expected from "./testdata/linearizability.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function numbered(operations: readonly Operation[]): Operation[] {
  return operations.map((operation, i) => ({ ...operation, id: i + 1 }));
}

function outcomeOf(operations: readonly Operation[]): Verdict["outcome"] {
  return checkLinearizability(numbered(operations)).outcome;
}

const GOOD: Readonly<Record<string, readonly Operation[]>> = {
  "an empty history": [],
  "a read that finds an unwritten key missing": [get(undefined, 1, 2)],
  "a read of a concurrent write's value": [put("a", 1, 4), get("a", 2, 3)],
  "a read that comes before a concurrent write": [put("a", 1, 4), get(undefined, 2, 3)],
  "two concurrent writes of which the first called wins": [
    put("a", 1, 4),
    put("b", 2, 3),
    get("a", 5, 6),
  ],
  "two concurrent deletes of which one finds the value": [
    put("a", 1, 2),
    del(true, 3, 6),
    del(false, 4, 5),
    get(undefined, 7, 8),
  ],
  "an unknown put that takes effect late": [
    put("a", 1),
    put("b", 2, 3),
    get("b", 4, 5),
    get("a", 6, 7),
  ],
  "an unknown put that never takes effect": [put("a", 1), get(undefined, 2, 3)],
  "an unknown delete that takes effect late": [
    put("a", 1, 2),
    del(undefined, 3),
    get("a", 4, 5),
    get(undefined, 6, 7),
  ],
  "an unknown put that only a delete saw": [
    put("a", 1),
    del(true, 2, 3),
    get(undefined, 4, 5),
  ],
  "two unknown puts of one value, seen twice": [
    put("a", 1),
    put("a", 2),
    get("a", 3, 4),
    put("b", 5, 6),
    get("a", 7, 8),
  ],
  "a delete that must observe a specific one of two unknown puts": [
    put("a", 1),
    put("b", 2),
    del(true, 3, 4),
    get("a", 5, 6),
    put("a", 7),
    put("b", 8),
    get("b", 9, 10),
  ],
  "a response simultaneous with the next call, which counts as concurrent": [
    put("a", 1, 2),
    get(undefined, 2, 3),
  ],
};

const BAD: Readonly<Record<string, readonly Operation[]>> = {
  "a stale read": [put("a", 1, 2), put("b", 3, 4), get("a", 5, 6)],
  "a lost update": [put("a", 1, 2), get(undefined, 3, 4)],
  "a read of a value that was never written": [put("a", 1, 2), get("z", 3, 4)],
  "a read of a value before it was written": [get("a", 1, 2), put("a", 3, 4)],
  "a client that does not read its own write": [
    put("a", 1, 2),
    put("b", 3, 4),
    put("c", 5, 6),
    get("b", 7, 8),
  ],
  "a new-old inversion within one write": [
    put("a", 1, 2),
    put("b", 3, 10),
    get("b", 4, 5),
    get("a", 6, 7),
  ],
  "two readers that disagree on the order of two writes": [
    put("a", 1, 20),
    put("b", 2, 20),
    get("a", 3, 4),
    get("b", 5, 6),
    get("a", 7, 8),
  ],
  "a deleted value that reappears": [put("a", 1, 2), del(true, 3, 4), get("a", 5, 6)],
  "a retried put that is applied twice": [
    put("a", 1, 2),
    put("b", 3, 4),
    get("b", 5, 6),
    get("a", 7, 8),
  ],
  "a value that two deletes found": [put("a", 1, 2), del(true, 3, 6), del(true, 4, 5)],
  "a delete that misses a written value": [put("a", 1, 2), del(false, 3, 4)],
  "an unknown put that is seen and then not": [
    put("a", 1),
    get("a", 2, 3),
    get(undefined, 4, 5),
  ],
  "an unknown put that takes effect twice": [
    put("a", 1),
    get("a", 2, 3),
    put("b", 4, 5),
    get("a", 6, 7),
  ],
  "an unknown put that is seen before its call": [get("a", 1, 2), put("a", 3)],
};

for (const [name, operations] of Object.entries(GOOD)) {
  Deno.test(`checkLinearizability() accepts ${name}`, () => {
    assertEquals(outcomeOf(operations), "linearizable");
  });
}

for (const [name, operations] of Object.entries(BAD)) {
  Deno.test(`checkLinearizability() rejects ${name}`, () => {
    assertEquals(outcomeOf(operations), "violation");
  });
}

Deno.test("checkLinearizability() checks keys independently and names the failing one", () => {
  const good = numbered([put("a", 1, 2), get("a", 3, 4)]);
  const bad = numbered([put("a", 5, 6), get(undefined, 7, 8)])
    .map((operation) => ({ ...operation, id: operation.id + 10, key: "other" }));
  const verdict = checkLinearizability([...good, ...bad]);
  assert(verdict.outcome === "violation");
  assertEquals(verdict.key, "other");
});

Deno.test("checkLinearizability() reports the first inconsistent response", () => {
  const operations = numbered([
    put("a", 1, 2, { client: 1 }),
    put("b", 3, undefined, { client: 2 }),
    put("c", 4, 12, { client: 1 }),
    get("b", 5, 6, { client: 3 }),
    get("a", 7, 8, { client: 3 }),
    get("b", 9, 10, { client: 3 }),
  ]);
  const verdict = checkLinearizability(operations);
  assert(verdict.outcome === "violation");
  assertEquals(verdict.explained.map(({ id }) => id), [1, 2, 4]);
  assertEquals(verdict.unexplained.map(({ id }) => id), [5]);
  assertEquals(verdict.open.map(({ id }) => id), [3]);
  golden("violation", describeViolation(verdict));
});

Deno.test("describeViolation() truncates long lists and values", () => {
  const operations: Operation[] = [];
  for (let i = 0; i < 30; i++) operations.push(put(`${i}`.repeat(100), 2 * i + 1, 2 * i + 2, { client: 1 }));
  const verdict = checkLinearizability(numbered([...operations, get(undefined, 70, 71, { client: 2 })]));
  assert(verdict.outcome === "violation");
  const text = describeViolation(verdict);
  golden("truncated", text);
  assert(text.length < 2_500);
});

Deno.test("checkLinearizability() returns undecided when it runs out of steps", () => {
  const operations = numbered([put("a", 1, 4), put("b", 2, 3), get("a", 5, 6)]);
  const verdict = checkLinearizability(operations, { maxSteps: 1 });
  assert(verdict.outcome === "undecided");
  assertEquals(verdict.key, "k");
  golden("undecided", describeViolation(verdict));
});

Deno.test("checkLinearizability() prefers a violation of one key to another that is undecided", () => {
  const hard = numbered([put("a", 1, 4), put("b", 2, 3), get("a", 5, 6)]);
  const bad = { ...get("z", 7, 8), id: 10, key: "other" };
  assertEquals(checkLinearizability([...hard, bad], { maxSteps: 1 }).outcome, "violation");
});

// ---------------------------------------------------------------------------------------- properties

type Kind = "put" | "get" | "delete";

/** A generated operation. `before` and `after` stretch its interval around its linearization point. */
interface Step {
  readonly client: number;
  readonly kind: Kind;
  readonly key: number;
  readonly value: number;
  readonly before: number;
  readonly after: number;
  readonly outcome: "completed" | "unknown" | "never";
}

function arbitrarySteps(maxLength: number, valueCount: number, keyCount = 1): fc.Arbitrary<Step[]> {
  return fc.array(
    fc.record({
      client: fc.nat(4),
      kind: fc.constantFrom<Kind>("put", "put", "get", "get", "delete"),
      key: fc.nat(keyCount - 1),
      value: fc.nat(valueCount - 1),
      before: fc.nat(60),
      after: fc.nat(60),
      outcome: fc.constantFrom(
        "completed",
        "completed",
        "completed",
        "completed",
        "unknown",
        "never" as const,
      ),
    }),
    { maxLength },
  );
}

/** Builds a linearizable history in which operation i takes effect at time 10·i. */
function historyOf(all: readonly Step[]): Operation[] {
  const registers = new Map<number, string>();
  return all.map((step, i): Operation => {
    const { client, kind, outcome } = step;
    const invokedAt = 10 * i - step.before;
    const returnedAt = outcome === "completed" ? 10 * i + step.after : undefined;
    const call = { id: i + 1, client, key: `k${step.key}`, invokedAt, returnedAt };
    const held = registers.get(step.key);
    const input = `v${step.value}`;
    if (outcome !== "never" && kind === "put") registers.set(step.key, input);
    if (outcome !== "never" && kind === "delete") registers.delete(step.key);
    if (kind === "put") return { ...call, kind, input };
    const isCompleted = outcome === "completed";
    if (kind === "get") return { ...call, kind, output: isCompleted ? held : undefined };
    return { ...call, kind, output: isCompleted ? held !== undefined : undefined };
  });
}

/** Replaces some results with arbitrary values. */
function falsified(
  operations: readonly Operation[],
  falsifications: readonly (number | undefined)[],
): Operation[] {
  return operations.map((operation, i) => {
    const falsification = falsifications[i];
    if (falsification === undefined || operation.returnedAt === undefined || operation.kind === "put") {
      return operation;
    }
    if (operation.kind === "delete") return { ...operation, output: falsification % 2 === 0 };
    return { ...operation, output: falsification === 0 ? undefined : `v${falsification - 1}` };
  });
}

/** Asserts that `order` is a valid linearization containing every completed operation. */
function assertExplains(order: readonly Operation[], operations: readonly Operation[]): void {
  assert(isValidOrder(order), "the order is not a valid linearization");
  const placed = new Set(order.map(({ id }) => id));
  assertEquals(placed.size, order.length);
  for (const { id, returnedAt } of operations) assert(returnedAt === undefined || placed.has(id));
}

Deno.test("checkLinearizability() accepts every history of a correct register", async () => {
  await fc.assert(
    fc.property(arbitrarySteps(120, 40, 3), (all) => {
      assertEquals(checkLinearizability(historyOf(all)).outcome, "linearizable");
    }),
    { numRuns: 400 },
  );
});

Deno.test("searchOrder() returns a valid linearization", async () => {
  await fc.assert(
    fc.property(arbitrarySteps(60, 6), (all) => {
      const operations = historyOf(all);
      const result = searchOrder(operations, 100_000);
      assert(result.outcome === "linearizable");
      assertExplains(result.order, operations);
    }),
    { numRuns: 400 },
  );
});

Deno.test("checkLinearizability() agrees with brute force on small histories", async () => {
  const counts = { linearizable: 0, violation: 0, undecided: 0 };
  const falsifications = fc.array(fc.option(fc.nat(3), { nil: undefined }), { minLength: 6, maxLength: 6 });
  await fc.assert(
    fc.property(arbitrarySteps(6, 3), falsifications, (all, falsification) => {
      const operations = falsified(historyOf(all), falsification);
      const { outcome } = checkLinearizability(operations);
      counts[outcome]++;
      assertEquals(outcome, isLinearizableByBruteForce(operations) ? "linearizable" : "violation");
    }),
    { numRuns: 5_000 },
  );
  // Agreement means little unless both outcomes are common.
  assert(counts.linearizable > 500 && counts.violation > 500, JSON.stringify(counts));
});

Deno.test("the history is linearizable before the reported response, but not including it", async () => {
  const falsifications = fc.array(fc.option(fc.nat(3), { nil: undefined }), { minLength: 6, maxLength: 6 });
  let violations = 0;
  await fc.assert(
    fc.property(arbitrarySteps(6, 3), falsifications, (all, falsification) => {
      const operations = falsified(historyOf(all), falsification);
      const verdict = checkLinearizability(operations);
      if (verdict.outcome !== "violation") return;
      violations++;
      assertEquals(verdict.unexplained.length, 1);
      const bad = verdict.unexplained[0];
      assert(bad?.returnedAt !== undefined);
      const completedBefore = verdict.explained.filter(({ returnedAt }) => returnedAt !== undefined);
      assertExplains(verdict.explained, completedBefore);
      for (const { returnedAt } of completedBefore) assert((returnedAt ?? Infinity) <= bad.returnedAt);
      const { returnedAt: end } = bad;
      const prefix = operations.filter(({ invokedAt }) => invokedAt <= end).map((operation) =>
        operation.returnedAt !== undefined && operation.returnedAt > end
          ? { ...operation, returnedAt: undefined } as Operation
          : operation
      );
      assert(!isLinearizableByBruteForce(prefix));
    }),
    { numRuns: 2_000 },
  );
  assert(violations > 200, `${violations} violations`);
});

Deno.test("checkLinearizability() needs few steps for many unknown writes, read or not", () => {
  const operations: Operation[] = [];
  for (let i = 0; i < 1_000; i++) {
    operations.push(put(`a${i}`, 10 * i), del(undefined, 10 * i + 1));
    operations.push(put(`b${i}`, 10 * i + 2, 10 * i + 4));
    operations.push(get(i % 3 === 0 ? `a${i}` : `b${i}`, 10 * i + 5, 10 * i + 6));
  }
  const verdict = checkLinearizability(numbered(operations));
  assert(verdict.outcome === "linearizable");
  assert(verdict.steps < 10_000, `${verdict.steps} steps`);
});

Deno.test("checkLinearizability() needs few steps for 10,000 operations of 10 clients on 10 keys", () => {
  for (const values of [undefined, 4]) {
    const shape = { operations: 10_000, clients: 10, keys: 10, unknown: 0.1 };
    const verdict = checkLinearizability(
      generateHistory(1, values === undefined ? shape : { ...shape, values }),
    );
    assert(verdict.outcome === "linearizable");
    assert(verdict.steps < 30_000, `${verdict.steps} steps`);
  }
});
