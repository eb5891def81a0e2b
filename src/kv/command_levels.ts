/**
 * Which commands this version of the store understands, and which feature level each needs. A leader asks before it logs
 * one. What this version would leave undone, a later one may carry out: on another node, or when it repeats the log.
 *
 * So a command is read to its last byte. A later version may bring a new kind of mutation, or a new field at the end.
 *
 * @module
 */
import {
  ByteReader,
  MAX_ADVANCED_VERSION,
  type Numbered,
  PackraftError,
  STORE_COMMANDS,
  type StoreCommands,
} from "../../packraft/mod.ts";
import { hasMeaning } from "./atomic.ts";
import { isPair, NO_PUT } from "./command.ts";

const FIRST_VERSION = 0;
const UNKNOWN = Infinity;

/** A new command does not compile without a line here. Values that mean nothing yet stay free for later versions. */
const LEVELS: { readonly [Name in keyof StoreCommands]: (fields: StoreCommands[Name]) => number } = {
  delete: () => FIRST_VERSION,
  atomic: ({ mutations }) => mutations.every(hasMeaning) ? FIRST_VERSION : UNKNOWN,
  grantLease: ({ ttlMs }) => ttlMs > 0 ? FIRST_VERSION : UNKNOWN,
  renewLease: () => FIRST_VERSION,
  endLease: () => FIRST_VERSION,
  dropSpace: ({ space }) => space !== "" ? FIRST_VERSION : UNKNOWN,
  deleteSome: () => FIRST_VERSION,
  advanceVersion: ({ version }) => version <= MAX_ADVANCED_VERSION ? FIRST_VERSION : UNKNOWN,
};

const NAMES = new Map(
  Object.entries(STORE_COMMANDS).map(([name, { number }]) => [number, name as keyof StoreCommands]),
);

/** The feature level that a command needs; `Infinity` if this version does not understand all of it. */
export function levelOfCommand(command: Uint8Array): number {
  if (command[0] !== NO_PUT) return isPair(command) ? FIRST_VERSION : UNKNOWN;
  const name = NAMES.get(command[1] ?? -1);
  try {
    return name === undefined ? UNKNOWN : levelOfFields(name, new ByteReader(command, 2));
  } catch (error) {
    if (error instanceof PackraftError) return UNKNOWN;
    throw error;
  }
}

function levelOfFields<Name extends keyof StoreCommands>(name: Name, reader: ByteReader): number {
  const commands: Numbered<StoreCommands> = STORE_COMMANDS;
  const fields = commands[name].schema.read(reader);
  return reader.remaining === 0 ? LEVELS[name](fields) : UNKNOWN;
}
