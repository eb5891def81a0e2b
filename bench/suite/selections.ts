/**
 * The results that the README and the performance page show: what a user would choose by, with the losses.
 *
 * @module
 */

/** Where a result is, and the side that it is compared with if that is not etcd. */
type Cell = readonly [part: string, name: string, peer?: string];

export type Selection = readonly (readonly [label: string, system: string, cell: Cell])[];

/** By the name of the block that shows them. */
export const SELECTIONS: Readonly<Record<string, Selection>> = {
  "highlights": [
    ["Put on warm nodes, at 20 per second, with etcd's client", "etcd", ["everyday", "Put, warm nodes, p50"]],
    ["Puts per second, with 256 of etcd's clients", "etcd", ["etcd-api", "Put, 256 clients"]],
    ["The same, with each system's own client", "etcd", ["native", "Put, 256 clients"]],
    ["A get across zones with etcd's API, in round trips", "etcd", [
      "zones",
      "etcd API: get, busy, beside a follower",
    ]],
    ["Failover, with the same election timeout", "etcd", ["recovery", "Failover", "tuned etcd"]],
    ["Memory of an idle node", "etcd", ["native", "Idle RSS"]],
    ["Jobs per second on three nodes, 10 at a time", "BullMQ, one Redis", [
      "queues",
      "3 nodes: process, concurrency 10",
      "BullMQ, always",
    ]],
    ["The same, one at a time", "BullMQ, one Redis", [
      "queues",
      "3 nodes: process, concurrency 1",
      "BullMQ, always",
    ]],
  ],
  "own-clients": [
    ["Put, one at a time", "etcd", ["native", "Put, 1 client, p50"]],
    ["Get, one at a time", "etcd", ["native", "Get, 1 client, p50"]],
    ["Puts, pipelined", "etcd", ["native", "Put, pipelined"]],
    ["Gets, pipelined", "etcd", ["native", "Get, pipelined"]],
    ["A put reaches 1,000 watches", "etcd", ["coordination", "Watch fan-out, p50"]],
    ["Lock hand-over", "etcd", ["coordination", "Lock hand-over, p50"]],
    ["A small CLI call", "etcd", ["cold-start", "CLI get"]],
    ["Failover, default settings", "etcd", ["recovery", "Failover"]],
    ["Restart with 100,000 keys", "etcd", ["recovery", "Restart"]],
  ],
  "etcd-clients": [
    ["Puts, pipelined", "etcd", ["etcd-api", "Put, pipelined"]],
    ["Gets, pipelined", "etcd", ["etcd-api", "Get, pipelined"]],
    ["Puts, with mutual TLS", "etcd", ["etcd-api", "Put, mutual TLS"]],
    ["Gets beside puts, with 3 ms fsyncs", "etcd", ["etcd-api", "Get during puts, 3 ms fsync"]],
    ["Put at 20 per second, new nodes", "etcd", ["everyday", "Put, new nodes, p50"]],
    ["The same, warm nodes", "etcd", ["everyday", "Put, warm nodes, p50"]],
    ["Kubernetes: pod write, p50", "etcd", ["kubernetes", "Pod write, p50"]],
    ["Kubernetes: pod write, p99", "etcd", ["kubernetes", "Pod write, p99"]],
    ["Kubernetes: list of 15,000 pods", "etcd", ["kubernetes", "List of 15,000 pods in pages of 500"]],
    ["Kubernetes: peak memory", "etcd", ["kubernetes", "Peak RSS of the largest node"]],
  ],
  "zone-trips": [
    ["Get, beside the leader", "etcd", ["zones", "etcd API: get, busy, beside the leader"]],
    ["Get, beside a follower", "etcd", ["zones", "etcd API: get, busy, beside a follower"]],
    ["Put, beside the leader", "etcd", ["zones", "etcd API: put, busy, beside the leader"]],
    ["Put, beside a follower", "etcd", ["zones", "etcd API: put, busy, beside a follower"]],
  ],
  "local-file": [
    ["Sets, 64 at a time", "file", ["deno-kv", "Set, 64 in flight", "file"]],
    ["Gets, 64 at a time", "file", ["deno-kv", "Get, 64 in flight", "file"]],
    ["Jobs, 64 producers", "file", ["deno-kv-queues", "Messages, 64 producers", "file"]],
  ],
  "job-queues": [
    ["Enqueues, one at a time", "BullMQ", ["queues", "1 node: enqueue, 1 in flight", "BullMQ, always"]],
    ["Enqueues, 64 at a time", "BullMQ", ["queues", "1 node: enqueue, 64 in flight", "BullMQ, always"]],
    ["Enqueues in batches of 500", "BullMQ", ["queues", "1 node: enqueue, batches of 500", "BullMQ, always"]],
    ["Jobs, one at a time", "BullMQ", ["queues", "1 node: process, concurrency 1", "BullMQ, always"]],
    ["The same, on three nodes", "BullMQ", ["queues", "3 nodes: process, concurrency 1", "BullMQ, always"]],
    ["Jobs, 100 at a time", "BullMQ", ["queues", "1 node: process, concurrency 100", "BullMQ, always"]],
    ["The same, on three nodes", "BullMQ", ["queues", "3 nodes: process, concurrency 100", "BullMQ, always"]],
    ["The same, on one node and `everysec`", "BullMQ", [
      "queues",
      "1 node: process, concurrency 100",
      "BullMQ, everysec",
    ]],
    ["Awaited results, one at a time", "BullMQ", [
      "queues",
      "1 node: enqueue to result, 1 in flight",
      "BullMQ, always",
    ]],
    ["Awaited results, 100 at a time", "BullMQ", [
      "queues",
      "1 node: enqueue to result, 100 in flight",
      "BullMQ, always",
    ]],
    ["A fan-out of 10,000 results", "BullMQ", [
      "queues",
      "1 node: enqueue to result, fan-out",
      "BullMQ, always",
    ]],
    ["Flows of 10 children, one at a time", "BullMQ", [
      "queues",
      "1 node: flows of 10 children, 1 in flight",
      "BullMQ, always",
    ]],
    ["Flows of 10 children, 100 at a time", "BullMQ", [
      "queues",
      "1 node: flows of 10 children, 100 in flight",
      "BullMQ, always",
    ]],
    ["Flows of 900 children, one at a time", "BullMQ", [
      "queues",
      "1 node: flows of 900 children, 1 in flight",
      "BullMQ, always",
    ]],
    ["Enqueues into 1,000 groups", "GroupMQ", [
      "queues",
      "1 node: enqueue, 64 in flight, 1,000 groups",
      "GroupMQ, always",
    ]],
    ["Jobs of 1,000 groups", "GroupMQ", [
      "queues",
      "1 node: process, concurrency 100, 1,000 groups",
      "GroupMQ, always",
    ]],
    ["Jobs of 1,000 tenants of 10 groups", "GroupMQ", [
      "queues",
      "1 node: process, concurrency 100, 1,000 tenants of 10 groups",
      "GroupMQ, always",
    ]],
  ],
};
