/**
 * What the last release lacks. Add each feature of the working tree's feature level to one of the three tables,
 * and empty them after a release.
 *
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { type Client, ClientError, type Job, type Queue } from "../../../src/client/public.ts";
import { JsonWorker } from "./workers.ts";

/** What each use of a feature gets. The queue is new, and the worker claims from it. */
interface Context {
  readonly client: Client;
  readonly queue: Queue<string>;
  readonly worker: JsonWorker;
}
type Use = (context: Context) => Promise<unknown>;

/** New commands. Each must fail with `levelTooLow` until every node is upgraded, and then succeed. */
const COMMANDS: Readonly<Record<string, Use>> = {
  "a conditional update": ({ queue }) =>
    queue.update("00000000000000010000", "job", { ifChecksum: "00000000" }),
  "an enqueue with an outcome": ({ queue }) =>
    queue.enqueue("job", { outcome: { key: `outcomes/${queue.name}`, ttlMs: 60_000 } }),
  "a transaction that completes a job": ({ client, queue }) =>
    inHandler(queue, (job) => client.atomic().sum("completions", 1n).complete(job).commit()),
  "a write that a job fences": ({ client, queue }) =>
    inHandler(queue, (job) => client.put("fenced", "", { fence: job })),
};

/** New queries. Each must ask for an upgrade at a node of the last release, and succeed at an upgraded one. */
const QUERIES: Readonly<Record<string, Use>> = {};

/** New rules for existing commands, with what `observe` must return below the level and above it. */
const RULES: Readonly<Record<string, { observe: Use; below: unknown; above: unknown }>> = {
  "a purge that waits for due jobs spares the next enqueue": {
    async observe({ client, queue }) {
      // They fall due together, and are more than the store makes ready in one entry.
      await queue.pause();
      await Promise.all([1, 2].map(() => {
        const transaction = client.atomic();
        for (let n = 0; n < 1_000; n++) transaction.enqueue(queue, "due", { group: "a", delayMs: 1 });
        return transaction.commit();
      }));
      await Promise.all([queue.purge({ state: "ready" }), queue.enqueue("later", { group: "b" })]);
      return await Array.fromAsync(queue.list("ready", { group: "b" }), ({ message }) => message);
    },
    below: ["later"],
    above: ["later"],
  },
  "a debounced job that fails beside its successor is not retried": {
    async observe({ queue, worker }) {
      const deduplication = { id: "a", until: "started", replace: true } as const;
      await queue.enqueue("old", { deduplication, backoffScheduleMs: [3_600_000] });
      const receipt = await worker.claim();
      await queue.enqueue("new", { deduplication });
      await worker.settle("fail", receipt, { error: "on purpose" });
      const { ready, delayed } = await queue.stats();
      return { ready, delayed };
    },
    below: { ready: 1, delayed: 1 },
    above: { ready: 1, delayed: 0 },
  },
};

/** Calls `use` in the handler of a new job, and settles as it does. */
async function inHandler(queue: Queue<string>, use: (job: Job) => Promise<unknown>): Promise<unknown> {
  const stop = new AbortController();
  let used: Promise<unknown> | undefined;
  await queue.enqueue("job");
  await queue.listen((_, job) => Promise.allSettled([used = use(job)]).then(() => stop.abort()), {
    signal: stop.signal,
  });
  return await used;
}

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
