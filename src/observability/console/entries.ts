/**
 * Formats log entries for the console: index, term and content.
 *
 * @module
 */
import {
  decodeMembership,
  type Entry,
  KEY_VALUE_NAME,
  type Membership,
  splitBatches,
  truncateUtf8,
} from "../../../packraft/mod.ts";
import { decodeCommand, formatStoreCommand, isSingleWrite } from "../../kv/mod.ts";
import { LoggedCommand } from "../../state_machine/mod.ts";
import { type Replica } from "../../replica/mod.ts";
import { formatRequiredVersion, previewBytes } from "../log/message_format.ts";

const MAX_ENTRIES = 1_000;
/**
 * The limit on how much of the log one console command reads from disk, because those reads block the event
 * loop.
 */
const MAX_READ_BYTES = 8 * 1024 * 1024;
/**
 * The maximum length of one line, and the total length after which no more entries are shown. A line needs a
 * limit because one entry can hold a thousand mutations. At up to 3 B per character, the result fits in one
 * response; an oversized response would crash the node.
 */
const MAX_CHARACTERS = 160_000;

/**
 * Formats the available entries in [`from`, `upTo`]. Truncated output ends with the command that shows the
 * rest.
 */
export function formatEntries(
  replica: Pick<Replica<unknown>, "view" | "readEntries" | "store">,
  from: number,
  upTo: number,
): string[] {
  const { log, snapshot } = replica.view();
  const wanted = Math.max(1, from);
  // Start at the first entry that is still available. Entries that the snapshot covers may have been
  // compacted, unless they are still in memory.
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
      `entries up to ${first - 1} were compacted into the snapshot at entry ${snapshot.index}`,
    );
  }
  const read = replica.readEntries(first - 1, last);
  if ("problem" in read) return [...lines, `cannot read entries ${first} to ${last}: ${read.problem}`];
  let characters = 0;
  for (const entry of splitBatches(read.entries)) {
    if (entry.index < first || entry.index > last) continue; // a batch may extend beyond the range
    const line = `${entry.index}, term ${entry.term}: ${formatContent(entry, replica.store.machine.name)}`;
    lines.push(line.length > MAX_CHARACTERS ? `${truncateUtf8(line, MAX_CHARACTERS)}…` : line);
    characters += line.length;
    if (characters >= MAX_CHARACTERS) last = entry.index;
  }
  if (last < Math.min(upTo, log.lastIndex)) lines.push(`for more, type: log ${last + 1} ${upTo}`);
  return lines.length === 0 ? ["no entries in this range"] : lines;
}

function formatContent({ kind, data }: Entry, machineName: string): string {
  switch (kind) {
    case "noop":
      return "no-op (new leader)";
    case "configuration":
      return formatMembership(decodeMembership(data));
    case "command":
      return formatCommandEntry(data, machineName);
  }
}

/**
 * Formats the members of a configuration entry with their roles. Includes the version that the feature level
 * requires; otherwise an entry that only raises the level would look like the previous one.
 */
export function formatMembership({ members, levels = [] }: Membership): string {
  return `members: ${members.map(({ id, role }) => `${id} (${role})`).join(", ")}${
    formatRequiredVersion(levels)
  }`;
}

function formatCommandEntry(data: Uint8Array, machineName: string): string {
  try {
    const { command } = new LoggedCommand({ index: 0, data });
    if (machineName !== KEY_VALUE_NAME) return `command ${previewBytes(command)}`;
    if (!isSingleWrite(command)) {
      return formatStoreCommand(command, previewBytes) ?? `invalid command (${data.length} B)`;
    }
    const { kind, key, value } = decodeCommand(data);
    return kind === "put"
      ? `put ${previewBytes(key)} = ${previewBytes(value)}`
      : `delete ${previewBytes(key)}`;
  } catch {
    return `invalid command (${data.length} B)`;
  }
}
