/**
 * A node must never understate its staleness when it is paused, delayed or partitioned. Set
 * `DRAFTY_READS=10000` for a long run.
 *
 * @module
 */
import { assert, assertEquals, assertGreater } from "@std/assert";
import { AcknowledgedWrites } from "../../../sim/checkers/acknowledged_writes.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import type { LinkState } from "../../support/processes/link.ts";
import { countFromEnvironment, testOnProcesses } from "../../support/registration.ts";
import { type StaleRead, StaleReader } from "../../support/processes/stale_reader.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const READS = await countFromEnvironment("DRAFTY_READS", 1_000);
const KEY = "count";
const FAULT_MS = 1_000;
const RECOVERY_MS = 300;
const TIMEOUT_MS = 120_000;

/** Each fault is repeated until there are enough reads and writes. */
const FAULTS: Record<string, (cluster: NodeCluster, node: number) => Promise<void>> = {
  "follower that is paused": pauseNode,
  "follower with slow links": (cluster, node) => disruptLinks(cluster, node, { kind: "slow", delayMs: 100 }),
  "follower that is partitioned": (cluster, node) => disruptLinks(cluster, node, { kind: "cut" }),
  "leader that is paused": async (cluster, node) => {
    await pauseNode(cluster, node);
    using client = cluster.client();
    // Retry: the node may not have caught up yet.
    await eventually(`node ${node} to lead`, TIMEOUT_MS, () => client.transfer(node).catch(() => undefined));
  },
};

async function pauseNode(cluster: NodeCluster, node: number): Promise<void> {
  cluster.node(node).pause();
  await sleep(FAULT_MS);
  cluster.node(node).resume();
  await sleep(RECOVERY_MS);
}

async function disruptLinks(cluster: NodeCluster, node: number, state: LinkState): Promise<void> {
  const links = cluster.links.filter(({ from, to }) => from === node || to === node);
  for (const link of links) link.set(state);
  await sleep(FAULT_MS);
  for (const link of links) link.open();
  await sleep(RECOVERY_MS);
}

for (const [name, injectFault] of Object.entries(FAULTS)) {
  testOnProcesses(`a ${name} never understates its staleness in ${READS} reads`, async () => {
    await withCluster({ hasLinks: true }, async (cluster) => {
      const leader = await cluster.waitForLeader();
      const node = cluster.nodes.find(({ id }) => (id === leader) === name.startsWith("leader"));
      assert(node !== undefined);
      await using writer = new CountingWriter(cluster);
      const reader = new StaleReader({
        node: node.id,
        port: node.address.clientPort,
        key: KEY,
        ackTimes: writer.ackTimes,
        burst: 5,
        pauseMs: 5,
      });
      await eventually(
        "the first staleness bound",
        TIMEOUT_MS,
        () => reader.reads.some(({ ageMs }) => ageMs !== undefined),
      );
      const endMs = performance.now() + TIMEOUT_MS;
      const isEnough = () => reader.reads.length >= READS && writer.count > 10;
      while (!isEnough() && performance.now() < endMs) await injectFault(cluster, node.id);
      await eventually("staleness to recover", TIMEOUT_MS, () => isFresh(reader.reads.at(-1)));
      await reader.stop();
      await writer.stop();
      assertEquals(reader.violation, undefined);
      assertGreater(reader.reads.length, READS - 1);
      assertGreater(writer.count, 10);
      assertEquals(
        reader.reads.filter((read) => read.value !== writer.valueAfter(read.appliedIndex)),
        [],
      );
    });
  });
}

function isFresh(read: StaleRead | undefined): boolean {
  return read?.ageMs !== undefined && read.ageMs < FAULT_MS;
}

/** Writes an increasing counter to one key and records when each write is acknowledged. */
class CountingWriter implements AsyncDisposable {
  readonly ackTimes = new AcknowledgedWrites();
  /** The log index of each write. */
  readonly #indexes: number[] = [];
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;

  constructor(cluster: NodeCluster) {
    this.#done = this.#run(cluster);
    this.#done.catch(() => {}); // rethrown by stop()
  }

  get count(): number {
    return this.#indexes.length;
  }

  /** The key's value after applying the entry at `index`. */
  valueAfter(index: number): string | undefined {
    const position = this.#indexes.findLastIndex((each) => each <= index);
    return position < 0 ? undefined : `${position}`;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => {});
  }

  async #run(cluster: NodeCluster): Promise<void> {
    using client = cluster.client();
    while (!this.#stop.signal.aborted) {
      const { index } = await client.put(KEY, `${this.#indexes.length}`);
      this.ackTimes.record(index, performance.now());
      this.#indexes.push(index);
      await sleep(2);
    }
  }
}
