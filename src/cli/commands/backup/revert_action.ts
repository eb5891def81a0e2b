/**
 * `drafty revert` compares a range with an earlier state, and writes the differences. Each write is conditional on the
 * version that the preview saw. No progress is stored, so a second run simply finds fewer differences.
 *
 * @module
 */
import {
  compareBytes,
  LOCK_DATABASE,
  MAX_CHECKS,
  MAX_PUT_BYTES_PER_MESSAGE,
  type Mutation,
  MUTATION_DEFAULTS,
  QUEUE_DATABASE,
  type StoredEntry,
} from "../../../../packraft/mod.ts";
import { keyBounds, keyBytes, MAX_DATE_MS, selectorBounds, toRejectedError } from "../../../calls/mod.ts";
import { formatCount } from "../../../observability/diagnostics/explain/phrases.ts";
import { keyToJson, previewValue } from "../../../formats/mod.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { formatKey, parseKey, selectedDatabase } from "../../formats/key_syntax.ts";
import { formatTime, printable } from "../../formats/render.ts";
import { shellWord } from "../../formats/shell_quoting.ts";
import { Progress } from "../../terminal/progress.ts";
import type { ActionContext } from "../client/client_context.ts";
import { createStore, createStoreCalls, requireCluster } from "../client/store_access.ts";
import { onExitSignal } from "../serve/stop_signals.ts";
import {
  type EarlierEntry,
  type EarlierState,
  parseTarget,
  readFromFile,
  readFromHistory,
  readFromSavedHistory,
  type Scope,
  toRead,
} from "./earlier_state.ts";
import { openOutput } from "./text_files.ts";

const PREVIEW_KEYS = 10;
const PREVIEW_VALUE_LENGTH = 40;
const CONCURRENT_BATCHES = 4;
/** An upper bound for a check and a mutation, besides their keys and value. */
const STEP_OVERHEAD_BYTES = 64;
/** An upper bound for what a step adds to the store and its history, besides its keys and values. */
const STORED_OVERHEAD_BYTES = 512;

/** A key whose earlier and current entries differ. */
interface Step {
  readonly key: Uint8Array;
  readonly earlier: EarlierEntry | undefined;
  readonly current: StoredEntry | undefined;
}

const LABELS = {
  create: "create",
  change: "change",
  delete: "delete",
  expired: "skip (expired)",
  leased: "skip (leased)",
};
type Plan = Record<keyof typeof LABELS, Step[]>;

export async function revert(context: ActionContext, [word]: readonly string[]): Promise<number> {
  const { io, isJson, args } = context;
  const scope = parseScope(args, word);
  const [to, path] = [args.values.get("to"), args.values.get("from")];
  if (to === undefined && path === undefined) {
    throw new UsageError("revert requires either --to WHEN for history or --from FILE for a backup");
  }
  const point = to === undefined ? undefined : parseTarget(to, Date.now());
  await requireCluster(context);
  const state = path === undefined
    ? await readFromHistory(context, scope, point!)
    : point
    ? readFromSavedHistory(context, scope, path, point)
    : readFromFile(context, scope, path);
  const plan = await createPlan(context, scope, state, Date.now());
  const steps = [...plan.create, ...plan.change, ...plan.delete];
  const isDryRun = args.flags.has("dry-run");
  const mustAsk = steps.length > 0 && !isDryRun && !args.flags.has("yes");
  if (!isJson) await io.print(formatPlan(scope, state, plan, isDryRun ? Infinity : PREVIEW_KEYS));
  // Not an error, because the second run of a revert that only deletes ends here too.
  if (!isJson && state.entries.length === 0 && steps.length === 0) {
    const hint = word === undefined ? "" : "; a prefix needs --prefix";
    io.err(`warning: no key matches in that state; check the spelling and --db, or go further back${hint}\n`);
  }
  if (mustAsk) confirm(context, steps.length);
  const conflicts = isDryRun ? new Set<Step>() : await applySteps(context, scope, state, steps);
  if (isJson) {
    const toKeys = (steps: Step[]) => steps.map(({ key }) => keyToJson(scope.database, key));
    const lists = Object.entries(plan).map((
      [name, steps],
    ) => [name, toKeys(steps.filter((step) => !conflicts.has(step)))]);
    await io.print(jsonLine({
      ok: conflicts.size === 0,
      dry_run: isDryRun,
      revision: state.revision ?? null,
      ...Object.fromEntries(lists),
      conflicts: toKeys([...conflicts]),
    }));
  } else if (isDryRun) io.out("dry run: nothing was written\n");
  else {
    for (const { key } of conflicts) io.out(`  conflict ${formatKey(scope.database, key)}\n`);
    const rest = conflicts.size === 0 ? "" : `; left alone ${conflicts.size} that changed after the preview`;
    io.out(`reverted ${formatCount(steps.length - conflicts.size, "key")}${rest}\n`);
  }
  return conflicts.size === 0 ? EXIT_CODES.success : EXIT_CODES.failure;
}

function parseScope(args: ActionContext["args"], word: string | undefined): Scope {
  const [prefix, isAll] = [args.values.get("prefix"), args.flags.has("all")];
  if ([word !== undefined, prefix !== undefined, isAll].filter(Boolean).length !== 1) {
    throw new UsageError("revert requires exactly one of a key, --prefix P and --all");
  }
  const database = selectedDatabase(args);
  if ([LOCK_DATABASE, QUEUE_DATABASE].includes(database)) {
    throw new UsageError(`the internal database ${database} cannot be reverted`);
  }
  if (isAll) return { database, ...selectorBounds(database, {}) };
  const key = parseKey(args, word ?? prefix ?? "");
  if (word !== undefined) return { database: key.database, ...keyBounds(keyBytes(key.database, key.bytes)) };
  if (key.bytes.length === 0) throw new UsageError("--prefix is empty; selecting every key requires --all");
  return { database: key.database, ...selectorBounds(key.database, { prefix: key.bytes }) };
}

/** Merges the earlier entries with a consistent read of the current ones. */
async function createPlan(
  context: ActionContext,
  scope: Scope,
  { entries, hasOnlyValues }: EarlierState,
  nowMs: number,
): Promise<Plan> {
  const plan: Plan = { create: [], change: [], delete: [], expired: [], leased: [] };
  const isSame = hasOnlyValues ? hasSameValue : isUnchanged;
  const add = (earlier: EarlierEntry | undefined, current?: StoredEntry) => {
    if (current && (context.args.flags.has("only-missing") || earlier && isSame(earlier, current))) {
      return;
    }
    const step = { key: (earlier ?? current)!.key, earlier, current };
    plan[classify(step, nowMs)].push(step);
  };
  using progress = new Progress(context.io, { log: true });
  let at = 0;
  const compareNext = (key: Uint8Array) => at < entries.length ? compareBytes(entries[at]!.key, key) : 1;
  for await (const page of createStoreCalls(context).readStream(toRead(scope))) {
    for (const current of page.entries) {
      while (compareNext(current.key) < 0) add(entries[at++]);
      add(compareNext(current.key) === 0 ? entries[at++] : undefined, current);
    }
    progress.update(page.count, "keys compared");
  }
  while (at < entries.length) add(entries[at++]);
  return plan;
}

function isUnchanged(earlier: EarlierEntry, current: StoredEntry): boolean {
  // A TTL pauses without a leader, so its deadline cannot be compared.
  const hasSameExpiry = current.ttlMs > 0
    ? earlier.expiresAtMs > 0 && earlier.version === current.version
    : earlier.expiresAtMs === current.expiresAtMs && earlier.leased === (current.lease !== 0);
  return hasSameExpiry && earlier.encoding === current.encoding && hasSameValue(earlier, current);
}

function hasSameValue(earlier: EarlierEntry, current: StoredEntry): boolean {
  return compareBytes(earlier.value, current.value) === 0;
}

/** A leased key stands for a running process, so it is not brought back, overwritten or deleted. */
function classify({ earlier, current }: Step, nowMs: number): keyof Plan {
  if (earlier?.leased || current?.lease) return "leased";
  if (earlier === undefined) return "delete";
  if (earlier.expiresAtMs > 0 && earlier.expiresAtMs <= nowMs) return "expired";
  return current === undefined ? "create" : "change";
}

function formatPlan({ database }: Scope, state: EarlierState, plan: Plan, limit: number): string {
  const lines = [
    `reverting to ${state.description}, with ${formatCount(state.entries.length, "matching key")}`,
  ];
  for (const [name, steps] of Object.entries(plan)) {
    for (const { key, earlier, current } of steps.slice(0, limit)) {
      const value = earlier ? ` = ${previewValue(earlier, PREVIEW_VALUE_LENGTH)}` : "";
      const now = current ? ` (now ${previewValue(current, PREVIEW_VALUE_LENGTH)})` : "";
      const expiry = earlier?.expiresAtMs
        ? `, until ${formatTime(Math.min(earlier.expiresAtMs, MAX_DATE_MS))}`
        : "";
      lines.push(
        `  ${LABELS[name as keyof Plan]} ${formatKey(database, key)}${printable(value + expiry + now)}`,
      );
    }
    if (steps.length > limit) lines.push(`  and ${steps.length - limit} more (--dry-run lists all)`);
  }
  const skipped = plan.expired.length + plan.leased.length;
  lines.push(
    `${plan.create.length} to create, ${plan.change.length} to change, ${plan.delete.length} to delete, ${skipped} skipped`,
  );
  return `${lines.join("\n")}\n`;
}

function confirm({ io, isJson }: ActionContext, count: number): void {
  if (!io.canPrompt || isJson) {
    throw new UsageError(
      "nothing was written: with --json or without a terminal, revert requires --dry-run or --yes",
    );
  }
  if (io.prompt(`Revert ${formatCount(count, "key")}? Type "yes" to confirm: `)?.toLowerCase() === "yes") {
    return;
  }
  throw new CommandError("declined", "not confirmed; nothing was written");
}

/** Returns the steps whose keys have changed since they were read. */
async function applySteps(
  context: ActionContext,
  scope: Scope,
  state: EarlierState,
  steps: readonly Step[],
): Promise<Set<Step>> {
  const { database } = scope;
  const { io, isJson } = context;
  const calls = createStoreCalls(context);
  const conflicts = new Set<Step>();
  const { advice, savedPath } = await prepareResume(context, scope, state, steps);
  using progress = new Progress(io, { total: steps.length, log: true });
  const reportIncomplete = () => {
    const message = `revert stopped after at least ${progress.done} of ${steps.length} keys; ${advice}`;
    io.err(isJson ? jsonLine({ warning: message, revision: state.revision ?? null }) : `${message}\n`);
  };
  using _onSignals = onExitSignal(reportIncomplete);
  const write = async (batch: Step[]): Promise<void> => {
    const checks = batch.map(({ key, current }) => ({ key, version: current?.version ?? 0 }));
    const { result } = await calls.write({ database, checks, mutations: batch.map(toMutation) });
    if (result.status === "rejected") throw toRejectedError(result);
    if (result.status === "done") return progress.update(progress.done + batch.length, "keys reverted");
    for (const { check } of result.failed) conflicts.add(batch[check]!);
    const rest = batch.filter((step) => !conflicts.has(step));
    if (rest.length > 0) await write(rest);
  };
  // A failure closes the shared generator, which stops the other writers.
  const batches = splitIntoBatches(steps);
  try {
    await Promise.all(Array.from({ length: CONCURRENT_BATCHES }, async () => {
      for (const batch of batches) await write(batch);
    }));
  } catch (error) {
    reportIncomplete();
    throw error;
  }
  if (savedPath !== undefined && conflicts.size === 0) await Deno.remove(savedPath);
  else if (savedPath !== undefined) reportIncomplete();
  return conflicts;
}

/** Saves a backup if the steps may evict the history that they came from, which a second run would need. */
async function prepareResume(
  context: ActionContext,
  scope: Scope,
  { option, livePoint }: EarlierState,
  steps: readonly Step[],
): Promise<{ advice: string; savedPath?: string }> {
  const { client, io, isJson } = context;
  const advice = `to continue, run it again with ${option}`;
  const [, secondBatch] = splitIntoBatches(steps);
  if (livePoint === undefined || secondBatch === undefined) return { advice }; // one batch is atomic
  const warn = (warning: string) => io.err(isJson ? jsonLine({ warning }) : `warning: ${warning}\n`);
  try {
    const { usedBytes = 0, quotaBytes = Infinity } = await client.status();
    let bytes = (await createStore(context, scope.database).history.status())?.usedBytes ?? 0;
    for (const { key, earlier } of steps) {
      // Doubled as a margin for other writers and the histories of other databases.
      bytes += 2 * (3 * key.length + (earlier?.value.length ?? 0) + STORED_OVERHEAD_BYTES);
    }
    if (usedBytes + bytes <= quotaBytes) return { advice };
    const savedPath = `drafty-revert-${Date.now()}.backup`;
    await using output = await openOutput(savedPath, io);
    for await (const { results } of client.stream({ type: "BackupRequest", mode: "any" }, "QueryResponse")) {
      for (const chunk of results) output.writeSync(chunk);
    }
    // The backup has the earlier state only if the cluster still does.
    await readFromHistory(context, { ...scope, ...keyBounds(steps[0]!.key) }, livePoint);
    await output.finish();
    const from = `--from ${shellWord(savedPath)}`;
    warn(
      `this revert may compact its own source; until it completes, ${from} ${option} selects a saved copy`,
    );
    return { advice: `${advice} ${from}`, savedPath };
  } catch (error) {
    // Stopping would be worse: the history is about to be compacted, and this process holds the earlier state.
    warn(`do not interrupt this revert: its source could not be saved: ${(error as Error).message}`);
    return {
      advice:
        `it can continue with ${option} only if that is not compacted yet; otherwise use a backup with --from FILE`,
    };
  }
}

/** A batch of several steps fits any node's frame limit. */
function* splitIntoBatches(steps: readonly Step[]): Generator<Step[]> {
  let batch: Step[] = [];
  let bytes = 0;
  for (const step of steps) {
    const stepBytes = 2 * step.key.length + (step.earlier?.value.length ?? 0) + STEP_OVERHEAD_BYTES;
    const isFull = batch.length === MAX_CHECKS || bytes + stepBytes > MAX_PUT_BYTES_PER_MESSAGE;
    if (isFull && batch.length > 0) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(step);
    bytes += stepBytes;
  }
  if (batch.length > 0) yield batch;
}

function toMutation({ key, earlier }: Step): Mutation {
  if (earlier === undefined) return { ...MUTATION_DEFAULTS, kind: "delete", key };
  const { value, encoding, expiresAtMs } = earlier;
  return { ...MUTATION_DEFAULTS, kind: "set", key, value, encoding, expiresAtMs };
}
