/**
 * What the last release lacks. Add each feature of the working tree's feature level to one of the three tables,
 * and empty them after a release.
 *
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { type Client, ClientError, type Queue } from "../../../src/client/public.ts";
import { JsonWorker } from "./workers.ts";

/** What each use of a feature gets. The queue is new, and the worker claims from it. */
interface Context {
  readonly client: Client;
  readonly queue: Queue<string>;
  readonly worker: JsonWorker;
}
type Use = (context: Context) => Promise<unknown>;

const ttlMs = 60_000;

/** New commands. Each must fail with `levelTooLow` until every node is upgraded, and then succeed. */
const COMMANDS: Readonly<Record<string, Use>> = {
  "an enqueue with an outcome prefix": ({ queue }) =>
    queue.enqueue("job", { outcome: { prefix: `${queue.name}/`, ttlMs } }),
  "an enqueue after another job": async ({ queue }) => {
    const { outcomeKey } = await queue.enqueue("child", { outcome: { key: queue.name, ttlMs } });
    await queue.enqueue("parent", { after: { keys: [outcomeKey], timeoutMs: ttlMs } });
  },
};

/** New queries. Each must ask for an upgrade at a node of the last release, and succeed at an upgraded one. */
const QUERIES: Readonly<Record<string, Use>> = {};

/** New rules for existing commands, with what `observe` must return below the level and above it. */
const RULES: Readonly<Record<string, { observe: Use; below: unknown; above: unknown }>> = {
  "a late acknowledgement leaves a failed job failed": {
    async observe({ queue, worker }) {
      const { id } = await queue.enqueue("job");
      // On a slow host, so short a claim could lapse before the worker gets it.
      const late = await worker.claim();
      await worker.settle("extend", late, { ttl_ms: 100 });
      await worker.settle("fail", await worker.claim(), { retry: false });
      await worker.settle("acknowledge", late).catch(() => {});
      return (await queue.get(id))?.state;
    },
    below: undefined,
    above: "failed",
  },
  "an outcome names its queue, and leaves out an error's cause": {
    async observe({ client, queue }) {
      const enqueued = await queue.enqueue("job", {
        outcome: { key: queue.name, ttlMs },
        backoffScheduleMs: [],
      });
      const stop = new AbortController();
      const fail = () => Promise.reject(new Error("on purpose", { cause: "secret" }));
      await queue.listen(fail, { signal: stop.signal, onError() {}, onFailed: () => stop.abort() });
      const outcome = await client.waitForOutcome(enqueued);
      return [outcome.queue === queue.name, outcome.state === "failed" && outcome.error];
    },
    below: [false, "Error: on purpose\ncaused by: secret"],
    above: [true, "Error: on purpose"],
  },
  "the last enqueue of a transaction takes a shared key": {
    async observe({ client, queue: { name } }) {
      const options = { outcome: { key: name, ttlMs } };
      await client.atomic().enqueue(`${name}-z`, 0, options).enqueue(`${name}-a`, 1, options).commit();
      return (await client.getOutcomes([name]))[0]!.id.slice(-1);
    },
    below: "0",
    above: "1",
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
