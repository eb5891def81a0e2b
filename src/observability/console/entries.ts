/**
 * Shows entries of the log as lines for people: index, term, and the effect of the entry.
 *
 * @module
 */
import {
  allSinglesOf,
  decodeMembership,
  type Entry,
  KEY_VALUE_NAME,
  type Membership,
} from "../../../packraft/mod.ts";
import { decodeCommand, isSingleWrite, textOfCommand } from "../../kv/mod.ts";
import { LoggedCommand } from "../../state_machine/mod.ts";
import { type Replica, startOf } from "../../replica/mod.ts";
import { neededVersionOf, shown } from "../log/message_format.ts";

/** More entries at once would take long, and nobody would read them. */
const MAX_ENTRIES = 1_000;
/** The node hears nobody while it reads from its disk. */
const MAX_READ_BYTES = 8 * 1024 * 1024;
/**
 * One entry can make a thousand changes. No line is longer than this, and none is added once there is this much. A
 * character has up to 3 B, so all lines fit into one answer: a longer answer would end the node.
 */
const MAX_CHARACTERS = 160_000;

/**
 * The entries from `from` to `upTo`, as far as the log has them. A last line says how to see those that are left out.
 */
export function entryLines(
  replica: Pick<Replica<unknown>, "view" | "readEntries" | "store">,
  from: number,
  upTo: number,
): string[] {
  const { log, snapshot } = replica.view();
  // The first entry has index 1.
  const wanted = Math.max(1, from);
  // What the snapshot stands for may be gone from the disk.
  const first = Math.max(wanted, Math.min(snapshot.index, log.loadedAfter) + 1);
  const readable = first > log.loadedAfter
    ? log.lastIndex
    : log.spanOfBytes(first, MAX_READ_BYTES, MAX_ENTRIES).upTo;
  let last = Math.min(
    upTo,
    readable === log.loadedAfter ? log.lastIndex : readable,
    first + MAX_ENTRIES - 1,
  );
  const lines: string[] = [];
  if (wanted < first) {
    lines.push(
      `entries up to ${
        first - 1
      } are not in the log any more: the snapshot up to entry ${snapshot.index} has them`,
    );
  }
  const read = replica.readEntries(first - 1, last);
  if ("problem" in read) return [...lines, `entries ${first} to ${last} cannot be read: ${read.problem}`];
  let characters = 0;
  for (const entry of allSinglesOf(read.entries)) {
    if (entry.index < first || entry.index > last) continue; // a batch may begin before, or end after
    const line = `${entry.index}, term ${entry.term}: ${contentOf(entry, replica.store.machine.name)}`;
    lines.push(line.length > MAX_CHARACTERS ? `${startOf(line, MAX_CHARACTERS)}…` : line);
    characters += line.length;
    if (characters >= MAX_CHARACTERS) last = entry.index;
  }
  if (last < Math.min(upTo, log.lastIndex)) lines.push(`there is more: log ${last + 1} ${upTo}`);
  return lines.length === 0 ? ["there are no such entries"] : lines;
}

function contentOf({ kind, data }: Entry, machineName: string): string {
  switch (kind) {
    case "noop":
      return "a leader begins its term";
    case "configuration":
      return textOfMembership(decodeMembership(data));
    case "command":
      return commandText(data, machineName);
  }
}

/** With the level, or the entry that raises it would look like the one before. */
export function textOfMembership({ members, levels = [] }: Membership): string {
  return `members: ${members.map(({ id, role }) => `${id} (${role})`).join(", ")}${neededVersionOf(levels)}`;
}

function commandText(data: Uint8Array, machineName: string): string {
  try {
    const { command } = new LoggedCommand({ index: 0, data });
    if (machineName !== KEY_VALUE_NAME) return `command ${shown(command)}`;
    if (!isSingleWrite(command)) {
      return textOfCommand(command, shown) ?? `${data.length} B that are no command`;
    }
    const { kind, key, value } = decodeCommand(data);
    return kind === "put" ? `put ${shown(key)} = ${shown(value)}` : `delete ${shown(key)}`;
  } catch {
    return `${data.length} B that are no command`;
  }
}
