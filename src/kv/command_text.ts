/**
 * Describes the commands of the store, for people who read a log.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  type Check,
  type Mutation,
  PackraftError,
  type Schema,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";

/** How keys and values are shown. */
type Shown = (bytes: Uint8Array) => string;

/** Describes a command that is neither a put nor a delete. Undefined if the bytes are no such command. */
export function textOfCommand(command: Uint8Array, shown: Shown): string | undefined {
  try {
    return command[0] === 0 ? textOf(command, shown) : undefined;
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}

function textOf(command: Uint8Array, shown: Shown): string | undefined {
  const { atomic, grantLease, renewLease, endLease, dropSpace, deleteSome } = STORE_COMMANDS;
  const fieldsOf = <T>(schema: Schema<T>) => schema.read(new ByteReader(command, 2));
  switch (command[1]) {
    case atomic.number:
      return textOfAtomic(fieldsOf(atomic.schema), shown);
    case grantLease.number:
      return `begin a lease of ${fieldsOf(grantLease.schema).ttlMs} ms`;
    case renewLease.number:
      return `renew lease ${fieldsOf(renewLease.schema).lease}`;
    case endLease.number:
      return `end lease ${fieldsOf(endLease.schema).lease}`;
    case dropSpace.number:
      return `drop the database ${JSON.stringify(fieldsOf(dropSpace.schema).space)}`;
    case STORE_COMMANDS.advanceVersion.number:
      return `advance the version to ${fieldsOf(STORE_COMMANDS.advanceVersion.schema).version}`;
    case deleteSome.number: {
      const { space, from, before } = fieldsOf(deleteSome.schema);
      return `${databaseText(space)}delete the first of ${rangeText(from, before, shown)}`;
    }
  }
}

function textOfAtomic({ space, checks, mutations }: Atomic, shown: Shown): string {
  const conditions = checks.map(({ key, version }: Check) =>
    version === 0 ? `there is no ${shown(key)}` : `${shown(key)} is as of entry ${version}`
  );
  const condition = conditions.length === 0 ? "" : `if ${conditions.join(" and ")}: `;
  const deeds = mutations.map((mutation) => textOfMutation(mutation, shown));
  return `${databaseText(space)}${condition}${deeds.length === 0 ? "nothing" : deeds.join("; ")}`;
}

function textOfMutation({ kind, key, before, value }: Mutation, shown: Shown): string {
  switch (kind) {
    case "delete":
      return `delete ${shown(key)}`;
    case "deleteRange":
      return `delete ${rangeText(key, before, shown)}`;
    case "setVersionstamped":
      return `set ${shown(key)} and a versionstamp = ${shown(value)}`;
    default:
      return `${kind} ${shown(key)} = ${shown(value)}`;
  }
}

function rangeText(from: Uint8Array, before: Uint8Array, shown: Shown): string {
  const start = from.length === 0 ? "all keys" : `all keys from ${shown(from)}`;
  return before.length === 0 ? start : `${start} before ${shown(before)}`;
}

function databaseText(space: string): string {
  return space === "" ? "" : `in database ${JSON.stringify(space)}: `;
}
