/**
 * What an enqueue, a claim and a change of settings cost the state machine with a small backlog and with a
 * large one. No cost may grow with the backlog.
 *
 * Without tenants, half of the backlog is in one blocked group, and the rest is in groups of five. With
 * tenants, each has ten jobs, and nine tenths of them are throttled.
 *
 * @module
 */
import { ByteReader, type ClaimUpdate, KEY_VALUE_PAIR } from "../../packraft/mod.ts";
import {
  createEnqueue,
  encodeConfiguration,
  encodePayload,
  encodeTenantConfiguration,
  type EnqueueOptions,
  type QueueConfiguration,
} from "../../src/calls/mod.ts";
import { encodeCommand } from "../../src/calls/store_calls.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import { KeyValueRequests } from "../../src/kv/key_value_requests.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import type { Sample } from "../suite/measurement.ts";

const SMALL_JOBS = 1_000;
const LARGE_JOBS = 1_000_000;
const MEASURED_JOBS = 10_000;
const MEASURED_CHANGES = 100;
const DAY_MS = 86_400_000;
const BATCH_JOBS = 500;
const PAYLOAD = encodePayload("x".repeat(200));
const QUEUE = { database: "", queue: new TextEncoder().encode("jobs") };

class Backlog {
  readonly #machine = new KeyValueMachine();
  readonly #requests = new KeyValueRequests(this.#machine);
  /** The number of groups or of tenants. */
  readonly #nameCount: number;
  #index = 0;
  #claimed: Pick<ClaimUpdate, "id" | "claim">[] = [];

  constructor(readonly jobCount: number, readonly hasTenants: boolean) {
    this.#nameCount = jobCount / 10;
    if (hasTenants) this.#throttleTenants();
    else {
      this.#enqueue([{ group: "blocked" }]);
      this.#consume("acknowledge");
      this.#consume("failPermanently");
    }
    for (let first = 0; first < jobCount; first += BATCH_JOBS) {
      this.#enqueue(Array.from({ length: BATCH_JOBS }, (_, at) => {
        if (hasTenants) return this.#place(first + at);
        return at % 2 ? { group: "blocked" } : this.#place((first + at) / 2);
      }));
    }
  }

  /** Every tenant uses up a limit of one job a day, and every tenth gets a higher one. */
  #throttleTenants(): void {
    this.#configure({ tenantRateLimit: { max: 1, windowMs: DAY_MS } });
    const changes = encodeTenantConfiguration({ rateLimit: { max: 1e9, windowMs: DAY_MS } });
    for (let number = 0; number < this.#nameCount; number++) {
      this.#enqueue([this.#place(number)]);
      this.#consume("acknowledge");
      const tenant = new TextEncoder().encode(this.#place(number).tenant);
      if (number % 10 === 0) this.#apply(encodeCommand("configureTenant", { ...QUEUE, tenant, changes }));
    }
  }

  /**
   * Enqueues, claims and completes jobs one by one, so that the backlog keeps its size. Returns µs for each.
   */
  measure(): Record<string, number> {
    let [enqueueMs, claimMs, configureMs] = [0, 0, 0];
    for (let count = 0; count < MEASURED_JOBS; count++) {
      const number = Math.floor(Math.random() * this.#nameCount);
      enqueueMs += this.#enqueue([this.#place(this.hasTenants ? 10 * number : number)]);
      claimMs += this.#consume("acknowledge");
      if (this.#claimed.length !== 1) throw new Error("a claim got no job");
    }
    for (let count = 0; count < MEASURED_CHANGES && this.hasTenants; count++) {
      configureMs += this.#configure({ tenantConcurrency: 10 + count });
    }
    return {
      "enqueue": 1_000 * enqueueMs / MEASURED_JOBS,
      "complete and claim": 1_000 * claimMs / MEASURED_JOBS,
      ...this.hasTenants && { "change the settings": 1_000 * configureMs / MEASURED_CHANGES },
    };
  }

  #place(number: number): EnqueueOptions {
    const name = `name-${number % this.#nameCount}`;
    return this.hasTenants
      ? { tenant: name, group: `group-${Math.floor(number / this.#nameCount) % 10}` }
      : { group: name };
  }

  #configure(settings: QueueConfiguration): number {
    return this.#apply(encodeCommand("configureQueue", { ...QUEUE, changes: encodeConfiguration(settings) }));
  }

  #enqueue(jobs: readonly EnqueueOptions[]): number {
    const mutations = jobs.map((options) => createEnqueue("", "jobs", PAYLOAD, options));
    return this.#apply(encodeCommand("atomic", { database: "", checks: [], mutations }));
  }

  /** Settles the job that is claimed, and claims the next. */
  #consume(action: ClaimUpdate["action"]): number {
    const updates = this.#claimed.map((claim) => ({ ...claim, action, error: "" }));
    const idle = { consumer: 0, idleMs: 0, idleVersion: 0 };
    const command = encodeCommand("consume", {
      ...QUEUE,
      ...idle,
      updates,
      limit: 1,
      acceptsSuspect: false,
      ttlMs: 60_000,
    });
    const durationMs = this.#apply(command);
    this.#claimed = (this.#requests.createClaimReader(command)?.(this.#index) ?? []).map((entry) => (
      { id: QueueKeys.parseId(KEY_VALUE_PAIR.read(new ByteReader(entry)).key), claim: this.#index }
    ));
    return durationMs;
  }

  /** Returns how many milliseconds the command took. */
  #apply(command: Uint8Array): number {
    const startMs = performance.now();
    this.#machine.apply(command, { index: ++this.#index, digest: 0, timeMs: this.#index, elapsedMs: 0 });
    return performance.now() - startMs;
  }
}

/** Prints samples as lines of JSON. `scale` shrinks the large backlog. */
export function measureBacklogs(rounds: number, scale: number): void {
  for (const hasTenants of [false, true]) {
    const backlogs = [SMALL_JOBS, SMALL_JOBS * Math.ceil(scale * LARGE_JOBS / SMALL_JOBS)].map((count) =>
      new Backlog(count, hasTenants)
    );
    for (const backlog of backlogs) backlog.measure(); // warms up
    for (let round = 0; round < rounds; round++) backlogs.forEach(printSamples);
  }
}

function printSamples(backlog: Backlog): void {
  const jobs = `${backlog.jobCount.toLocaleString("en")} jobs waiting${
    backlog.hasTenants ? " in tenants" : ""
  }`;
  for (const [operation, value] of Object.entries(backlog.measure())) {
    const metric = { name: `State machine: ${operation}, ${jobs}`, unit: "µs", detail: true } as const;
    console.log(JSON.stringify({ metric, side: "drafty", value } satisfies Sample));
  }
}

if (import.meta.main) measureBacklogs(3, 1);
