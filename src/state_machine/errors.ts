/**
 * What a state machine must not do, and did.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";

export type MachineErrorCode = "brokenMachine" | "otherLevels" | "outdatedProgram";

const MEND_IT = "Nothing is lost: mend it, and start the node again";

/**
 * A state machine has broken its contract. Then the node answers nothing, and ends. The entry is in the log: the node
 * applies it again when it starts with a mended machine.
 */
export class MachineError extends DraftyError {
  override readonly name = "MachineError";
  override readonly code = "brokenMachine";
  override readonly fault = "program";
  /** Its name. */
  readonly machine: string;

  /** @param cause what the machine has thrown, if anything */
  constructor(machine: string, problem: string, cause?: unknown, advice = MEND_IT) {
    const thrown = cause === undefined ? "" : `: ${messageOf(cause)}`;
    super(`the state machine "${machine}" ${problem}${thrown}. ${advice}`, { cause });
    this.machine = machine;
  }
}

/** The cluster has gone on to a feature level that this program does not know. It is nobody's fault, and nothing differs. */
export class OutdatedProgramError extends DraftyError {
  override readonly name = "OutdatedProgramError";
  override readonly code = "outdatedProgram";
  override readonly fault = "operator";
  /** The first version that knows it. */
  readonly neededVersion: string;

  /** `program` is drafty, or the name of another state machine. */
  constructor(program: string, neededVersion: string) {
    super(
      `this log needs ${program} ${neededVersion} or later: start the node with that version. Its data is as it should be`,
    );
    this.neededVersion = neededVersion;
  }
}

/** The log and this program have different names for one feature level, so they may mean different commands by it. */
export class OtherLevelsError extends DraftyError {
  override readonly name = "OtherLevelsError";
  override readonly code = "otherLevels";
  override readonly fault = "program";
  /** Those of the log. */
  readonly levels: readonly string[];
  readonly knownLevels: readonly string[];

  constructor(program: string, levels: readonly string[], knownLevels: readonly string[]) {
    const [logged, known] = [JSON.stringify(levels), JSON.stringify(knownLevels)];
    super(
      `this log has the levels ${logged}, and this build of ${program} has ${known}: ` +
        "begin its levels with those of the log, and count levelOf() by that list. Its data is as it should be",
    );
    this.levels = levels;
    this.knownLevels = knownLevels;
  }
}

/** What a machine gave where it had to give bytes, for an error. The caller drops the value. */
export function shownKind(value: unknown): string {
  if (value === undefined || value === null) return "nothing";
  if (!(value instanceof Promise)) return `a value of type ${typeof value}`;
  value.catch(() => {}); // a rejection that nobody handles would end the whole process
  return "a promise";
}

/** What a machine has thrown, which need not be an error. */
export function messageOf(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message : thrown);
  } catch {
    return shownKind(thrown); // an object without a prototype has no text
  }
}
