/**
 * `drafty watch` prints one line per event.
 *
 * @module
 */
import { formatVersionstamp } from "../../../../packraft/mod.ts";
import { type WatchSelector, type WatchStatus } from "../../../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { createStore, createStoreCalls } from "./store_access.ts";
import { parseKeys, selectedDatabase } from "../../formats/key_syntax.ts";
import { type Change, changeToJson, formatChange, parseRevisionOption } from "./history_actions.ts";
import { parseIntegerOption, validateVersion } from "../../values.ts";

export async function watch(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, isJson } = context;
  const { database, selector } = parseSelector(context.args, words);
  let remaining = parseIntegerOption(context.args, "limit", 1) ?? Infinity;
  const afterRevision = parseRevisionOption(context.args, "after-revision", 0);
  const changes = afterRevision === undefined
    ? await watchByVersion(context, database, selector)
    : watchByRevision(context, database, selector, afterRevision);
  for await (const change of changes) {
    await io.print(isJson ? jsonLine(changeToJson(database, change)) : formatChange(database, change));
    if (--remaining === 0) break;
  }
  return EXIT_CODES.success;
}

async function* watchByRevision(
  context: ActionContext,
  database: string,
  { keys = [], prefix }: WatchSelector,
  afterRevision: number,
): AsyncIterable<Change> {
  if (keys.length > (prefix === undefined ? 1 : 0)) {
    throw new UsageError("--after-revision takes a single key, --prefix or --all");
  }
  const watched = keys[0] === undefined ? { prefix } : { key: keys[0] };
  for await (const { changes } of createStore(context, database).history.watch(watched, { afterRevision })) {
    yield* changes;
  }
}

async function watchByVersion(
  context: ActionContext,
  database: string,
  selector: WatchSelector,
): Promise<AsyncIterable<Change>> {
  const { io, args: { values } } = context;
  const initial = context.args.flags.has("initial");
  const afterOption = values.get("after");
  if (initial && afterOption !== undefined) {
    throw new UsageError("--initial and --after are mutually exclusive");
  }
  const after = afterOption === undefined
    ? formatVersionstamp(await createStoreCalls(context).version())
    : validateVersion("--after", afterOption);
  // Readiness signal for scripts: no event after this line is missed.
  if (!initial) io.err(`watching for changes after version ${after}\n`);
  let wasDisconnected = false;
  const onStatus = ({ connected, error }: WatchStatus) => {
    if (!connected) io.err(`watch disconnected (${error?.code}); reconnecting\n`);
    else if (wasDisconnected) io.err("watch reconnected\n");
    wasDisconnected = !connected;
  };
  const options = initial ? { initial, onStatus } : { after, onStatus };
  return createStore(context, database).watch(selector, options);
}

export async function observe(context: ActionContext, [name = ""]: readonly string[]): Promise<number> {
  let remaining = parseIntegerOption(context.args, "limit", 1) ?? Infinity;
  const store = createStore(context);
  await store.lockHolder(name); // observe() would retry a wrong address indefinitely
  for await (const leader of store.observe(name)) {
    const json = { fencing_token: leader?.fencingToken ?? null, value: leader?.value ?? null };
    const text = leader === undefined ? "no leader" : `${leader.fencingToken} ${printable(leader.value)}`;
    await context.io.print(context.isJson ? jsonLine(json) : `${text}\n`);
    if (--remaining === 0) break;
  }
  return EXIT_CODES.success;
}

function parseSelector(
  args: ActionContext["args"],
  words: readonly string[],
): { readonly database: string; readonly selector: WatchSelector } {
  const prefix = args.values.get("prefix");
  const isAll = args.flags.has("all");
  if (isAll === (words.length > 0 || prefix !== undefined)) {
    throw new UsageError("watch requires keys or --prefix, or --all on its own");
  }
  if (isAll) return { database: selectedDatabase(args), selector: {} };
  const { database, keys } = parseKeys(args, [...words, ...(prefix === undefined ? [] : [prefix])]);
  if (prefix === undefined) return { database, selector: { keys } };
  return { database, selector: { keys: keys.slice(0, -1), prefix: keys.at(-1) ?? "" } };
}
