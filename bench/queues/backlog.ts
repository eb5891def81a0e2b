/**
 * What an enqueue and a claim cost the state machine with a small backlog and with a large one. Half of each
 * backlog is in one blocked group, and the rest is in groups of five. Neither cost may grow with the backlog.
 *
 * @module
 */
import { ByteReader, type ClaimUpdate, KEY_VALUE_PAIR } from "../../packraft/mod.ts";
import { createEnqueue, encodePayload } from "../../src/calls/mod.ts";
import { encodeCommand } from "../../src/calls/store_calls.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import { KeyValueRequests } from "../../src/kv/key_value_requests.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import type { Sample } from "../suite/measurement.ts";

const SMALL_JOBS = 1_000;
const LARGE_JOBS = 1_000_000;
const MEASURED_JOBS = 10_000;
const BATCH_JOBS = 500;
const PAYLOAD = encodePayload("x".repeat(200));
const QUEUE = { database: "", queue: new TextEncoder().encode("jobs") };

class Backlog {
  readonly #machine = new KeyValueMachine();
  readonly #requests = new KeyValueRequests(this.#machine);
  readonly #groupCount: number;
  #index = 0;
  #claimed: Pick<ClaimUpdate, "id" | "claim">[] = [];

  constructor(readonly jobCount: number) {
    this.#groupCount = jobCount / 10;
    this.#enqueue(["blocked"]);
    this.#consume("acknowledge");
    this.#consume("failPermanently");
    for (let first = 0; first < jobCount; first += BATCH_JOBS) {
      this.#enqueue(
        Array.from({ length: BATCH_JOBS }, (_, at) => at % 2 ? "blocked" : this.#nameGroup((first + at) / 2)),
      );
    }
  }

  /** Enqueues, claims and completes jobs one by one, so that the backlog keeps its size. */
  measure(): { readonly enqueueUs: number; readonly claimUs: number } {
    let [enqueueMs, claimMs] = [0, 0];
    for (let count = 0; count < MEASURED_JOBS; count++) {
      enqueueMs += this.#enqueue([this.#nameGroup(Math.floor(Math.random() * this.#groupCount))]);
      claimMs += this.#consume("acknowledge");
      if (this.#claimed.length !== 1) throw new Error("a claim got no job");
    }
    return { enqueueUs: 1_000 * enqueueMs / MEASURED_JOBS, claimUs: 1_000 * claimMs / MEASURED_JOBS };
  }

  #nameGroup(number: number): string {
    return `group-${number % this.#groupCount}`;
  }

  #enqueue(groups: readonly string[]): number {
    const mutations = groups.map((group) => createEnqueue("", "jobs", PAYLOAD, { group }));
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
  const backlogs = [SMALL_JOBS, SMALL_JOBS * Math.ceil(scale * LARGE_JOBS / SMALL_JOBS)].map((count) =>
    new Backlog(count)
  );
  for (const backlog of backlogs) backlog.measure(); // warms up
  for (let round = 0; round < rounds; round++) {
    for (const backlog of backlogs) {
      const { enqueueUs, claimUs } = backlog.measure();
      for (const [operation, value] of [["enqueue", enqueueUs], ["complete and claim", claimUs]] as const) {
        const name = `State machine: ${operation}, ${backlog.jobCount.toLocaleString("en")} jobs waiting`;
        console.log(
          JSON.stringify(
            { metric: { name, unit: "µs", detail: true }, side: "drafty", value } satisfies Sample,
          ),
        );
      }
    }
  }
}

if (import.meta.main) measureBacklogs(3, 1);
