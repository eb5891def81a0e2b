/**
 * An application that uses one build's library and CLI throughout an upgrade. No outage is as long as a
 * timeout, so every call must succeed.
 *
 * @module
 */
import { assert, assertEquals, assertObjectMatch } from "@std/assert";
import { setTimeout as delay } from "node:timers/promises";
import type { Client, Job } from "../../../src/client/public.ts";
import { VERSION } from "../../../src/version.ts";
import { eventually } from "../../support/waiting.ts";
import type { Build } from "./builds.ts";

export const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 20;

/** The pauses between the rounds of each activity, which leave the nodes a core. */
export interface Pauses {
  readonly libraryMs: number;
  /** A round of commands starts two processes, so it costs far more. */
  readonly commandsMs: number;
}

interface Report {
  readonly app: string;
  readonly n: number;
  readonly stage: 1 | 2;
}

export class Workload {
  /** How many rounds each activity has completed. */
  readonly rounds = { writes: 0, locks: 0, jobs: 0, upkeep: 0, commands: 0, outcomes: 0 };
  /** Rejects as soon as an activity fails. */
  readonly running: Promise<unknown>;
  readonly #build: Build;
  readonly #client: Client;
  readonly #servers: readonly string[];
  readonly #pauses: Pauses;
  readonly #producing = new AbortController();
  readonly #consuming = new AbortController();
  readonly #producers: Promise<unknown>;
  readonly #watched: number[] = [];
  readonly #handled = new Set<number>();
  /** An activity does not pause until it has completed this many rounds. */
  #goals: Readonly<Record<string, number>> = {};

  /** @param client a client of `build`'s library */
  constructor(
    build: Build,
    client: Client,
    servers: readonly string[],
    afterVersion: string,
    pauses: Pauses,
  ) {
    this.#build = build;
    this.#client = client;
    this.#servers = servers;
    this.#pauses = pauses;
    this.#producers = Promise.all([
      this.#repeat("writes", (n) => this.#write(n)),
      this.#repeat("locks", () => this.#incrementUnderLock()),
      this.#repeat("jobs", (n) => this.#enqueue(n)),
      this.#repeat("upkeep", (n) => this.#maintainQueue(n)),
      this.#repeat("commands", (n) => this.#runCommands(n)),
      this.#repeat("outcomes", (n) => this.#awaitOutcome(n)),
    ]);
    const { signal } = this.#consuming;
    const worker = client.queue<number>(this.#name).listen((n) => this.#handled.add(n), { signal });
    const reporter = client.queue<Report>("reports").listen((report, job) => this.#report(report, job), {
      signal,
    });
    this.running = Promise.all([this.#producers, worker, reporter, this.#watch(afterVersion)]);
    this.running.catch(() => {}); // reported by whoever waits for it next
  }

  /** The prefix of this workload's keys, and the name of its queue. */
  get #name(): string {
    return `app-${this.#build.version}`;
  }

  get #isCurrent(): boolean {
    return this.#build.version === VERSION;
  }

  /** Resolves once each activity has completed a whole further round. */
  async waitForProgress(): Promise<void> {
    this.#goals = Object.fromEntries(Object.entries(this.rounds).map(([name, count]) => [name, count + 2]));
    while (Object.entries(this.rounds).some(([name, count]) => count < this.#goals[name]!)) {
      await Promise.race([this.running, delay(POLL_INTERVAL_MS)]);
    }
  }

  /** Ends the activities, and checks that the watch and the worker have missed nothing. */
  async finish(): Promise<void> {
    this.#producing.abort();
    await this.#producers;
    const { writes, jobs } = this.rounds;
    const isDelivered = () => this.#watched.length >= writes && this.#handled.size >= jobs;
    await Promise.race([this.running, eventually("every change and job", TIMEOUT_MS, isDelivered)]);
    this.#consuming.abort();
    await this.running;
    assertEquals(this.#watched, countTo(writes), "the watch has each write once, in order");
    assertEquals([...this.#handled].sort((a, b) => a - b), countTo(jobs), "every job ran");
    assertEquals([...this.#handled].filter(isGrouped), countTo(jobs).filter(isGrouped), "the group's order");
  }

  /** Checks that a store has exactly the writes that were acknowledged. */
  async verify(client: Client): Promise<void> {
    const entries = await client.list({ prefix: `${this.#name}/keys/` }).toArray();
    assertEquals(entries.map(({ text }) => Number(text)).sort((a, b) => a - b), countTo(this.rounds.writes));
    assertEquals(Number((await client.get(`${this.#name}/count`))?.text), this.rounds.writes);
    assertEquals(await client.count({ prefix: `${this.#name}/commands/` }), this.rounds.commands);
    assertEquals(await client.count({ prefix: `${this.#name}/outcomes/` }), this.rounds.outcomes);
    const effects = await client.get(`${this.#name}/effects`);
    assertEquals(Number(effects?.text), this.rounds.outcomes, "each took effect once");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#producing.abort();
    this.#consuming.abort();
    await this.#client.close();
  }

  async #repeat(
    activity: keyof Workload["rounds"],
    runRound: (n: number) => Promise<unknown>,
  ): Promise<void> {
    while (!this.#producing.signal.aborted) {
      await runRound(this.rounds[activity]);
      if (++this.rounds[activity] < (this.#goals[activity] ?? 0)) continue;
      await delay(activity === "commands" ? this.#pauses.commandsMs : this.#pauses.libraryMs);
    }
  }

  async #write(n: number): Promise<void> {
    const key = `${this.#name}/keys/${n}`;
    await this.#client.atomic().check(key, null).set(key, `${n}`).commit();
    assertEquals(await this.#client.increment(`${this.#name}/count`), n + 1);
    assertEquals((await this.#client.get(key))?.text, `${n}`);
    const [last] = await this.#client.list({ prefix: key }, { limit: 1 }).toArray();
    assertEquals(last?.text, `${n}`);
  }

  /** The workloads share the lock and the key, so the key counts all their rounds if the lock excludes. */
  async #incrementUnderLock(): Promise<void> {
    await using lock = await this.#client.lock("shared", { ttlMs: TIMEOUT_MS });
    const count = Number((await this.#client.get("locked-count"))?.text ?? 0);
    await this.#client.put("locked-count", `${count + 1}`, { fence: lock });
  }

  #enqueue(n: number): Promise<unknown> {
    return this.#client.queue(this.#name).enqueue(n, {
      tenant: n % 4 > 1 ? `${n % 3}` : undefined,
      group: isGrouped(n) ? "ordered" : undefined,
    });
  }

  /** The workers of both builds share the queue, and each of a report's two stages goes to either. */
  async #awaitOutcome(n: number): Promise<void> {
    const outcome = { key: `${this.#name}/outcomes/${n}`, ttlMs: 3_600_000 };
    const report: Report = { app: this.#name, n, stage: 1 };
    const enqueued = await this.#client.queue("reports").enqueue(report, { outcome });
    const job = this.#isCurrent ? enqueued : outcome.key;
    assertObjectMatch(await this.#client.waitForOutcome(job, { timeoutMs: TIMEOUT_MS }), {
      state: "completed",
      result: n,
    });
  }

  async #report({ app, n, stage }: Report, job: Job): Promise<void> {
    await this.#client.put(`${app}/progress`, `${n}`, { fence: job });
    const next = this.#client.atomic();
    const outcome = { key: `${app}/outcomes/${n}`, ttlMs: 3_600_000 };
    if (stage === 1) next.enqueue("reports", { app, n, stage: 2 }, { outcome });
    else next.sum(`${app}/effects`, 1n);
    await next.complete(job, n).commit();
  }

  /** Changes settings, debounces and purges, which nodes of both versions must apply alike. */
  async #maintainQueue(n: number): Promise<void> {
    const tenantRateLimit = { max: 20, windowMs: 100 + n % 2 };
    await this.#client.queue(this.#name).configure({ tenantConcurrency: 1 + n % 2, tenantRateLimit });
    const tenant = `${n % 3}`;
    const queue = this.#client.queue(`${this.#name}-upkeep`);
    const deduplication = { id: "a", until: "started", replace: true } as const;
    for (const job of ["old", "new"]) await queue.enqueue(job, { tenant, deduplication });
    assertEquals(await queue.tenant(tenant).purge(n % 2 === 0 ? { state: "ready" } : {}), 1);
  }

  async #runCommands(n: number): Promise<void> {
    const run = (...args: string[]) =>
      this.#build.run(...args, "--server", this.#servers.join(), "--timeout", `${TIMEOUT_MS}ms`);
    const key = `${this.#name}/commands/${n}`;
    await run("put", key, "value");
    if (n % 2 === 0) assert((await run("list", key)).includes("value"));
    else assert((await run("queue", "stats")).includes("ready"));
  }

  async #watch(after: string): Promise<void> {
    const options = { after, signal: this.#consuming.signal };
    for await (const event of this.#client.watch({ prefix: `${this.#name}/keys/` }, options)) {
      this.#watched.push(event.kind === "set" ? Number(event.text) : -1);
    }
  }
}

function isGrouped(job: number): boolean {
  return job % 4 === 0;
}

function countTo(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n);
}
