/**
 * Bugs in the order, the limits, the tenants and the deduplication of jobs.
 *
 * @module
 */
import {
  type ConfigureQueue,
  decodeQueueMessage,
  encodeQueueMessage,
  MAX_PRIORITY,
  type MessageControls,
  type Schema,
  type SettingChange,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";
import type { Mutant } from "../mutant.ts";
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
];
