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
  computePayloadChecksum,
  decodeQueueMessage,
  KEY_VALUE_PAIR,
  type MessageId,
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
import { QUEUE_STATES, QueueKeys } from "../../src/encodings/mod.ts";
import { CHECKED_QUEUE } from "../checkers/queue_jobs.ts";
import type { EventQueue, Random } from "../platform/mod.ts";
import type { SimClient } from "./client.ts";
import { encodeOperation } from "./store_client.ts";

const encoder = new TextEncoder();
export const QUEUE = { database: "", queue: encoder.encode(CHECKED_QUEUE) };
const TENANTS = ["", "s", "t"];
const GROUPS = ["", "a", "b"];
const MAX_PAYLOAD = 1_000_000;
/** More jobs than one entry makes ready (500), and than two entries free after a purge (250 each). */
export const FLOOD_JOBS = 600;
/** The share of the clients that cause a flood. It is low because each of its jobs is checked at every entry. */
const FLOOD_CHANCE = 0.05;
const THINK_MS = 60;
const ACTIONS: readonly ClaimUpdate["action"][] = [
  ...Array(6).fill("acknowledge"),
  ...["extend", "extend", "fail", "fail", "failPermanently", "postpone", "release", "releaseToFront"],
];

/**
 * An enqueue to the checked queue, of a job that is retried once.
 *
 * @param target a job whose message to replace instead
 */
export function createJob(
  options: EnqueueOptions,
  message = 0,
  target?: Parameters<typeof createEnqueue>[4],
): Mutation {
  const payload = encodePayload(message);
  return createEnqueue("", CHECKED_QUEUE, payload, { backoffScheduleMs: [200], ...options }, target);
}

export class QueueClient {
  readonly #events: EventQueue;
  readonly #client: SimClient;
  readonly #random: Random;
  /** The claims that it has not settled, some of which have lapsed. */
  readonly #claims: Pick<ClaimUpdate, "id" | "claim">[] = [];
  /** The last few jobs that it has enqueued or claimed. */
  #ids: MessageId[] = [{ version: 1, position: 0 }];
  /** Of the payloads with which it has enqueued those jobs. A change makes one outdated. */
  readonly #checksums = new WeakMap<MessageId, number>();
  readonly #floodSteps: (() => void)[];
  #actionsBeforeFlood: number;
  #isStopped = false;

  constructor(events: EventQueue, client: SimClient, random: Random) {
    this.#events = events;
    this.#client = client;
    this.#random = random;
    this.#floodSteps = random.chance(FLOOD_CHANCE) ? this.#planFlood() : [];
    this.#actionsBeforeFlood = 10 + random.below(30);
  }

  start(): void {
    const isFlooding = this.#floodSteps.length > 0 && this.#actionsBeforeFlood < 0;
    this.#events.after(
      isFlooding ? 0 : this.#random.between(0, 2 * THINK_MS),
      () => this.#isStopped || this.#act(),
    );
  }

  stop(): void {
    this.#isStopped = true;
  }

  #act(): void {
    const random = this.#random;
    const roll = random.next();
    const tenant = encoder.encode(random.pick(TENANTS));
    const group = encoder.encode(random.pick(GROUPS));
    if (this.#floodSteps.length > 0 && --this.#actionsBeforeFlood < 0) this.#floodSteps.shift()!();
    else if (roll < 0.23) this.#enqueue(Array.from({ length: 1 + random.below(3) }, () => this.#randomJob()));
    else if (roll < 0.27) {
      this.#enqueue([createJob({}, random.below(MAX_PAYLOAD), this.#pickTarget(roll < 0.25))]);
    } else if (roll < 0.85) this.#consume();
    else if (roll < 0.95) this.#configure(tenant);
    else if (roll < 0.97) {
      const action = random.pick(["retry", "delete"] as const);
      this.#submit("changeMessages", { ...QUEUE, action, state: "failed", ids: [], limit: 2 });
    } else if (roll < 0.975 && tenant.length > 0) this.#submit("retryTenant", { ...QUEUE, tenant, limit: 2 });
    else {
      const state = random.pick(["any", ...QUEUE_STATES] as const);
      if (roll < 0.985 && group.length > 0) this.#submit("purgeGroup", { ...QUEUE, group, state, limit: 5 });
      else this.#submit("purge", { ...QUEUE, tenant, group, state });
    }
  }

  #pickTarget(isConditional: boolean): { id: MessageId; checksum: number | undefined } {
    const id = this.#random.pick(this.#ids);
    return { id, checksum: isConditional ? this.#checksums.get(id) ?? 0 : undefined };
  }

  #enqueue(mutations: Mutation[]): void {
    this.#submit("atomic", { database: "", checks: [], mutations });
  }

  #randomJob(options?: EnqueueOptions): Mutation {
    const random = this.#random;
    const until = random.pick(DEDUPLICATION_ENDS);
    const replace = until === "started" && random.chance(0.6);
    return createJob({
      tenant: random.pick(TENANTS) || undefined,
      group: random.pick(GROUPS) || undefined,
      priority: random.pick([0, 0, 0, 1, -1]),
      deduplication: random.chance(0.4) ? { id: random.pick(["x", "y"]), until, replace } : undefined,
      delayMs: random.pick([0, 0, 0, 300]),
      ...options,
    }, random.below(MAX_PAYLOAD));
  }

  /**
   * The steps of a flood, in which more jobs fall due, and are then purged, than the store handles in one
   * entry. Other commands meet that work half done.
   */
  #planFlood(): (() => void)[] {
    const random = this.#random;
    const scope = { tenant: random.pick(TENANTS) || undefined, deduplication: undefined, delayMs: 1 };
    const tenant = encoder.encode(random.chance(0.5) ? scope.tenant : "");
    const state = random.pick(["any", "ready"] as const);
    const purge = () => this.#submit("purge", { ...QUEUE, tenant, group: new Uint8Array(), state });
    return [
      () => this.#enqueue(Array.from({ length: FLOOD_JOBS }, () => this.#randomJob(scope))),
      () => this.#enqueue(GROUPS.map(() => this.#randomJob({ ...scope, delayMs: 0 }))),
      purge,
      () => random.chance(0.5) ? this.#consume() : this.#enqueue([this.#randomJob(), this.#randomJob()]),
      purge, // in case the first was lost
    ];
  }

  /** @param tenant empty for the queue */
  #configure(tenant: Uint8Array): void {
    const random = this.#random;
    const max = random.pick([0, 0, 3]);
    const windowMs = max && random.pick([500, 800]);
    const queueChanges: SettingChange[][] = [
      [{ name: "concurrency", value: random.pick([0, 2, 3]) }],
      [{ name: "groupConcurrency", value: random.pick([0, 2]) }],
      [{ name: "rateMax", value: max }, { name: "rateWindowMs", value: windowMs }],
    ];
    const changes = random.pick<SettingChange[]>([
      [{ name: "isPaused", value: random.pick([0, 0, 0, 1]) }],
      [{ name: "pauseMs", value: random.pick([100, 1_000]) }],
      [{ name: "tenantConcurrency", value: random.pick([0, 1, 2]) }],
      [{ name: "tenantRateMax", value: max && 1 }, { name: "tenantRateWindowMs", value: windowMs }],
      [{ name: "tenantMaxJobs", value: random.pick([0, 0, 5]) }],
      ...tenant.length === 0 ? queueChanges : [],
    ]);
    if (tenant.length === 0) this.#submit("configureQueue", { ...QUEUE, changes });
    else this.#submit("configureTenant", { ...QUEUE, tenant, changes });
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
    const limit = random.below(this.#claims.length > 2 ? 1 : 4);
    this.#submit("consume", {
      ...QUEUE,
      ...idle,
      updates,
      limit,
      acceptsSuspect: random.chance(0.3),
      ttlMs: random.pick([100, 2_000]),
    });
  }

  #submit<Name extends keyof StoreCommands>(name: Name, fields: StoreCommands[Name]): void {
    const { number, schema } = STORE_COMMANDS[name];
    this.#client.submit(encodeOperation(number, schema, fields), (response) => {
      this.start();
      if (response === "unknown") return;
      if (response.type === "SubmitResponse" && "mutations" in fields) {
        const id = { version: response.index, position: 0 };
        this.#ids = [id, ...this.#ids.slice(0, 3)];
        this.#checksums.set(id, computePayloadChecksum(decodeQueueMessage(fields.mutations[0]!.value)!));
      }
      if (response.type !== "ClaimResponse") return;
      for (const message of response.messages) {
        const { key } = KEY_VALUE_PAIR.read(new ByteReader(message));
        this.#ids.push(QueueKeys.parseId(key));
        this.#claims.push({ id: QueueKeys.parseId(key), claim: response.index });
      }
    });
  }
}
