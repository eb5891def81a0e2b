/**
 * Whether a node says truly how old its state is when it was stopped, also as the leader, when it hears late, and when it
 * hears nothing.
 * `DRAFTY_READS=10000` makes it long.
 *
 * @module
 */
import { assert, assertEquals, assertGreater } from "@std/assert";
import { AnsweredWrites } from "../../src/sim/checkers/acknowledged_writes.ts";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import type { LinkState } from "../chaos/link.ts";
import { countFromEnvironment, testOnProcesses } from "../chaos/registration.ts";
import { type StaleAnswer, StaleReader } from "../chaos/stale_reader.ts";
import { eventually, sleep } from "../chaos/waiting.ts";

const READS = await countFromEnvironment("DRAFTY_READS", 1_000);
const KEY = "count";
const HOLD_MS = 1_000;
const REST_MS = 300;
const LIMIT_MS = 120_000;

/** What is done to the node, again and again, until there are enough reads and writes. */
const TROUBLES: Record<string, (cluster: TestCluster, node: number) => Promise<void>> = {
  "follower that is stopped": stopped,
  "follower that hears and is heard late": (cluster, node) =>
    disturbed(cluster, node, { kind: "slow", delayMs: 100 }),
  "follower that is cut off": (cluster, node) => disturbed(cluster, node, { kind: "cut" }),
  "leader that is stopped": async (cluster, node) => {
    await stopped(cluster, node);
    using client = cluster.client();
    // It may not be ready yet to lead again.
    await eventually(`node ${node} to lead`, LIMIT_MS, () => client.transfer(node).catch(() => undefined));
  },
};

async function stopped(cluster: TestCluster, node: number): Promise<void> {
  cluster.node(node).pause();
  await sleep(HOLD_MS);
  cluster.node(node).resume();
  await sleep(REST_MS);
}

async function disturbed(cluster: TestCluster, node: number, state: LinkState): Promise<void> {
  const links = cluster.links.filter(({ from, to }) => from === node || to === node);
  for (const link of links) link.set(state);
  await sleep(HOLD_MS);
  for (const link of links) link.open();
  await sleep(REST_MS);
}

for (const [name, trouble] of Object.entries(TROUBLES)) {
  testOnProcesses(`a ${name} says truly how old its state is, in ${READS} reads`, async () => {
    await withCluster({ hasLinks: true }, async (cluster) => {
      const leader = await cluster.waitForLeader();
      const node = cluster.nodes.find(({ id }) => (id === leader) === name.startsWith("leader"));
      assert(node !== undefined);
      await using writer = new CountingWriter(cluster);
      const reader = new StaleReader({
        node: node.id,
        port: node.address.clientPort,
        key: KEY,
        answered: writer.answered,
        burst: 5,
        pauseMs: 5,
      });
      await eventually(
        "the first age",
        LIMIT_MS,
        () => reader.answers.some(({ ageMs }) => ageMs !== undefined),
      );
      const endMs = performance.now() + LIMIT_MS;
      const isEnough = () => reader.answers.length >= READS && writer.count > 10;
      while (!isEnough() && performance.now() < endMs) await trouble(cluster, node.id);
      await eventually("an age of less than the trouble", LIMIT_MS, () => isYoung(reader.answers.at(-1)));
      await reader.stop();
      await writer.stop();
      assertEquals(reader.violation, undefined);
      assertGreater(reader.answers.length, READS - 1);
      assertGreater(writer.count, 10);
      assertEquals(
        reader.answers.filter((answer) => answer.value !== writer.valueAfter(answer.appliedIndex)),
        [],
      );
    });
  });
}

function isYoung(answer: StaleAnswer | undefined): boolean {
  return answer?.ageMs !== undefined && answer.ageMs < HOLD_MS;
}

/** Counts up in one key, one write after the other, and notes when each was answered. */
class CountingWriter implements AsyncDisposable {
  readonly answered = new AnsweredWrites();
  /** The entry of each write. */
  readonly #indexes: number[] = [];
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;

  constructor(cluster: TestCluster) {
    this.#done = this.#run(cluster);
    this.#done.catch(() => {}); // looked at in stop()
  }

  get count(): number {
    return this.#indexes.length;
  }

  /** What the key holds after the entry at `index`. */
  valueAfter(index: number): string | undefined {
    const place = this.#indexes.findLastIndex((each) => each <= index);
    return place < 0 ? undefined : `${place}`;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => {});
  }

  async #run(cluster: TestCluster): Promise<void> {
    using client = cluster.client();
    while (!this.#stop.signal.aborted) {
      const { index } = await client.put(KEY, `${this.#indexes.length}`);
      this.answered.note(index, performance.now());
      this.#indexes.push(index);
      await sleep(2);
    }
  }
}
