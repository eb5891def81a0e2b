/**
 * `drafty watch` prints one line per event.
 *
 * @module
 */
import type { ConnectionStatus, PointInTime, WatchSelector } from "../../../client/mod.ts";
import { flag, option } from "../../arguments.ts";
import { defineClientCommand } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { parseKeys, selectedDatabase } from "../../formats/key_syntax.ts";
import { changeToJson, formatChange } from "../../formats/value_syntax.ts";
import { KEY_OPTIONS, type KeyArguments, LIMIT, pointOption, TUPLES } from "../../options.ts";
import { openDatabase } from "./connection.ts";
import { printable } from "../../formats/render.ts";
import { shellWord } from "../../formats/shell_quoting.ts";

export default [defineClientCommand({
  name: "watch",
  summary: "stream changes to keys",
  parameters: ["[K...]"],
  takesData: true,
  longRunning: true,
  options: {
    prefix: option("P", "watch all keys with this prefix"),
    all: flag("watch all keys"),
    initial: flag("print the current contents first, and resynchronize after compaction"),
    after: pointOption("start after this version or, with history, revision (default: now)"),
    previous: flag("also print the value that each change replaced; needs history"),
    limit: LIMIT,
    ...KEY_OPTIONS,
  },
  exclusive: [["initial", "after"]],
  details:
    `Prints one line per event (set, deleted or expired) with its version. Events arrive in order and exactly
once, even across failovers. Existing values are printed only with --initial. Their end is reported on
standard error, and with --json by a line of the kind "loaded".

To resume, pass the last printed version to --after. Events of one transaction share a version, so --limit
finishes the transaction that it is in. After Ctrl-C, pass the second-to-last version. Exits with code 1
if that history has been compacted.

${TUPLES}`,
  examples: [
    "drafty watch colour",
    "drafty watch --prefix config/ --json",
    "drafty watch --all --after 00000000000000070000",
    "drafty watch --prefix config/ --after 42 --previous",
  ],
  async run(context) {
    const { print, args, words, client } = context;
    const { database, selector } = parseSelector(args, words);
    for (const word of words.filter((word) => word.endsWith("/"))) {
      const key = printable(shellWord(word));
      print({
        note: `${key} is watched as one key; for all keys that start with it, use --prefix ${key}`,
      });
    }
    const { initial, previous } = args;
    let { after, limit = Infinity } = args;
    // Make one ordinary request first, which fails if the address is wrong. The watch itself would retry
    // indefinitely.
    if (typeof after !== "string") {
      const { version } = await client.getRanges([]);
      if (!initial) after ??= version;
    }
    // Scripts can wait for this note: once it is printed, the watch misses no change.
    const announce = (point: PointInTime) => {
      const text = typeof point === "string" ? `version ${point}` : `revision ${point.revision}`;
      print({ note: `watching for changes after ${text}`, noteFields: { after: point } });
    };
    let wasDisconnected = false;
    const onStatus = ({ connected, error }: ConnectionStatus) => {
      if (!connected && wasDisconnected) print({ note: `watch still disconnected: ${error?.detail}` });
      else if (!connected) print({ note: `watch disconnected (${error?.detail}); reconnecting` });
      else if (wasDisconnected) print({ note: "watch reconnected" });
      wasDisconnected = !connected;
    };
    using watcher = openDatabase(context, database).watch(selector, { initial, after, previous, onStatus });
    await watcher.ready;
    // Mute the client's "waiting for the cluster" notices. `onStatus` already reports an outage, and they
    // would repeat that every few seconds.
    using _muted = context.muteWaitNotices();
    if (after !== undefined) announce(after);
    for await (const batch of watcher.batches()) {
      // The initial contents are ordered by version, so their printing can stop between two versions.
      const lastVersion = batch.events[limit - 1]?.version;
      const events = batch.events.filter(({ version }) => version <= (lastVersion ?? version));
      limit -= await context.printEach(events, {
        json: (event) => changeToJson(database, event),
        text: (event) => `${event.version} ${formatChange(database, event)}`,
        lines: true,
      });
      if (limit <= 0 && !batch.hasMore) break;
      if (!batch.initial) continue;
      print({ json: { kind: "loaded", version: batch.version } });
      announce(batch.version);
    }
    return {};
  },
})];

function parseSelector(
  args: KeyArguments & { readonly prefix?: string; readonly all?: boolean },
  words: readonly string[],
): { readonly database: string; readonly selector: WatchSelector } {
  const { prefix, all: isAll = false } = args;
  if (isAll === (words.length > 0 || prefix !== undefined)) {
    throw new UsageError("watch requires keys or --prefix, or --all on its own");
  }
  if (isAll) return { database: selectedDatabase(args), selector: {} };
  const { database, keys } = parseKeys(args, words, prefix);
  if (prefix === undefined) return { database, selector: { keys } };
  return { database, selector: { keys: keys.slice(0, -1), prefix: keys.at(-1) ?? "" } };
}
