/**
 * What the last release lacks. Add each feature of the working tree's feature level to one of the three tables,
 * and empty them after a release.
 *
 * @module
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QUEUE_DATABASE, SUSPECT_LAPSES } from "../../../packraft/mod.ts";
import { type Client, ClientError, type Queue } from "../../../src/client/public.ts";
import { JsonWorker, lapseAll } from "./workers.ts";

/** What each use of a feature gets. The queue is new, and the worker claims from it. */
interface Context {
  readonly client: Client;
  readonly queue: Queue<string>;
  readonly worker: JsonWorker;
}
type Use = (context: Context) => Promise<unknown>;

const ttlMs = 60_000;

/** New commands. Each must fail with `levelTooLow` until every node is upgraded, and then succeed. */
const COMMANDS: Readonly<Record<string, Use>> = {};

/** New queries. Each must ask for an upgrade at a node of the last release, and succeed at an upgraded one. */
const QUERIES: Readonly<Record<string, Use>> = {};

/** New rules for existing commands, with what `observe` must return below the level and above it. */
const RULES: Readonly<Record<string, { observe: Use; below: unknown; above: unknown }>> = {
  "a job has its times, and is found by its deduplication id": {
    async observe({ queue, worker }) {
      await queue.enqueue("job", { deduplication: { id: "own", until: "finished" } });
      await worker.claim();
      const { enqueuedAt, time } = (await queue.find("own"))!;
      return [enqueuedAt, time, (await queue.stats()).claimedSince].map((each) => each instanceof Date);
    },
    below: [false, false, false],
    above: [true, true, true],
  },
  "a retried parent waits for its retried child": {
    async observe({ queue, worker }) {
      const { outcomeKey } = await queue.enqueue("child", { outcome: { key: queue.name, ttlMs } });
      const { id } = await queue.enqueue("parent", { after: { keys: [outcomeKey], timeoutMs: ttlMs } });
      for (let count = 0; count < 2; count++) {
        await worker.settle("fail", await worker.claim(), { retry: false });
      }
      await queue.retryAll();
      return (await queue.get(id))?.state;
    },
    below: "ready",
    above: "delayed",
  },
  "an ordinary job starts between two suspects": {
    async observe({ queue, worker }) {
      for (let count = 0; count < 2; count++) await queue.enqueue("suspect");
      for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) await lapseAll(queue, worker);
      const { id } = await queue.enqueue("other");
      for (let count = 0; count < 2; count++) await worker.claim();
      return (await queue.get(id))?.state;
    },
    below: "ready",
    above: "claimed",
  },
  "a dropped database leaves no index of waiting jobs": {
    async observe({ client, queue: { name } }) {
      await client.database(name).atomic()
        .enqueue("flow", "child", { outcome: { key: ["child"], ttlMs } })
        .enqueue("flow", "parent", { after: { keys: [["child"]], timeoutMs: ttlMs } }).commit();
      await client.dropDatabase(name);
      const keys = await client.database(QUEUE_DATABASE).list({ prefix: [name] }).toArray();
      return keys.some(({ keyTuple }) => keyTuple[2] === "waiter");
    },
    below: true,
    above: false,
  },
};

/** Uses every new feature, and checks the outcome that the cluster's level or its nodes call for. */
export class NewFeatures {
  #queueCount = 0;

  /** @param client of the working tree */
  constructor(readonly client: Client, readonly httpUrl: string) {}

  /** For a cluster whose nodes all run the last release. */
  async assertQueriesRefused(): Promise<void> {
    for (const [name, use] of Object.entries(QUERIES)) {
      await assertRejects(() => this.#run(use), ClientError, "upgrade the nodes", name);
    }
  }

  async assertBelowLevel(): Promise<void> {
    for (const [name, use] of Object.entries(COMMANDS)) {
      const { reason } = await assertRejects(() => this.#run(use), ClientError, "upgrade", name);
      assertEquals(reason, "levelTooLow", name);
    }
    await this.#assertRules("below");
  }

  async assertAboveLevel(): Promise<void> {
    for (const use of Object.values({ ...COMMANDS, ...QUERIES })) await this.#run(use);
    await this.#assertRules("above");
    // The databases that were dropped below the level have lost their index too.
    for await (const { keyTuple } of this.client.database(QUEUE_DATABASE).list()) {
      assert(!String(keyTuple[0]).startsWith("feature-"), `${keyTuple} is left`);
    }
  }

  async #assertRules(side: "below" | "above"): Promise<void> {
    for (const [name, rule] of Object.entries(RULES)) {
      assertEquals(await this.#run(rule.observe), rule[side], `${name}, ${side} the level`);
    }
  }

  #run(use: Use): Promise<unknown> {
    const queue = this.client.queue<string>(`feature-${++this.#queueCount}`);
    return use({ client: this.client, queue, worker: new JsonWorker(this.httpUrl, queue.name) });
  }
}
