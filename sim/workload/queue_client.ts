/**
 * A simulated producer, worker and operator of one queue. It sends the store's commands directly, so it can
 * do what the real consumer avoids, such as using a claim long after it has lapsed. `QueueChecker` checks the
 * log.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  type ClaimUpdate,
  computePayloadChecksum,
  decodeQueueMessage,
  DEFAULT_SETTINGS,
  type JobResult,
  KEY_VALUE_PAIR,
  MAX_LAPSES,
  type MessageId,
  type Mutation,
  MUTATION_DEFAULTS,
  type SettingChange,
  STORE_COMMANDS,
  type StoreCommands,
  type SubmitResponse,
} from "../../packraft/mod.ts";
import {
  createEnqueue,
  DEDUPLICATION_ENDS,
  encodePayload,
  type EnqueueOptions,
} from "../../src/calls/mod.ts";
import { formatJobId, QUEUE_STATES, QueueKeys } from "../../src/encodings/mod.ts";
import { CHECKED_QUEUE, decodeRecord } from "../checkers/queue_jobs.ts";
import type { EventQueue, Random } from "../platform/mod.ts";
import type { SimClient } from "./client.ts";
import { encodeOperation } from "./store_client.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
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
const OUTCOME_PREFIX = "outcome/";
/** More jobs than a command releases (100) when the job that they wait for ends. */
const FAN_OUT_JOBS = 120;
const FAN_OUT_CHANCE = 0.1;
/** The share of the clients that let a job fail by its lapses. */
const LAPSES_CHANCE = 0.3;
/** The share of the clients that let a child and its parent fail, and retry them. */
const FAILED_FLOW_CHANCE = 0.5;
const EMPTY: Uint8Array = new Uint8Array();
const NO_SETTINGS = Object.keys(DEFAULT_SETTINGS).map((name) => ({ name, value: 0 }) as SettingChange);
const ERROR_SUMMARY: JobResult = { json: encoder.encode('"summary"'), error: "" };
const THINK_MS = 60;
const ACTIONS: readonly ClaimUpdate["action"][] = [
  ...Array(6).fill("acknowledge"),
  ...["extend", "extend", "fail", "fail", "failPermanently", "postpone", "release", "releaseToFront"],
];

type Sender = Pick<SimClient, "id" | "submit" | "batch">;
type Claim = Pick<ClaimUpdate, "id" | "claim"> & { readonly outcomeKey?: string | undefined };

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
  /** The outcome keys of the last few jobs that it has enqueued with one. */
  #outcomeKeys = [OUTCOME_KEYS[0]!];
  /** The version of its last write of `EFFECT`. Those of the other clients make it outdated. */
  #effectVersion = 0;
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
      ...random.chance(LAPSES_CHANCE) ? this.#planLapses() : [],
      ...random.chance(FAILED_FLOW_CHANCE) ? this.#planFailedFlow() : [],
      ...random.chance(FAN_OUT_CHANCE) ? this.#planFanOut() : [],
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
    else if (roll < 0.82) this.#consume();
    else if (roll < 0.845) this.#changeOne(random.pick(["retry", "delete"] as const), random.pick(this.#ids));
    else if (roll < 0.85) this.#enqueue([{ ...EFFECT, key: encoder.encode(random.pick(this.#outcomeKeys)) }]);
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

  #changeOne(action: "retry" | "delete", id: MessageId): void {
    this.#submit("changeMessages", { ...QUEUE, action, state: "any", ids: [id], limit: 1 });
  }

  /**
   * Completes a job in a transaction, or fences a write with it, perhaps after it has settled the job. If the
   * transaction's check fails, the job goes on.
   */
  #useClaim(): void {
    const random = this.#random;
    const claim = random.pick(random.chance(0.3) ? this.#settledClaims : this.#claims);
    const completes = random.chance(0.5);
    const claims = [{ ...claim, queue: QUEUE.queue, completes, ...this.#randomResult() }];
    const checks = random.chance(0.3) ? [{ key: EFFECT.key, version: this.#effectVersion }] : [];
    const handOver = claim.outcomeKey && { outcome: { key: claim.outcomeKey, ttlMs: 60_000 } };
    const successors = [
      ...handOver && random.chance(0.7) ? [this.#randomJob(handOver)] : [],
      ...random.chance(0.4) ? [this.#randomJob()] : [],
    ];
    if (completes) this.#settle(claim);
    this.#submit(
      "atomic",
      { database: "", checks, mutations: [EFFECT, ...successors], claims },
      (response) => {
        const { status } = ATOMIC_RESULT.read(new ByteReader(response.result));
        if (status === "done") this.#effectVersion = response.index;
        if (status === "checkFailed" && completes) this.#claims.push(claim);
      },
    );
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
    const name = random.chance(0.3) ? { prefix: OUTCOME_PREFIX } : { key: random.pick(OUTCOME_KEYS) };
    const job: EnqueueOptions = {
      tenant: random.pick(TENANTS) || undefined,
      group: random.pick(GROUPS) || undefined,
      priority: random.pick([0, 0, 0, 1, -1]),
      deduplication: random.chance(0.4) ? { id: random.pick(["x", "y"]), until, replace } : undefined,
      delayMs: random.pick([0, 0, 0, 300]),
      outcome: random.chance(0.3) ? { ...name, ttlMs: random.pick([300, 60_000, 60_000]) } : undefined,
      keysIfUndelivered: random.chance(0.1) ? ["dead-letter"] : [],
      ...options,
    };
    const waits = options === undefined && !replace && random.chance(0.25);
    return createJob(waits ? this.#addWait(job) : job, random.below(MAX_PAYLOAD));
  }

  /** Makes a job wait for up to three recent ones, some of which have ended or lost their keys. */
  #addWait(job: EnqueueOptions): EnqueueOptions {
    const random = this.#random;
    const keys = Array.from({ length: 1 + random.below(3) }, () => random.pick(this.#outcomeKeys))
      .filter((key) => key !== job.outcome?.key);
    return { ...job, delayMs: undefined, after: { keys, timeoutMs: random.pick([500, 60_000, 60_000]) } };
  }

  /** The steps with which a job fails by its lapses. It keeps those claims, and so uses them late. */
  #planLapses(): (() => void)[] {
    const job = () =>
      this.#randomJob({ priority: 3, group: undefined, deduplication: undefined, delayMs: 0 });
    const claim = () =>
      this.#submit("consume", { ...this.#createConsume(1), acceptsSuspect: true, ttlMs: 1 });
    return [() => this.#enqueue([job()]), ...Array(MAX_LAPSES).fill(claim)];
  }

  /** The steps with which a child and then its parent fail, and are retried together or in either order. */
  #planFailedFlow(): (() => void)[] {
    const random = this.#random;
    const key = `flow-${this.#client.id}`;
    const child = createJob({ priority: 4, outcome: { key, ttlMs: 60_000 } });
    const after = { keys: [key], timeoutMs: random.pick([500, 60_000]) };
    const parent = createJob({ priority: 4, group: random.pick(GROUPS) || undefined, after });
    const failed: MessageId[] = [];
    const claim = () => this.#submit("consume", { ...this.#createConsume(1), ttlMs: 2_000 });
    const fail = () => {
      const updates = this.#claims.splice(-1).map((each): ClaimUpdate => ({
        ...each,
        action: "failPermanently",
        error: "",
      }));
      failed.push(...updates.map(({ id }) => id));
      this.#submit("consume", { ...this.#createConsume(0), updates });
    };
    const retry = () => {
      if (failed.length > 0 && random.chance(0.5)) {
        for (const id of random.chance(0.7) ? failed : failed.reverse()) this.#changeOne("retry", id);
      } else {
        this.#submit("changeMessages", { ...QUEUE, action: "retry", state: "failed", ids: [], limit: 10 });
      }
    };
    return [() => this.#enqueue([child, parent]), claim, fail, claim, fail, retry];
  }

  /** The steps with which a job ends that has more waiters than one command releases. Its key may be taken again. */
  #planFanOut(): (() => void)[] {
    const random = this.#random;
    const key = random.pick(OUTCOME_KEYS);
    const child = createJob({ tenant: "f", delayMs: 60_000, outcome: { key, ttlMs: 60_000 } });
    const waiter = createJob({ tenant: "f", group: "a", after: { keys: [key], timeoutMs: 60_000 } });
    return [
      () => this.#enqueue([child, ...Array(FAN_OUT_JOBS).fill(waiter)]),
      () => {
        this.#changeOne("delete", this.#ids[0]!);
        if (random.chance(0.5)) this.#enqueue([child]);
      },
      () => this.#consume(),
      () => this.#submit("purge", { ...QUEUE, tenant: encoder.encode("f"), group: EMPTY, state: "any" }),
    ];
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
      return { ...claim, action, error: "expected", ...action === "postpone" && { delayMs: 200 } };
    });
    const action = updates[0]?.action;
    const result = action === "acknowledge"
      ? this.#randomResult()
      : action === "fail"
      ? ERROR_SUMMARY
      : undefined;
    const results = result && random.chance(0.5) ? [{ position: 0, ...result }] : [];
    this.#submit("consume", { ...this.#createConsume(limit), updates, results });
  }

  #createConsume(limit: number): StoreCommands["consume"] {
    const random = this.#random;
    const idle = { consumer: this.#client.id, idleMs: 0, idleVersion: 0 };
    const ttlMs = random.pick([100, 2_000]);
    return { ...QUEUE, ...idle, updates: [], limit, acceptsSuspect: random.chance(0.3), ttlMs };
  }

  #submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    onResult?: (response: SubmitResponse) => void,
  ): void {
    const { number, schema } = STORE_COMMANDS[name];
    this.#inFlight++;
    this.#client.submit(encodeOperation(number, schema, fields), (response) => {
      if (--this.#inFlight === 0) this.start();
      if (response === "unknown") return;
      if (response.type === "SubmitResponse") {
        onResult?.(response);
        if ("mutations" in fields && fields.mutations[0]!.kind === "enqueue") {
          this.#remember({ version: response.index, position: 0 }, fields.mutations[0]!);
        }
      }
      if (response.type !== "ClaimResponse") return;
      for (const message of response.messages) {
        const { key, value } = KEY_VALUE_PAIR.read(new ByteReader(message));
        const id = QueueKeys.parseId(key);
        const outcome = decodeRecord(value).controls?.outcome;
        this.#ids.push(id);
        this.#claims.push({ id, claim: response.index, outcomeKey: outcome && decoder.decode(outcome.key) });
      }
    });
  }

  /** Notes a job that it has tried to enqueue, for later actions. */
  #remember(id: MessageId, { value }: Mutation): void {
    const message = decodeQueueMessage(value)!;
    const outcome = message.controls?.outcome;
    this.#ids = [id, ...this.#ids.slice(0, 3)];
    this.#checksums.set(id, computePayloadChecksum(message));
    if (outcome === undefined) return;
    const key = decoder.decode(outcome.key) + (outcome.isPrefix ? formatJobId(id) : "");
    this.#outcomeKeys = [key, ...this.#outcomeKeys.slice(0, 2)];
  }
}
