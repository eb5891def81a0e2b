/**
 * What a node logs: a sentence for people, and the same as data for programs.
 *
 * @module
 */
import type { ReplicaEvent } from "../../replica/mod.ts";

/** How much a line matters. An error needs somebody; a warning may. */
export type LogLevel = "error" | "warn" | "info" | "debug";

/** From the rarest to the most frequent. Each level has the ones before it too. */
export const LOG_LEVELS: readonly LogLevel[] = ["error", "warn", "info", "debug"];

/** Names are those of the JSON of the command line: `term`, `index`, `peer` for the other node, `luid`. */
export type LogFields = Readonly<
  Record<string, string | number | boolean | readonly (string | number)[] | undefined>
>;

/** What a line is about, as data. */
export interface LogDetails {
  /** How much the line matters. */
  readonly level: LogLevel;
  /** The node, the term, the index and whatever else the line speaks of. */
  readonly fields?: LogFields;
}

/** Takes one line, without its line break, and what it is about. A line without details is for information. */
export type Log = (line: string, details?: LogDetails) => void;

/** The details of a line that has no fields other than its event name. */
export function namedEvent(event: string, level: LogLevel = "info"): LogDetails {
  return { level, fields: { event } };
}

/** An event as data. */
export function detailsOfEvent(event: ReplicaEvent): LogDetails {
  return {
    level: LEVELS[event.kind] ?? "info",
    fields: { event: snakeCase(event.kind), ...fieldsOf(event) },
  };
}

function fieldsOf(event: ReplicaEvent): LogFields {
  if (event.kind === "configuration") {
    const { configuration: { index, members, levels }, reason } = event;
    const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
    return { index, members: members.map(({ id }) => id), voters, min_version: levels?.at(-1), reason };
  }
  if (event.kind === "role") {
    const { from, to, term, reason } = event;
    return { from: snakeCase(from), to: snakeCase(to), term, reason };
  }
  const { kind: _, ...fields } = event;
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [NAMES[name] ?? snakeCase(name), value]),
  );
}

/** Events have a name of their own for the other node, which says what it did. */
const NAMES: Readonly<Record<string, string>> = {
  from: "peer",
  to: "peer",
  leader: "peer",
  node: "peer",
  saidBy: "peer",
  by: "peer",
  upTo: "index",
};

const LEVELS: Readonly<Partial<Record<ReplicaEvent["kind"], LogLevel>>> = {
  atEnd: "error",
  contradicted: "error",
  disputed: "error",
  diverged: "error",
  outdatedProgram: "error",
  rejoinImpossible: "error",
  runsElsewhere: "error",
  writeObstacle: "warn",
  forgetful: "warn",
  ignored: "warn",
  notAlone: "warn",
  notBelieved: "warn",
  notRegistered: "warn",
  outdated: "warn",
  rejoinAsks: "warn",
  snapshotFailed: "warn",
  snapshotRefused: "warn",
  logUnreadable: "warn",
  clockJump: "warn",
  snapshotUnreadable: "warn",
  superseded: "warn",
  transferFailed: "warn",
};

/** "atEnd" and "AtEnd" → "at_end". */
export function snakeCase(name: string): string {
  return name.replaceAll(/(?<=[a-z0-9])[A-Z]/g, (letter) => `_${letter}`).toLowerCase();
}
