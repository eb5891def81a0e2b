/**
 * Bugs in the order, the limits, the tenants, the deduplication, the claims and the outcomes of jobs.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  type ConfigureQueue,
  decodeQueueMessage,
  encodeQueueMessage,
  type JobClaim,
  LEVEL,
  MAX_PRIORITY,
  type MessageControls,
  MUTATION_DEFAULTS,
  QUEUE_RESULT,
  type QueueResult,
  type Schema,
  type SettingChange,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";
import { checkQuotaResult, type KeyValueMachine } from "../../src/kv/mod.ts";
import { encodeQueueResult } from "../../src/kv/results.ts";
import type { Mutant } from "../mutant.ts";
import { OUTCOME_KEYS } from "../workload/queue_client.ts";
import { encodeOperation } from "../workload/store_client.ts";
import { changed, rewriteAtomics, storeWith } from "./store.ts";

const SETTINGS = { queueClients: 3, safetyMs: 10_000 } as const;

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

/** Runs `apply` as it would run just below a feature level. */
function belowLevel(level: number, machine: KeyValueMachine, apply: () => Uint8Array): Uint8Array {
  const { getFeatureLevel } = machine;
  machine.getFeatureLevel = () => Math.min(level - 1, getFeatureLevel());
  const result = apply();
  machine.getFeatureLevel = getFeatureLevel;
  return result;
}

function withoutRule(level: number, kind: keyof typeof STORE_COMMANDS): Pick<Mutant, "hooks"> {
  return intercept(kind, (command, apply, machine) => belowLevel(level, machine, () => apply(command)));
}

/** Rewrites the claims of each transaction. */
function rewriteClaims(change: (claims: readonly JobClaim[]) => JobClaim[]): Pick<Mutant, "hooks"> {
  const createStore = rewriteAtomics((atomic) => ({ ...atomic, claims: change(atomic.claims ?? []) }));
  return { hooks: () => ({ createStore }) };
}

function isClaimLost(result: Uint8Array): boolean {
  return !checkQuotaResult(result) && ATOMIC_RESULT.read(new ByteReader(result)).rejection === "claimLost";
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
    ...withoutRule(LEVEL.fairSweeps, "purge"),
    settings: SETTINGS,
  },
  {
    name: "purge-counts-others",
    summary: "a purge reports the unfreed jobs of the whole queue, so its caller waits for all of them",
    origin: "drafty 0.3.0",
    ...intercept("purge", (command, apply, machine) => {
      const { number, schema } = STORE_COMMANDS.purge;
      const result = apply(command);
      const own = readQueueResult(result);
      if (own?.remaining !== 0) return result;
      const freeing = changed(command, number, schema, (purge) => ({ ...purge, state: "none" as const }));
      const { remaining } = readQueueResult(belowLevel(LEVEL.fairSweeps, machine, () => apply(freeing)))!;
      return encodeQueueResult({ ...own, remaining });
    }),
    settings: SETTINGS,
  },
  {
    name: "refresh-restarts",
    summary: "each change of settings starts again at the first group, so frequent ones never reach the last",
    origin: "drafty 0.3.0",
    ...withoutRule(LEVEL.fairSweeps, "configureQueue"),
    settings: SETTINGS,
  },
  {
    name: "debounced-job-retried",
    summary: "a debounced job that fails is retried after the job that has replaced it",
    origin: "drafty 0.3.0",
    ...withoutRule(LEVEL.debouncedRetries, "atomic"),
    settings: SETTINGS,
  },
  {
    name: "completes-twice",
    summary: "a transaction that completes a job still makes its writes if the job has already ended",
    origin: "an acknowledgement that is idempotent, in a transaction that is not",
    ...intercept("atomic", (command, apply) => {
      const { number, schema } = STORE_COMMANDS.atomic;
      const result = apply(command);
      if (!isClaimLost(result)) return result;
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
];
