/**
 * Random queue commands and queries, up to `LEVEL.outcomes`, as bytes that any build can apply.
 *
 * @module
 */
import {
  type ClaimUpdate,
  LEVEL,
  MAX_PRIORITY,
  type MessageId,
  type Mutation,
  NO_JOB_RESULT,
  QUEUE_DATABASE,
  type QueueName,
  type SettingChange,
} from "../../../packraft/mod.ts";
import type { Random } from "../../../sim/platform/mod.ts";
import {
  formatJobId,
  type JobLocation,
  QUEUE_STATES,
  queueKeyPrefix,
  QueueKeys,
  type QueueState,
  tuplePrefixRange,
} from "../../../src/encodings/mod.ts";
import type { KeyValueMachine } from "../../../src/kv/mod.ts";
import { isSubqueued } from "../../../src/kv/queues/records.ts";
import { bytes } from "../../support/kv/commands.ts";
import {
  atomic,
  decodeReadResults,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  queueMessage,
  range,
} from "../../support/kv/store_commands.ts";

/** Most commands go to the first queue. The second one's keys start like the first one's. */
const QUEUES = ["jobs", "jobs", "jobs", "jobs", "jobs\0"];
const TENANTS = ["a", "b\0", "c".repeat(130)];
const GROUPS = ["g", "h\0"];
const ACTIONS: readonly ClaimUpdate["action"][] = [
  "acknowledge",
  "fail",
  "extend",
  "release",
  "failPermanently",
  "releaseToFront",
  "postpone",
];
const RESULTS = [
  NO_JOB_RESULT,
  { json: bytes('"text"'), error: "" },
  { ...NO_JOB_RESULT, error: "too large" },
];
const OUTCOME_KEYS = ["o", "o1", "o2"];
const UNKNOWN_ID: MessageId = { version: 1, position: 0 };
const NO_BYTES = new Uint8Array();

export class RandomQueueCommands {
  /** Recent claims, whether or not they still hold. */
  #claims: JobLocation[] = [];
  /** The version at which each consumer last asked for messages. */
  readonly #idleVersions = new Map<number, number>();

  /** @param machine where the ids of messages and claims are looked up */
  constructor(readonly random: Random, readonly machine: KeyValueMachine) {}

  /** @param version the version at which the command will be applied */
  createCommand(version: number): Uint8Array {
    const { random } = this;
    const name = this.#pickQueue();
    const [tenant, group] = [bytes(random.pick(TENANTS)), bytes(random.pick(GROUPS))];
    const state = random.pick([...QUEUE_STATES, "any"] as const);
    const limit = random.pick([1, 250]);
    const enqueue = (count: number) =>
      atomic(Array.from({ length: count }, () => this.#createEnqueue(count)));
    const common = [
      () => enqueue(random.pick([1, 1, 5])),
      () => this.#createConsume(name, version),
      () => this.#createConsume(name, version),
    ];
    const occasional = [
      // Enough for purges and changes of settings to take several entries.
      () => enqueue(random.pick([40, 700])),
      () => {
        const value = queueMessage({ value: bytes("new") }, {}, { ids: [this.#pickId(name)], writable: [] });
        return atomic([mutation("enqueue", "", value, { key: name.queue })]);
      },
      () => {
        const action = random.pick(["delete", "retry"] as const);
        const ids = random.chance(0.7) ? [this.#pickId(name)] : [];
        return encodeStoreCommand("changeMessages", { ...name, action, state, ids, limit });
      },
      () => this.#createClaimedTransaction(name),
      () => this.#createClaimedTransaction(name),
      () =>
        random.chance(0.1) ? encodeStoreCommand("dropDatabase", { database: QUEUE_DATABASE }) : enqueue(1),
      // As a client drops a database's queues.
      () =>
        random.chance(0.1)
          ? encodeStoreCommand("deleteRange", {
            database: QUEUE_DATABASE,
            ...tuplePrefixRange(queueKeyPrefix("")),
          })
          : enqueue(1),
      () => encodeStoreCommand("purgeGroup", { ...name, group, state, limit }),
      () =>
        encodeStoreCommand("purge", {
          ...name,
          tenant: random.pick([tenant, NO_BYTES]),
          group: random.pick([group, NO_BYTES]),
          state: random.chance(0.2) ? "none" : state,
        }),
      () => encodeStoreCommand("retryTenant", { ...name, tenant, limit }),
      () => encodeStoreCommand("configureQueue", { ...name, changes: this.#createChanges("queue") }),
      () => encodeStoreCommand("configureQueue", { ...name, changes: this.#createChanges("tenant") }),
      () =>
        encodeStoreCommand("configureTenant", { ...name, tenant, changes: this.#createChanges("tenant") }),
    ];
    return random.pick(random.chance(0.6) ? common : occasional)();
  }

  /** Any query but `queueMessage` and `queueStats`, which report fewer isolations than the last release does. */
  createQuery(): Uint8Array {
    const { random } = this;
    const name = this.#pickQueue();
    const [tenant, group] = [bytes(random.pick(TENANTS)), bytes(random.pick(GROUPS))];
    const state = random.pick(QUEUE_STATES);
    const page = {
      ...name,
      state,
      start: NO_BYTES,
      reverse: random.chance(0.3),
      limit: 20,
      upToVersion: 1e9,
    };
    const groups = { ...name, onlyBlocked: random.chance(0.5), limit: 5 };
    return random.pick([
      () => encodeStoreQuery("queueMessages", page),
      () => encodeStoreQuery("groupMessages", { ...page, group }),
      () => encodeStoreQuery("tenantMessages", { ...page, tenant, group: random.pick([group, NO_BYTES]) }),
      () => encodeStoreQuery("queueSettings", name),
      () => encodeStoreQuery("queueGroups", groups),
      () => encodeStoreQuery("tenantGroups", { ...groups, tenant }),
      () => encodeStoreQuery("queueTenants", { ...name, filter: random.pick(["all", "held"]), limit: 5 }),
      () => encodeStoreQuery("tenantStats", { ...name, tenant }),
    ])();
  }

  /** @param count the size of its transaction. A large one brings many groups and tenants. */
  #createEnqueue(count: number): Mutation {
    const { random } = this;
    const isLarge = count > 5;
    const hasTenants = this.machine.getFeatureLevel() >= LEVEL.tenants;
    const pickName = (names: readonly string[]) =>
      bytes(random.pick(["", ...names, ...isLarge ? [`${random.below(count)}`] : []]));
    const isDeduplicated = !isLarge && random.chance(0.4);
    const controls = {
      group: pickName(GROUPS),
      tenant: hasTenants ? pickName(TENANTS) : NO_BYTES,
      rank: MAX_PRIORITY - random.pick([0, 0, 0, 1]),
      deduplicationId: isDeduplicated ? bytes("d") : NO_BYTES,
      until: isDeduplicated && random.chance(0.7) ? "started" as const : "finished" as const,
      outcome: this.#hasOutcomes && random.chance(isDeduplicated ? 0.9 : 0.4)
        ? { key: bytes(isDeduplicated ? "o" : random.pick(OUTCOME_KEYS)), ttlMs: 3_000 }
        : undefined,
    };
    const hasControls = this.machine.getFeatureLevel() >= LEVEL.queueControls &&
      (isDeduplicated || controls.outcome || isSubqueued({ ...controls, sequence: 0 }));
    const isDebounced = hasTenants && controls.until === "started" && random.chance(0.7);
    const waits = this.machine.getFeatureLevel() >= LEVEL.after && !isDebounced && random.chance(0.3);
    const after = OUTCOME_KEYS.map((key) => bytes(key)).filter((key) =>
      waits && this.machine.view("", key) !== undefined && `${key}` !== `${controls.outcome?.key}`
    );
    const value = queueMessage(
      {
        value: new Uint8Array(random.pick([0, 5, 200])).fill(random.below(256)),
        backoffScheduleMs: random.pick([[], [0, 20], [600]]),
        keysIfUndelivered: random.chance(0.1) ? [bytes("k0")] : [],
      },
      hasControls || after.length > 0 ? controls : undefined,
      isDebounced ? { ids: [], writable: [] } : undefined,
      after.length > 0 ? after : undefined,
    );
    const ttlMs = random.pick(after.length > 0 ? [30, 2_000] : [0, 0, 30, 2_000]);
    return mutation("enqueue", random.pick(QUEUES), value, { ttlMs });
  }

  get #hasOutcomes(): boolean {
    return this.machine.getFeatureLevel() >= LEVEL.outcomes;
  }

  /** Enqueues in a transaction that completes a job or is fenced by it, if the claim holds. */
  #createClaimedTransaction({ queue }: QueueName): Uint8Array {
    const { random } = this;
    const claims = this.#claims.filter(() => random.chance(0.2)).slice(0, 2).map(({ id, order }) => (
      { queue, id, claim: order, completes: random.chance(0.7), ...random.pick(RESULTS) }
    ));
    return atomic([this.#createEnqueue(2), this.#createEnqueue(2)], { claims });
  }

  #createConsume(name: QueueName, version: number): Uint8Array {
    const { random } = this;
    const claimed = this.#listKeys(name, "claimed").map((key) => toKeys(name).parseLocation(key)!);
    this.#claims = [...this.#claims.slice(-6), ...claimed.slice(0, 4)];
    const claims = new Map(this.#claims.map((each) => [formatJobId(each.id), each]));
    const updates = [...claims.values()].filter(() => random.chance(0.3)).map(({ id, order }) => (
      {
        action: random.pick(ACTIONS),
        id,
        claim: order,
        error: "failed\n    at handler",
        delayMs: random.pick([0, 30]),
      }
    ));
    const consumer = random.below(4);
    const idleVersion = this.#idleVersions.get(consumer) ?? 0;
    if (consumer > 0) this.#idleVersions.set(consumer, version);
    return encodeStoreCommand("consume", {
      ...name,
      updates,
      results: this.#hasOutcomes ? updates.map((_, position) => ({ position, ...random.pick(RESULTS) })) : [],
      limit: random.pick([0, 1, 1, 5, 30]),
      acceptsSuspect: random.chance(0.4),
      ttlMs: random.pick([15, 15, 3_000]),
      consumer,
      idleMs: consumer > 0 ? 2_000 : 0,
      idleVersion,
    });
  }

  /** Limits are mostly lifted, or few messages would start. */
  #createChanges(scope: "queue" | "tenant"): SettingChange[] {
    const { random } = this;
    const limit = random.pick([0, 0, 1, 4]);
    const windowMs = limit && random.pick([50, 3_000]);
    const choices: Partial<Record<SettingChange["name"], number>>[] = scope === "queue"
      ? [
        { concurrency: 5 * limit },
        { groupConcurrency: limit },
        { groupConcurrency: limit },
        { rateMax: 5 * limit, rateWindowMs: windowMs },
        { failedRetentionMs: windowMs },
      ]
      : [
        { tenantConcurrency: limit },
        { tenantRateMax: limit, tenantRateWindowMs: windowMs },
        { tenantMaxJobs: 300 * limit },
        { isPaused: Number(limit === 1) },
        { pauseMs: 100 },
      ];
    return Object.entries(random.pick(choices)).map(([name, value]) => ({ name, value }) as SettingChange);
  }

  #pickQueue(): QueueName {
    return { database: "", queue: bytes(this.random.pick(QUEUES)) };
  }

  #pickId(name: QueueName): MessageId {
    const keys = this.#listKeys(name, this.random.pick(QUEUE_STATES));
    return keys.length > 0 ? QueueKeys.parseId(this.random.pick(keys)) : UNKNOWN_ID;
  }

  /** The keys of the first messages in a state, which include those that are purged. */
  #listKeys(name: QueueName, state: QueueState): Uint8Array[] {
    const ranges = [range({ ...toKeys(name).range(state), limit: 20, select: "keys" })];
    const pages = this.machine.query(encodeStoreQuery("read", { database: QUEUE_DATABASE, ranges }));
    return decodeReadResults(pages).flatMap(({ entries }) => entries.map(({ key }) => key));
  }
}

function toKeys({ database, queue }: QueueName): QueueKeys {
  return new QueueKeys(database, queue);
}
