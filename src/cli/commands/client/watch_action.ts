/**
 * `drafty watch` prints one line per event.
 *
 * @module
 */
import { formatVersionstamp } from "../../../../packraft/mod.ts";
import { type PointInTime, type WatchSelector, type WatchStatus } from "../../../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { printable } from "../../formats/render.ts";
import { createStore, createStoreCalls } from "./store_access.ts";
import { parseKeys, selectedDatabase } from "../../formats/key_syntax.ts";
import { changeToJson, formatChange } from "./history_actions.ts";
import { parseIntegerOption, parsePointOption } from "../../values.ts";

export async function watch(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, isJson } = context;
  const { database, selector } = parseSelector(context.args, words);
  let remaining = parseIntegerOption(context.args, "limit", 1) ?? Infinity;
  const [initial, previous] = ["initial", "previous"].map((name) => context.args.flags.has(name));
  let after = parsePointOption(context.args, "after");
  if (initial && after !== undefined) throw new UsageError("--initial and --after are mutually exclusive");
  // The watch itself would retry a wrong address indefinitely.
  if (typeof after !== "string") {
    const version = await createStoreCalls(context).version();
    if (!initial) after ??= formatVersionstamp(version);
  }
  // Readiness signal for scripts: no event after this line is missed.
  const announce = (point: PointInTime) =>
    io.err(
      `watching for changes after ${
        typeof point === "string" ? `version ${point}` : `revision ${point.revision}`
      }\n`,
    );
  let wasDisconnected = false;
  const onStatus = ({ connected, error }: WatchStatus) => {
    if (!connected) io.err(`watch disconnected (${error?.code}); reconnecting\n`);
    else if (wasDisconnected) io.err("watch reconnected\n");
    wasDisconnected = !connected;
  };
  using watcher = createStore(context, database).watch(selector, { initial, after, previous, onStatus });
  await watcher.ready;
  if (after !== undefined) announce(after);
  for await (const batch of watcher.batches()) {
    for (const event of batch.events) {
      await io.print(
        isJson
          ? jsonLine(changeToJson(database, event))
          : `${event.version} ${formatChange(database, event)}`,
      );
      if (--remaining === 0) return EXIT_CODES.success;
    }
    if (!batch.initial) continue;
    if (isJson) await io.print(jsonLine({ kind: "loaded", version: batch.version }));
    announce(batch.version);
  }
  return EXIT_CODES.success;
}

export async function observe(context: ActionContext, [name = ""]: readonly string[]): Promise<number> {
  let remaining = parseIntegerOption(context.args, "limit", 1) ?? Infinity;
  const store = createStore(context, selectedDatabase(context.args));
  await store.lockHolder(name); // observe() would retry a wrong address indefinitely
  for await (const leader of store.observe(name)) {
    const json = { fencing_token: leader?.fencingToken ?? null, value: leader?.text ?? null };
    const text = leader === undefined ? "no leader" : `${leader.fencingToken} ${printable(leader.text)}`;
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
