/**
 * Errors for contract violations and incompatible feature levels.
 *
 * @module
 */
import { DraftyError, errorMessage } from "../../packraft/mod.ts";

export type StateMachineErrorCode =
  | "brokenMachine"
  | "levelMismatch"
  | "snapshotMismatch"
  | "undecodableEntry"
  | "upgradeRequired";

const DEFAULT_ADVICE = "No data was lost; fix the state machine and restart the node";
const MAX_LISTED_PARTS = 3;

/**
 * A state machine violated its contract, so the node stops without responding. The entry stays in the log and
 * is replayed when the node restarts with a fix.
 */
export class StateMachineError extends DraftyError {
  override readonly name = "StateMachineError";
  override readonly code = "brokenMachine";
  override readonly fault = "program";
  /** The state machine's name. */
  readonly machine: string;

  /** @param cause the value that the state machine threw, if any */
  constructor(machine: string, problem: string, cause?: unknown, advice = DEFAULT_ADVICE) {
    const thrown = cause === undefined ? "" : `: ${errorMessage(cause)}`;
    super(`state machine "${machine}" ${problem}${thrown}. ${advice}`, { cause });
    this.machine = machine;
  }
}

/**
 * A snapshot's checksums are intact, but the state that was loaded from it is not the one that it describes.
 * Either this build misreads it, or the memory of the node that wrote it was corrupted.
 */
export class SnapshotMismatchError extends DraftyError {
  override readonly name = "SnapshotMismatchError";
  override readonly code = "snapshotMismatch";
  override readonly fault = "machine";
  /** What differs, such as `database "shop"`. */
  readonly parts: readonly string[];

  constructor(index: number, parts: readonly string[]) {
    const others = parts.length - MAX_LISTED_PARTS;
    const listed = parts.slice(0, MAX_LISTED_PARTS).join(", ") + (others > 0 ? ` and ${others} more` : "");
    super(
      `the snapshot of entry ${index} does not match what was loaded from it (${listed}): ` +
        "either this build misreads it, or the node that wrote it had corrupted memory",
    );
    this.parts = parts;
  }
}

/**
 * A committed entry has intact checksums, but this build cannot decode it. No leader logs what it cannot
 * decode, so the entry meant something to the build that wrote it, and skipping it would lose a write.
 */
export class UndecodableEntryError extends DraftyError {
  override readonly name = "UndecodableEntryError";
  override readonly code = "undecodableEntry";
  override readonly fault = "operator";

  constructor(index: number, part: "command" | "envelope") {
    super(
      `cannot decode the ${part} of committed log entry ${index}, which was probably written by an unreleased ` +
        "or modified build; the data is intact, so run that build, and move the data with export and import",
    );
  }
}

/** The cluster has moved to a feature level that this build does not support. The state has not diverged. */
export class UpgradeRequiredError extends DraftyError {
  override readonly name = "UpgradeRequiredError";
  override readonly code = "upgradeRequired";
  override readonly fault = "operator";
  /** The first version that supports the level. */
  readonly neededVersion: string;

  /** `program` is "drafty" or the name of a custom state machine. */
  constructor(program: string, neededVersion: string) {
    super(
      `this log requires ${program} ${neededVersion} or later; upgrade the node (its data is intact)`,
    );
    this.neededVersion = neededVersion;
  }
}

/** The log and this build name a feature level differently, so they may disagree about its commands. */
export class LevelMismatchError extends DraftyError {
  override readonly name = "LevelMismatchError";
  override readonly code = "levelMismatch";
  override readonly fault = "program";
  /** The levels recorded in the log. */
  readonly levels: readonly string[];
  readonly knownLevels: readonly string[];

  constructor(program: string, levels: readonly string[], knownLevels: readonly string[]) {
    const logged = JSON.stringify(levels);
    const known = JSON.stringify(knownLevels);
    super(
      `feature level mismatch: the log has ${logged}, but this build of ${program} has ${known}; ` +
        "levels must start with the log's list, and requiredLevel() must match it (the data is intact)",
    );
    this.levels = levels;
    this.knownLevels = knownLevels;
  }
}

/** Describes an invalid return value for an error message. The caller discards the value. */
export function describeType(value: unknown): string {
  if (value === undefined || value === null) return "nothing";
  if (!(value instanceof Promise)) return `a value of type ${typeof value}`;
  value.catch(() => {}); // an unhandled rejection would crash the process
  return "a promise";
}
