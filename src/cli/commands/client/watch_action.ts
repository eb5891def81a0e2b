/**
 * `drafty watch` prints a line for each change when it happens.
 *
 * @module
 */
import { versionstampOf } from "../../../../packraft/mod.ts";
import { type WatchEvent, type WatchSelector, type WatchStatus } from "../../../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { callsOf, storeOf } from "./store_access.ts";
import { jsonOfKey, keyText, spaceOf, typedKeys } from "../../formats/key_syntax.ts";
import { valueJson, valueLine } from "../../formats/value_syntax.ts";
import { versionstamp, wholeNumber } from "../../values.ts";

export async function watch(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, isJson, given: { values } } = context;
  const { space, watched } = watchedBy(context.given, words);
  const limit = values.get("limit");
  let left = limit === undefined ? Infinity : wholeNumber("limit", limit, 1, Number.MAX_SAFE_INTEGER);
  const given = values.get("after");
  const after = given === undefined
    ? versionstampOf(await callsOf(context).version())
    : versionstamp("--after", given);
  // From this line on nothing is missed. Scripts that run the command in the background need to know that.
  io.err(`watches what happens after version ${after}\n`);
  let wasDisconnected = false;
  const onStatus = ({ connected, error }: WatchStatus) => {
    if (!connected) io.err(`watch disconnected (${error?.code}); reconnecting\n`);
    else if (wasDisconnected) io.err("watch reconnected\n");
    wasDisconnected = !connected;
  };
  for await (const change of storeOf(context, space).watch(watched, { after, onStatus })) {
    await io.print(isJson ? jsonLine(changeJson(space, change)) : `${changeLine(space, change)}\n`);
    if (--left === 0) break;
  }
  return EXIT_CODES.done;
}

function watchedBy(
  given: ActionContext["given"],
  words: readonly string[],
): { readonly space: string; readonly watched: WatchSelector } {
  const prefix = given.values.get("prefix");
  const isAll = given.flags.has("all");
  if (isAll === (words.length > 0 || prefix !== undefined)) {
    throw new UsageError("watch takes keys, --prefix, or --all for everything; give one of them");
  }
  if (isAll) return { space: spaceOf(given), watched: {} };
  const { space, keys } = typedKeys(given, [...words, ...(prefix === undefined ? [] : [prefix])]);
  if (prefix === undefined) return { space, watched: { keys } };
  return { space, watched: { keys: keys.slice(0, -1), prefix: keys.at(-1) ?? "" } };
}

function changeLine(space: string, change: WatchEvent): string {
  const { kind, key, version } = change;
  return `${version} ${kind} ${keyText(space, key)}${kind === "set" ? ` = ${valueLine(change)}` : ""}`;
}

function changeJson(space: string, change: WatchEvent): Record<string, unknown> {
  const { kind, key, version } = change;
  return {
    version,
    kind,
    key: jsonOfKey(space, key),
    ...(kind === "set" ? { value: valueJson(change) } : {}),
  };
}
