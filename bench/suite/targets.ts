/**
 * The project's performance targets. They are not saved with the results, so changing one needs no new run.
 *
 * @module
 */
import type { Results, Row } from "./results.ts";

type Target = readonly [name: string, unit: Row["unit"], bound: NonNullable<Row["target"]>];

/** By part. They assume the default `--keys` and `--pods`. */
const TARGETS: Readonly<Record<string, readonly Target[]>> = {
  "everyday": [
    ["Put, new nodes, p50", "ms", { ratio: 2.3 }],
    ["Put, new nodes, CPU of all nodes", "µs", { ratio: 1.95 }],
    ["Put, warm nodes, p50", "ms", { ratio: 1.55 }],
    ["Put, warm nodes, CPU of all nodes", "µs", { ratio: 1.1 }],
  ],
  "kubernetes": [["Pod write, p50", "ms", { ratio: 2.2 }], ["CPU time of all nodes", "s", { ratio: 1.45 }]],
  "kubernetes-large": [
    ["CPU time of all nodes", "s", { ratio: 0.9 }],
    ["Peak RSS of the largest node", "MB", { ratio: 0.3 }],
  ],
  "queues": [
    ["1 node: enqueue to result, 1 in flight", "/s", { ratio: 1, peer: "BullMQ, always" }],
    ["1 node: enqueue to result, 100 in flight", "/s", { ratio: 2, peer: "BullMQ, always" }],
    ["1 node: flows of 10 children, 100 in flight", "/s", { ratio: 2, peer: "BullMQ, always" }],
  ],
};

/** A target that has no result gets an empty row, so that it cannot disappear unnoticed. */
export function addTargets(results: Results): Results {
  const copy = structuredClone(results);
  for (const [part, { rows }] of Object.entries(copy)) {
    for (const [name, unit, target] of TARGETS[part] ?? []) {
      const index = rows.findIndex((row) => row.name === name);
      rows[index < 0 ? rows.length : index] = { name, unit, target, runs: rows[index]?.runs ?? {} };
    }
  }
  return copy;
}
