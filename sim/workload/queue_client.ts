/**
 * A simulated producer, worker and operator of one queue. It sends the store's commands directly, so it can
 * do what the real consumer avoids, such as using a claim long after it has lapsed. `QueueChecker` checks the
 * log.
 *
 * @module
 */
import {
  ByteReader,
  type ClaimUpdate,
  KEY_VALUE_PAIR,
  type Mutation,
  type SettingChange,
  STORE_COMMANDS,
  type StoreCommands,
} from "../../packraft/mod.ts";
import {
  createEnqueue,
  DEDUPLICATION_ENDS,
  encodePayload,
  type EnqueueOptions,
} from "../../src/calls/mod.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import { CHECKED_QUEUE } from "../checkers/queue_checker.ts";
import type { EventQueue, Random } from "../platform/mod.ts";
import type { SimClient } from "./client.ts";
import { encodeOperation } from "./store_client.ts";

const encoder = new TextEncoder();
export const QUEUE = { database: "", queue: encoder.encode(CHECKED_QUEUE) };
const GROUPS = ["a", "b", "c"];
const THINK_MS = 60;
const ACTIONS: readonly ClaimUpdate["action"][] = [
  ...Array(6).fill("acknowledge"),
  ...["extend", "extend", "fail", "fail", "failPermanently", "postpone", "release", "releaseToFront"],
];

/** An enqueue to the checked queue, of a job that is retried once. */
export function createJob(options: EnqueueOptions): Mutation {
  return createEnqueue("", CHECKED_QUEUE, encodePayload(0), { backoffScheduleMs: [200], ...options });
}

export class QueueClient {
  readonly #events: EventQueue;
  readonly #client: SimClient;
  readonly #random: Random;
  /** The claims that it has not settled, some of which have lapsed. */
  readonly #claims: Pick<ClaimUpdate, "id" | "claim">[] = [];
  #isStopped = false;

  constructor(events: EventQueue, client: SimClient, random: Random) {
    this.#events = events;
    this.#client = client;
    this.#random = random;
  }

  start(): void {
    this.#events.after(this.#random.between(0, 2 * THINK_MS), () => this.#isStopped || this.#act());
  }

  stop(): void {
    this.#isStopped = true;
  }

  #act(): void {
    const random = this.#random;
    const roll = random.next();
    if (roll < 0.2) {
      const mutations = Array.from({ length: 1 + random.below(2) }, () => this.#randomEnqueue());
      this.#submit("atomic", { database: "", checks: [], mutations });
    } else if (roll < 0.85) this.#consume();
    else if (roll < 0.93) this.#submit("configureQueue", { ...QUEUE, changes: this.#randomChanges() });
    else if (roll < 0.97) {
      const action = random.pick(["retry", "delete"] as const);
      this.#submit("changeMessages", { ...QUEUE, action, state: "failed", ids: [], limit: 2 });
    } else {
      const state = random.pick(["any", "claimed", "delayed"] as const);
      this.#submit("purgeGroup", { ...QUEUE, group: encoder.encode(random.pick(GROUPS)), state, limit: 5 });
    }
  }

  #randomEnqueue(): Mutation {
    const random = this.#random;
    return createJob({
      group: random.pick(["", ...GROUPS]) || undefined,
      priority: random.pick([0, 0, 1, -1]),
      deduplication: random.chance(0.5)
        ? { id: random.pick(["x", "y"]), until: random.pick(DEDUPLICATION_ENDS) }
        : undefined,
      delayMs: random.pick([0, 0, 0, 300]),
    });
  }

  #randomChanges(): SettingChange[] {
    const random = this.#random;
    const rateMax = random.pick([0, 0, 3]);
    return random.pick<SettingChange[]>([
      [{ name: "isPaused", value: random.pick([0, 0, 0, 1]) }],
      [{ name: "concurrency", value: random.pick([0, 2, 3]) }],
      [{ name: "groupConcurrency", value: random.pick([0, 0, 2]) }],
      [{ name: "rateMax", value: rateMax }, { name: "rateWindowMs", value: rateMax && 500 }],
    ]);
  }

  #consume(): void {
    const random = this.#random;
    const updates = this.#claims.splice(random.below(this.#claims.length || 1), 1)
      .map((claim) => ({ ...claim, action: random.pick(ACTIONS), error: "" }))
      .map((update) => update.action === "postpone" ? { ...update, delayMs: 200 } : update);
    this.#claims.push(
      ...updates.filter(({ action }) => action === "extend").map(({ id, claim }) => ({ id, claim })),
    );
    const idle = { consumer: this.#client.id, idleMs: 0, idleVersion: 0 };
    const limit = random.below(this.#claims.length > 2 ? 1 : 3);
    this.#submit("consume", {
      ...QUEUE,
      ...idle,
      updates,
      limit,
      acceptsSuspect: true,
      ttlMs: random.pick([100, 2_000]),
    });
  }

  #submit<Name extends keyof StoreCommands>(name: Name, fields: StoreCommands[Name]): void {
    const { number, schema } = STORE_COMMANDS[name];
    this.#client.submit(encodeOperation(number, schema, fields), (response) => {
      this.start();
      if (response === "unknown" || response.type !== "ClaimResponse") return;
      for (const message of response.messages) {
        const { key } = KEY_VALUE_PAIR.read(new ByteReader(message));
        this.#claims.push({ id: QueueKeys.parseId(key), claim: response.index });
      }
    });
  }
}
