/**
 * The project's performance targets. They are not saved with the results, so changing one needs no new run.
 *
 * @module
 */
import type { Results, Row } from "./results.ts";

type Target = readonly [name: string, unit: Row["unit"], bound: NonNullable<Row["target"]>];

const CONCURRENT_LOADS = [
  "Put, pipelined",
  "Put, 256 clients",
  "Get, pipelined",
  "Get, 256 clients",
  "Kubernetes transaction",
  "Range of 500 × 2 kB",
  "Watch fan-out",
  "Put through a follower",
  "Get through a follower",
  "Get during puts, 3 ms fsync",
  "Put, mutual TLS",
  "Get, mutual TLS",
];

/** By part. They assume the default `--keys` and `--pods`. */
const TARGETS: Readonly<Record<string, readonly Target[]>> = {
  "native": [
    ["Idle RSS", "MB", { value: 80 }],
    ["Put, 1 client, p50", "ms", { ratio: 1.1 }],
    ["Put, 256 clients", "/s", { ratio: 3.1 }],
    ["Get, 256 clients", "/s", { ratio: 3.8 }],
    ["Device flushes per put and node", "", { value: 1.2 }],
  ],
  "etcd-api": [
    ...CONCURRENT_LOADS.map((name): Target => [name, "/s", { ratio: 1.1 }]),
    ["Put, 1 client, p50", "ms", { ratio: 1.4 }],
    ["Put, pipelined, leader CPU", "µs", { ratio: 0.7 }],
  ],
  "kubernetes": [["Pod write, p50", "ms", { ratio: 2 }], ["CPU time of all nodes", "s", { ratio: 1.3 }]],
  "kubernetes-large": [
    ["Pod write, p99", "ms", { ratio: 0.53 }],
    ["CPU time of all nodes", "s", { ratio: 0.78 }],
    ["Peak RSS of the largest node", "MB", { ratio: 0.32 }],
  ],
  "coordination": [["Lock hand-over, p50", "ms", { ratio: 1 }]],
  "recovery": [["Restart", "ms", { ratio: 1.3 }], ["Restart, etcd API's keys", "ms", { ratio: 1.3 }]],
  "cold-start": [["CLI get", "ms", { ratio: 3 }]],
  "queues": [["Replicated writes per job, 300 idle workers", "", { value: 4 }]],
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
