/**
 * Decodes the entries of a stopped node's log, for `drafty log` and `drafty check`.
 *
 * @module
 */
import { decodeMembership, KEY_VALUE_NAME, type Membership, splitBatch } from "../../../../packraft/mod.ts";
import { decodeCommand, formatStoreCommand, isSingleWrite } from "../../../kv/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { LoggedCommand } from "../../../state_machine/mod.ts";
import type { Inspection } from "../../../storage/mod.ts";
import { escapeBytes } from "../../formats/render.ts";

/** The number of bytes of a key or value that text output shows. The rest is truncated. */
const MAX_SHOWN_BYTES = 60;

/** Returns the indexes of the entries that this version cannot decode, and that no snapshot has replaced. */
export function findUndecodable(inspection: Inspection): number[] {
  const snapshotIndex = inspection.snapshots.at(-1)?.info?.index ?? 0;
  const isDecodable = (entry: Entry) =>
    entry.kind === "noop" ||
    (entry.kind === "command" ? decodeWrite(entry, getMachineName(inspection)) : tryDecodeMembership(entry));
  return inspection.entries.flatMap((batch) =>
    splitBatch(batch).filter((entry) => entry.index > snapshotIndex && !isDecodable(entry)).map(({ index }) =>
      index
    )
  );
}

export function truncate(bytes: Uint8Array): string {
  const text = escapeBytes(bytes.subarray(0, MAX_SHOWN_BYTES));
  return bytes.length > MAX_SHOWN_BYTES ? `${text}… (${bytes.length} B)` : text;
}

export function tryDecodeMembership({ data }: Entry): Membership | undefined {
  return tryDecode(() => decodeMembership(data));
}

export function getMachineName({ owner }: Inspection): string {
  return owner?.machineName ?? "";
}

type Write = Omit<ReturnType<typeof decodeCommand>, "kind"> & { readonly kind: "put" | "delete" | "command" };

/**
 * Decodes the client write in a log entry, or returns undefined if the entry is not a command or cannot be
 * decoded. For commands other than put and delete, `key` is empty and `value` holds the whole command:
 * formatted as text for the key-value store, raw for a custom state machine.
 */
export function decodeWrite(entry: Entry, machine: string): Write | undefined {
  if (entry.kind !== "command") return undefined;
  return tryDecode(() => {
    const { clientId, sequence, acknowledgedUpTo, principal, command } = new LoggedCommand(entry);
    const isKeyValue = machine === KEY_VALUE_NAME;
    if (isKeyValue && isSingleWrite(command)) return decodeCommand(entry.data);
    const text = isKeyValue ? formatStoreCommand(command, truncate) : undefined;
    if (isKeyValue && text === undefined) return undefined;
    const value = text === undefined ? command : new TextEncoder().encode(text);
    return { kind: "command", clientId, sequence, acknowledgedUpTo, principal, key: new Uint8Array(), value };
  });
}

/** Returns the result of `read`, or undefined if it throws because this version cannot decode the entry. */
function tryDecode<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
