/**
 * Formats key-value commands for log inspection.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  type Check,
  isSingleKey,
  type Mutation,
  PackraftError,
  type Schema,
  STORE_COMMANDS,
  type Transaction,
} from "../../packraft/mod.ts";

type FormatBytes = (bytes: Uint8Array) => string;

/** Returns undefined for puts, deletes, and unknown or malformed commands. */
export function formatStoreCommand(command: Uint8Array, format: FormatBytes): string | undefined {
  try {
    return command[0] === 0 ? formatByOpcode(command, format) : undefined;
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}

function formatByOpcode(command: Uint8Array, format: FormatBytes): string | undefined {
  const { atomic, grantLease, renewLease, revokeLease, dropDatabase, deleteRange } = STORE_COMMANDS;
  const decode = <T>(schema: Schema<T>) => schema.read(new ByteReader(command, 2));
  switch (command[1]) {
    case atomic.number:
      return formatAtomic(decode(atomic.schema), format);
    case grantLease.number:
      return `grant lease with TTL ${decode(grantLease.schema).ttlMs} ms`;
    case renewLease.number:
      return `renew lease ${decode(renewLease.schema).lease}`;
    case revokeLease.number:
      return `revoke lease ${decode(revokeLease.schema).lease}`;
    case dropDatabase.number:
      return `drop database ${JSON.stringify(decode(dropDatabase.schema).database)}`;
    case STORE_COMMANDS.advanceVersion.number:
      return `advance version to ${decode(STORE_COMMANDS.advanceVersion.schema).version}`;
    case STORE_COMMANDS.recordBackup.number:
      return "record a backup";
    case STORE_COMMANDS.consume.number: {
      const { database, queue, updates, limit } = decode(STORE_COMMANDS.consume.schema);
      const counts = [...Map.groupBy(updates, ({ action }) => action)].map(([action, { length }]) =>
        `${action} ${length}, `
      );
      return `${formatDatabase(database)}queue ${format(queue)}: ${counts.join("")}claim up to ${limit}`;
    }
    case STORE_COMMANDS.changeMessages.number: {
      const { database, queue, action, state, ids, limit } = decode(STORE_COMMANDS.changeMessages.schema);
      const messages = ids.length > 0 ? "one message" : `up to ${limit} messages`;
      return `${formatDatabase(database)}queue ${format(queue)}: ${action} ${messages} in state ${state}`;
    }
    case STORE_COMMANDS.setHistory.number: {
      const { database, enabled } = decode(STORE_COMMANDS.setHistory.schema);
      return `${formatDatabase(database)}${enabled ? "enable" : "disable"} history`;
    }
    case STORE_COMMANDS.transaction.number:
      return formatTransaction(decode(STORE_COMMANDS.transaction.schema), format);
    case STORE_COMMANDS.compact.number: {
      const { database, revision } = decode(STORE_COMMANDS.compact.schema);
      return `${formatDatabase(database)}compact history before revision ${revision}`;
    }
    case STORE_COMMANDS.aliasedLease.number: {
      const { action, alias } = decode(STORE_COMMANDS.aliasedLease.schema);
      return `${action} lease with alias ${alias.toString(16)}`;
    }
    case deleteRange.number: {
      const { database, from, before } = decode(deleteRange.schema);
      return `${formatDatabase(database)}delete ${formatRange(from, before, format)}`;
    }
  }
}

function formatAtomic({ database, checks, mutations }: Atomic, format: FormatBytes): string {
  const conditions = checks.map(({ key, version }: Check) =>
    version === 0 ? `${format(key)} does not exist` : `${format(key)} has version ${version}`
  );
  const condition = conditions.length === 0 ? "" : `if ${conditions.join(" and ")}: `;
  const actions = mutations.map((mutation) => formatMutation(mutation, format));
  return `${formatDatabase(database)}${condition}${actions.length === 0 ? "nothing" : actions.join("; ")}`;
}

function formatTransaction({ database, comparisons, operations }: Transaction, format: FormatBytes): string {
  const actions = operations.filter(({ kind }) => kind !== "nested").map((operation) => {
    const { kind, from, before, value, onSuccess } = operation;
    const keys = kind === "put" || isSingleKey(operation) ? format(from) : formatRange(from, before, format);
    return `${onSuccess ? "" : "else "}${kind} ${keys}${kind === "put" ? ` = ${format(value)}` : ""}`;
  });
  const condition = comparisons.length === 0
    ? ""
    : `depending on ${comparisons.map(({ from }) => format(from)).join(", ")}: `;
  return `${formatDatabase(database)}${condition}${actions.join("; ") || "nothing"}`;
}

function formatMutation({ kind, key, before, value }: Mutation, format: FormatBytes): string {
  switch (kind) {
    case "delete":
    case "touch":
      return `${kind} ${format(key)}`;
    case "deleteRange":
      return `delete ${formatRange(key, before, format)}`;
    case "setVersionstamped":
      return `set ${format(key)} + versionstamp = ${format(value)}`;
    default:
      return `${kind} ${format(key)} = ${format(value)}`;
  }
}

function formatRange(from: Uint8Array, before: Uint8Array, format: FormatBytes): string {
  const start = from.length === 0 ? "all keys" : `all keys from ${format(from)}`;
  return before.length === 0 ? start : `${start} before ${format(before)}`;
}

function formatDatabase(database: string): string {
  return database === "" ? "" : `in database ${JSON.stringify(database)}: `;
}
