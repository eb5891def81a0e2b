/**
 * Formats key-value commands for log inspection.
 *
 * @module
 */
import {
  type Atomic,
  type Check,
  decodeQueueMessage,
  isSingleKey,
  type Mutation,
  type Transaction,
} from "../../packraft/mod.ts";
import { formatJobId } from "../encodings/mod.ts";

export type FormatBytes = (bytes: Uint8Array) => string;

export function formatAtomic(
  { fences = [], claims = [], checks, mutations }: Atomic,
  format: FormatBytes,
): string {
  const conditions = [
    ...fences.map(({ name, fencingToken }) => `lock ${format(name)} is held with token ${fencingToken}`),
    ...claims.map(({ id, claim }) => `job ${formatJobId(id)} has claim ${claim}`),
    ...checks.map(({ key, version }: Check) =>
      version === 0 ? `${format(key)} does not exist` : `${format(key)} has version ${version}`
    ),
  ];
  const condition = conditions.length === 0 ? "" : `if ${conditions.join(" and ")}: `;
  const actions = [
    ...mutations.map((mutation) => formatMutation(mutation, format)),
    ...claims.filter(({ completes }) => completes).map(({ id }) => `complete job ${formatJobId(id)}`),
  ];
  return `${condition}${actions.length === 0 ? "nothing" : actions.join("; ")}`;
}

export function formatTransaction({ comparisons, operations }: Transaction, format: FormatBytes): string {
  const actions = operations.filter(({ kind }) => kind !== "nested").map((operation) => {
    const { kind, from, before, value, onSuccess } = operation;
    const keys = kind === "put" || isSingleKey(operation) ? format(from) : formatRange(from, before, format);
    return `${onSuccess ? "" : "else "}${kind} ${keys}${kind === "put" ? ` = ${format(value)}` : ""}`;
  });
  const condition = comparisons.length === 0
    ? ""
    : `depending on ${comparisons.map(({ from }) => format(from)).join(", ")}: `;
  return `${condition}${actions.join("; ") || "nothing"}`;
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
    case "set":
    case "update":
    case "sum":
    case "min":
    case "max":
    case "increment":
      return `${kind} ${format(key)} = ${format(value)}`;
    case "enqueue": {
      const action = decodeQueueMessage(value)?.replacement?.ids.length ? "update a job of" : kind;
      return `${action} ${format(key)} = ${format(value)}`;
    }
  }
}

export function formatRange(from: Uint8Array, before: Uint8Array, format: FormatBytes): string {
  const start = from.length === 0 ? "all keys" : `all keys from ${format(from)}`;
  return before.length === 0 ? start : `${start} before ${format(before)}`;
}
