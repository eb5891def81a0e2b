/**
 * Bugs in the order, the limits, the tenants, the deduplication, the claims, the outcomes and the waits of jobs.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  type AtomicResult,
  ByteReader,
  type ConfigureQueue,
  decodeQueueMessage,
  encodeQueueMessage,
  type JobClaim,
  LEVEL,
  MAX_PRIORITY,
  type MessageControls,
  type Mutation,
  MUTATION_DEFAULTS,
  QUEUE_RESULT,
  type QueueResult,
  type Schema,
  type SettingChange,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";
import type { QueuePart } from "../../src/encodings/mod.ts";
import { checkQuotaResult, type KeyValueMachine } from "../../src/kv/mod.ts";
import { QueueEntries } from "../../src/kv/queues/entries.ts";
import { encodeQueueResult } from "../../src/kv/results.ts";
import { findMessage } from "../checkers/queue_jobs.ts";
import type { Mutant } from "../mutant.ts";
import { OUTCOME_KEYS } from "../workload/queue_client.ts";
import { encodeOperation } from "../workload/store_client.ts";
import { changed, rewriteAtomics, storeWith } from "./store.ts";

/** No command pauses, because `intercept` covers only a command's first slice. */
const SETTINGS = { queueClients: 3, safetyMs: 10_000, applyStepMs: 0 } as const;

function rewriteControls(
  change: (controls: MessageControls) => Partial<MessageControls>,
): Pick<Mutant, "hooks"> {
  const createStore = rewriteAtomics((atomic) => ({
    ...atomic,
    mutations: atomic.mutations.map((mutation) => {
      const message = mutation.kind === "enqueue" ? decodeQueueMessage(mutation.value) : undefined;
      if (message?.controls === undefined) return mutation;
      return {
        ...mutation,
        value: encodeQueueMessage(
          message,
          { ...message.controls, ...change(message.controls) },
          message.replacement,
          message.after,
        ),
      };
    }),
  }));
  return { hooks: () => ({ createStore }) };
}

/** Rewrites a setting in each command of one kind. */
function rewriteSetting(
  kind: "configureQueue" | "configureTenant",
  name: SettingChange["name"],
  change: (value: number) => number,
): Pick<Mutant, "hooks"> {
  const { number, schema } = STORE_COMMANDS[kind];
  const rewrite = (command: Uint8Array) =>
    changed(command, number, schema as Schema<ConfigureQueue>, (fields) => ({
      ...fields,
      changes: fields.changes.map((each) => each.name === name ? { name, value: change(each.value) } : each),
    }));
  const createStore = storeWith((machine) => {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => apply(rewrite(command), context);
  });
  return { hooks: () => ({ createStore }) };
}

/** Replaces how the store applies one kind of command. `apply` applies any command correctly. */
function intercept(
  kind: keyof typeof STORE_COMMANDS,
  run: (
    command: Uint8Array,
    apply: (command: Uint8Array) => Uint8Array,
    machine: KeyValueMachine,
  ) => Uint8Array,
): Pick<Mutant, "hooks"> {
  const createStore = storeWith((machine) => {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) =>
      command[0] === 0 && command[1] === STORE_COMMANDS[kind].number
        ? run(command, (command) => apply(command, context), machine)
        : apply(command, context);
  });
  return { hooks: () => ({ createStore }) };
}

/** Runs `apply` while a property has another value. */
function withProperty<T extends object>(
  target: T,
  name: keyof T,
  value: unknown,
  apply: () => Uint8Array,
): Uint8Array {
  const original = target[name];
  Reflect.set(target, name, value);
  try {
    return apply();
  } finally {
    target[name] = original;
  }
}

/** Applies one kind of command as if no feature level had this rule. The other rules of its level still hold. */
function withoutRule(rule: keyof typeof LEVEL, kind: keyof typeof STORE_COMMANDS): Pick<Mutant, "hooks"> {
  return intercept(kind, (command, apply) => withProperty(LEVEL, rule, Infinity, () => apply(command)));
}

/** Rewrites the claims of each transaction. */
function rewriteClaims(change: (claims: readonly JobClaim[]) => JobClaim[]): Pick<Mutant, "hooks"> {
  const createStore = rewriteAtomics((atomic) => ({ ...atomic, claims: change(atomic.claims ?? []) }));
  return { hooks: () => ({ createStore }) };
}

/** Makes one kind of command skip its writes or its deletions of one kind of key of the queue database. */
function skipKeys(
  kind: keyof typeof STORE_COMMANDS,
  method: "put" | "delete",
  part: QueuePart,
): Pick<Mutant, "hooks"> {
  const { prototype } = QueueEntries;
  const original = prototype[method];
  function skip(this: QueueEntries, key: Uint8Array, ...rest: unknown[]): unknown {
    return !this.keys.isIn(part, key) && Reflect.apply(original, this, [key, ...rest]);
  }
  return intercept(kind, (command, apply) => withProperty(prototype, method, skip, () => apply(command)));
}

/** Undefined for a command that has exceeded a quota. */
function readAtomicResult(result: Uint8Array): AtomicResult | undefined {
  return checkQuotaResult(result) ? undefined : ATOMIC_RESULT.read(new ByteReader(result));
}

function readQueueResult(result: Uint8Array): QueueResult | undefined {
  const reader = new ByteReader(result);
  return ATOMIC_RESULT.read(reader).status === "done" ? QUEUE_RESULT.read(reader) : undefined;
}

export const QUEUE_CONTROL_MUTANTS: readonly Mutant[] = [
  {
    name: "priority-reorders-group",
    summary: "each priority has its own groups, so an urgent job overtakes the others of its group",
    origin: "a pitfall of sorting jobs by priority first",
    ...rewriteControls(({ group, rank }) =>
      group.length > 0 ? { group: Uint8Array.of(...group, rank % 256) } : {}
    ),
    settings: SETTINGS,
  },
  {
    name: "concurrency-off-by-one",
    summary: "a queue lets one more job run than its concurrency limit",
    origin: "a limit that is checked before the new job is counted",
    ...rewriteSetting("configureQueue", "concurrency", (limit) => limit && limit + 1),
    settings: SETTINGS,
  },
  {
    name: "rate-window-ends-early",
    summary: "a start counts towards the rate limit for only half of its window",
    origin: "fixed windows, which allow twice the rate across a boundary",
    ...rewriteSetting("configureQueue", "rateWindowMs", (windowMs) => Math.ceil(windowMs / 2)),
    settings: SETTINGS,
  },
  {
    name: "deduplication-ends-at-start",
    summary:
      "a job frees its deduplication id when it starts, although it should hold it until it has finished",
    origin: "an id that is only looked for among the waiting jobs",
    ...rewriteControls(() => ({ until: "started" })),
    settings: SETTINGS,
  },
  {
    name: "tenants-served-by-name",
    summary: "within a priority, the tenant whose name sorts first is served until it has no job left",
    origin: "a claim that takes the first key of an index",
    ...rewriteControls(({ tenant, rank }) => ({
      rank: MAX_PRIORITY + 128 * (rank - MAX_PRIORITY) + (tenant[0] ?? 0),
    })),
    settings: SETTINGS,
  },
  {
    name: "tenant-limit-ignored",
    summary: "a tenant's own concurrency limit is ignored, so it gets the one that its queue has for each",
    origin: "a default that takes precedence over the setting",
    ...rewriteSetting("configureTenant", "tenantConcurrency", () => 0),
    settings: SETTINGS,
  },
  {
    name: "tenant-pause-ends-early",
    summary: "a tenant's timed pause lasts for as many milliseconds as it should last seconds",
    origin: "a Retry-After header, which is in seconds",
    ...rewriteSetting("configureTenant", "pauseMs", (pauseMs) => Math.ceil(pauseMs / 1_000)),
    settings: SETTINGS,
  },
  {
    name: "purge-waits-for-others",
    summary: "a purge first frees the jobs of the purges whose tenants sort before its own",
    origin: "drafty 0.3.0",
    ...withoutRule("fairSweeps", "purge"),
    settings: SETTINGS,
  },
  {
    name: "purge-counts-others",
    summary: "a purge reports the unfreed jobs of the whole queue, so its caller waits for all of them",
    origin: "drafty 0.3.0",
    ...intercept("purge", (command, apply) => {
      const { number, schema } = STORE_COMMANDS.purge;
      const result = apply(command);
      const own = readQueueResult(result);
      if (own?.remaining !== 0) return result;
      const freeing = changed(command, number, schema, (purge) => ({ ...purge, state: "none" as const }));
      const { remaining } = readQueueResult(
        withProperty(LEVEL, "fairSweeps", Infinity, () => apply(freeing)),
      )!;
      return encodeQueueResult({ ...own, remaining });
    }),
    settings: SETTINGS,
  },
  {
    name: "refresh-restarts",
    summary: "each change of settings starts again at the first group, so frequent ones never reach the last",
    origin: "drafty 0.3.0",
    ...withoutRule("fairSweeps", "configureQueue"),
    settings: SETTINGS,
  },
  {
    name: "debounced-job-retried",
    summary: "a debounced job that fails is retried after the job that has replaced it",
    origin: "drafty 0.3.0",
    ...withoutRule("debouncedRetries", "atomic"),
    settings: SETTINGS,
  },
  {
    name: "completes-twice",
    summary: "a transaction that completes a job still makes its writes if the job has already ended",
    origin: "an acknowledgement that is idempotent, in a transaction that is not",
    ...intercept("atomic", (command, apply) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      const result = apply(command);
      if (readAtomicResult(result)?.rejection !== "claimLost") return result;
      return apply(changed(command, number, schema, (atomic) => ({
        ...atomic,
        claims: atomic.claims!.filter(({ completes }) => !completes),
      })));
    }),
    settings: SETTINGS,
  },
  {
    name: "job-fence-ignored",
    summary: "a write that is fenced by a job is made although the job's claim is lost",
    origin: "a fence that only the client checks",
    ...rewriteClaims((claims) => claims.filter(({ completes }) => completes)),
    settings: SETTINGS,
  },
  {
    name: "purge-leaves-pending",
    summary: "a purge deletes its jobs without recording their outcomes, so a wait for one hangs",
    origin: "a bulk delete that bypasses the code for one job",
    ...intercept("purge", (command, apply, machine) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      const mutations = OUTCOME_KEYS.map((key) => machine.view("", new TextEncoder().encode(key)))
        .filter((entry) => entry?.ttlMs === 0)
        .map((entry) => ({
          ...MUTATION_DEFAULTS,
          kind: "set" as const,
          key: entry!.key,
          value: entry!.value.slice(),
        }));
      const result = apply(command);
      apply(encodeOperation(number, schema, { database: "", checks: [], mutations }));
      return result;
    }),
    settings: SETTINGS,
  },
  {
    name: "completes-without-writes",
    summary: "a transaction whose check fails makes no writes, but its job is completed",
    origin: "drafty 0.4.0, whose workers acknowledged such a job",
    ...intercept("atomic", (command, apply) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      const result = apply(command);
      if (readAtomicResult(result)?.status !== "checkFailed") return result;
      apply(changed(command, number, schema, (atomic) => ({ ...atomic, checks: [], mutations: [] })));
      return result;
    }),
    settings: SETTINGS,
  },
  {
    name: "failed-job-completed",
    summary: "a slow worker completes or revives a job whose outcome already says that it has failed",
    origin: "drafty 0.4.0",
    ...withoutRule("finalFailures", "consume"),
    settings: SETTINGS,
  },
  {
    name: "fence-outlives-delivery",
    summary: "a lapsed claim fences a write like one that completes its job, even after another delivery",
    origin: "drafty 0.4.0, whose workers moved a stalled handler's fence to their next claim",
    ...intercept("atomic", (command, apply, machine) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      const hasLapsed = ({ id, claim }: JobClaim) => {
        const job = findMessage({ machine }, id);
        return job?.state !== "failed" && job?.lapsedClaims.includes(claim);
      };
      return apply(changed(command, number, schema, (atomic) => ({
        ...atomic,
        claims: atomic.claims?.filter((claim) => claim.completes || !hasLapsed(claim)) ?? [],
      })));
    }),
    settings: SETTINGS,
  },
  {
    name: "waits-for-last-key",
    summary: "a job that waits for several outcomes starts when the last in its list has ended",
    origin: "an index that holds each waiting job under one key",
    ...intercept("atomic", (command, apply, machine) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      // The other keys stay, so that the same enqueues are refused.
      const isPending = (key: Uint8Array) =>
        new TextDecoder().decode(machine.view("", key)?.value).includes("pending");
      const forgetKeys = (mutation: Mutation) => {
        const message = mutation.kind === "enqueue" ? decodeQueueMessage(mutation.value) : undefined;
        const keys = message?.after?.filter((key, at, { length }) => at === length - 1 || !isPending(key));
        return keys
          ? { ...mutation, value: encodeQueueMessage(message!, message!.controls, undefined, keys) }
          : mutation;
      };
      return apply(
        changed(command, number, schema, (atomic) => ({
          ...atomic,
          mutations: atomic.mutations.map(forgetKeys),
        })),
      );
    }),
    settings: SETTINGS,
  },
  {
    name: "waiter-not-released",
    summary: "a job that its worker acknowledges or fails releases none of the jobs that wait for it",
    origin: "a notification that only some of a job's ends send",
    ...skipKeys("consume", "put", "ended"),
    settings: SETTINGS,
  },
  {
    name: "retried-parent-starts-at-once",
    summary: "a failed job with `after` that is retried does not wait for its retried children",
    origin: "drafty 0.5.0",
    ...withoutRule("repeatedWaits", "atomic"),
    settings: SETTINGS,
  },
  {
    name: "purge-leaves-waiter",
    summary: "a purge deletes a waiting job, but not its key in the index of waiting jobs",
    origin: "an index that is outside the purged queue",
    ...skipKeys("purge", "delete", "waiter"),
    settings: SETTINGS,
  },
];
