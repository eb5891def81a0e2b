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
  DEFAULT_SETTINGS,
  type JobResult,
  KEY_VALUE_PAIR,
  type MessageId,
  type Mutation,
  MUTATION_DEFAULTS,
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
/** More groups than a change of settings reaches in its own entry (64). */
export const CROWD_GROUPS = 100;
const CROWD_CHANCE = 0.1;
/** There are few, so that later jobs take them over. */
export const OUTCOME_KEYS = Array.from({ length: 12 }, (_, at) => `outcome-${at}`);
const EMPTY: Uint8Array = new Uint8Array();
const NO_SETTINGS = Object.keys(DEFAULT_SETTINGS).map((name) => ({ name, value: 0 }) as SettingChange);
const THINK_MS = 60;
const ACTIONS: readonly ClaimUpdate["action"][] = [
  ...Array(6).fill("acknowledge"),
  ...["extend", "extend", "fail", "fail", "failPermanently", "postpone", "release", "releaseToFront"],
];

type Sender = Pick<SimClient, "id" | "submit" | "batch">;
type Claim = Pick<ClaimUpdate, "id" | "claim">;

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

/** A write for a transaction that needs a claim. */
export const EFFECT: Mutation = { ...MUTATION_DEFAULTS, kind: "set", key: encoder.encode("effect") };

export class QueueClient {
  readonly #events: EventQueue;
  readonly #client: Sender;
  readonly #random: Random;
  /** The claims that it has not settled, some of which have lapsed. */
  #claims: Claim[] = [];
  /** The last few that it has settled. */
  #settledClaims: Claim[] = [{ id: { version: 1, position: 0 }, claim: 1 }];
  /** The last few jobs that it has enqueued or claimed. */
  #ids: MessageId[] = [{ version: 1, position: 0 }];
  /** Of the payloads with which it has enqueued those jobs. A change makes one outdated. */
  readonly #checksums = new WeakMap<MessageId, number>();
  /** Planned actions, which follow each other without a pause. */
  readonly #script: (() => void)[];
  #actionsBeforeScript: number;
  #inFlight = 0;
  #isStopped = false;

  constructor(events: EventQueue, client: Sender, random: Random) {
    this.#events = events;
    this.#client = client;
    this.#random = random;
    this.#script = [
      ...random.chance(CROWD_CHANCE) ? this.#planCrowd() : [],
      ...random.chance(FLOOD_CHANCE) ? this.#planFlood() : [],
    ];
    this.#actionsBeforeScript = 10 + random.below(30);
  }

  start(): void {
    const isScripted = this.#script.length > 0 && this.#actionsBeforeScript < 0;
    this.#events.after(
      isScripted ? 0 : this.#random.between(0, 2 * THINK_MS),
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
    if (this.#script.length > 0 && --this.#actionsBeforeScript < 0) this.#client.batch(this.#script.shift()!);
    else if (roll < 0.23) this.#enqueue(Array.from({ length: 1 + random.below(3) }, () => this.#randomJob()));
    else if (roll < 0.27) {
      this.#enqueue([createJob({}, random.below(MAX_PAYLOAD), this.#pickTarget(roll < 0.25))]);
    } else if (roll < 0.37 && this.#claims.length > 0) this.#useClaim();
    else if (roll < 0.85) this.#consume();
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

  /** Completes a job in a transaction, or fences a write with it, perhaps after it has settled the job. */
  #useClaim(): void {
    const random = this.#random;
    const claim = random.pick(random.chance(0.3) ? this.#settledClaims : this.#claims);
    const completes = random.chance(0.5);
    const claims = [{ ...claim, queue: QUEUE.queue, completes, ...this.#randomResult() }];
    if (completes) this.#settle(claim);
    const mutations = [EFFECT, ...random.chance(0.4) ? [this.#randomJob()] : []];
    this.#submit("atomic", { database: "", checks: [], mutations, claims });
  }

  #settle(claim: Claim): void {
    this.#claims = this.#claims.filter((each) => each !== claim);
    this.#settledClaims = [claim, ...this.#settledClaims.slice(0, 3)];
  }

  #randomResult(): JobResult {
    return { json: encoder.encode(this.#random.pick(["", `${this.#random.below(MAX_PAYLOAD)}`])), error: "" };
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
      outcome: random.chance(0.25)
        ? { key: random.pick(OUTCOME_KEYS), ttlMs: random.pick([300, 60_000]) }
        : undefined,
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
    const purge = () => this.#submit("purge", { ...QUEUE, tenant, group: EMPTY, state });
    const other = encoder.encode(scope.tenant === "t" ? "s" : "t");
    return [
      () => this.#enqueue(Array.from({ length: FLOOD_JOBS }, () => this.#randomJob(scope))),
      () => this.#enqueue(GROUPS.map(() => this.#randomJob({ ...scope, delayMs: 0 }))),
      () => {
        purge();
        this.#submit("purge", {
          ...QUEUE,
          tenant: other,
          group: EMPTY,
          state: random.pick(["any", "claimed"] as const),
        });
        this.#consume();
      },
      () => random.chance(0.5) ? this.#consume() : this.#enqueue([this.#randomJob(), this.#randomJob()]),
      purge, // in case the first was lost
    ];
  }

  /**
   * The steps with which the settings change again before they have reached every group. The crowd's tenant is
   * visited before "s" and "t".
   */
  #planCrowd(): (() => void)[] {
    const configure = (name: SettingChange["name"], value: number) =>
      this.#submit("configureQueue", { ...QUEUE, changes: [{ name, value }] });
    const crowd = Array.from(
      { length: CROWD_GROUPS },
      (_, at) => createJob({ tenant: "m", group: `${at}`, delayMs: 60_000 }),
    );
    const pair = Array(2).fill(createJob({ tenant: "t", group: "b", priority: 2 }));
    return [
      () => this.#submit("configureQueue", { ...QUEUE, changes: NO_SETTINGS }),
      () => this.#enqueue([...crowd, ...pair]),
      () => this.#consume(1),
      () => {
        configure("groupConcurrency", 2);
        for (let count = this.#random.below(4); count > 0; count--) configure("tenantMaxJobs", 1_000 + count);
        this.#consume(1);
      },
      () => this.#submit("purge", { ...QUEUE, tenant: encoder.encode("m"), group: EMPTY, state: "any" }),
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

  #consume(limit = this.#random.below(this.#claims.length > 3 ? 1 : 4)): void {
    const random = this.#random;
    const updates = (this.#claims.length > 0 ? [random.pick(this.#claims)] : []).map((claim): ClaimUpdate => {
      const action = random.pick(ACTIONS);
      if (action !== "extend") this.#settle(claim);
      return { ...claim, action, error: "", ...action === "postpone" && { delayMs: 200 } };
    });
    const hasResult = updates[0]?.action === "acknowledge" && random.chance(0.5);
    const idle = { consumer: this.#client.id, idleMs: 0, idleVersion: 0 };
    this.#submit("consume", {
      ...QUEUE,
      ...idle,
      updates,
      results: hasResult ? [{ position: 0, ...this.#randomResult() }] : [],
      limit,
      acceptsSuspect: random.chance(0.3),
      ttlMs: random.pick([100, 2_000]),
    });
  }

  #submit<Name extends keyof StoreCommands>(name: Name, fields: StoreCommands[Name]): void {
    const { number, schema } = STORE_COMMANDS[name];
    this.#inFlight++;
    this.#client.submit(encodeOperation(number, schema, fields), (response) => {
      if (--this.#inFlight === 0) this.start();
      if (response === "unknown") return;
      if (response.type === "SubmitResponse" && "mutations" in fields && fields.mutations[0] !== EFFECT) {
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
