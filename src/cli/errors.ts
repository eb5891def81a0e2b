/**
 * Turns errors into one line and an exit code.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../packraft/drafty_error.ts";
import type { ClientError, ClientErrorCode } from "../client/mod.ts";
import type { ConfigErrorCode } from "../config/mod.ts";
import { withoutTokens } from "../config/secrets.ts";
import type { MachineErrorCode } from "../state_machine/mod.ts";
import type { NodeErrorCode } from "../node/mod.ts";
import type { CredentialsErrorCode, DenoVersionError, ListenErrorCode } from "../platform/deno/mod.ts";
import type { ReplicaErrorCode } from "../replica/mod.ts";
import type { StorageErrorCode } from "../storage/mod.ts";
import { hintOf } from "./hints.ts";
import { jsonLine } from "./formats/json.ts";
import { printable } from "./formats/render.ts";

/** The exit codes of all commands. `docs/operations.md` has the same table, and a test compares them. */
export const EXIT_CODES = {
  done: 0,
  /** The answer is no: the key does not exist, a condition is not met, or a simulated seed has failed. */
  no: 1,
  usage: 2,
  configuration: 3,
  dataDirectory: 4,
  corruption: 5,
  io: 6,
  identity: 7,
  noAnswer: 8,
  /** Something that the command held, such as a lock, now belongs to somebody else. */
  lost: 9,
  /** The cluster already uses a later version. */
  version: 10,
  /** A bug: "internal software error" in sysexits. */
  internal: 70,
} as const;

/** Who can do something about each error that a command finds itself. Some of these codes come from below too. */
const COMMAND_FAULTS = {
  authorityExists: "operator",
  badCertificate: "operator",
  badConfiguration: "operator",
  badDirectory: "operator",
  badUsage: "caller",
  declined: "caller",
  demoFailed: "program",
  directoryInUse: "operator",
  diskFailed: "machine",
  incompleteFile: "caller",
  incompleteLog: "operator",
  interrupted: "caller",
  ioFailed: "machine",
  nameInUse: "caller",
  timeout: "cluster",
  noAuthority: "operator",
  noSecretFile: "operator",
  noSpace: "machine",
  noSuchName: "caller",
  nothingToDo: "caller",
  notReady: "cluster",
  unreachable: "cluster",
} as const satisfies Record<string, Fault>;

type CommandErrorCode = keyof typeof COMMAND_FAULTS;

type ErrorCode =
  | ClientErrorCode
  | CommandErrorCode
  | ConfigErrorCode
  | CredentialsErrorCode
  | DenoVersionError["code"]
  | ListenErrorCode
  | MachineErrorCode
  | NodeErrorCode
  | ReplicaErrorCode
  | StorageErrorCode
  | "missingPermission";

/** The exit code for each code of an error. `docs/operations.md` has the same table. */
export const ENDS: Readonly<Record<ErrorCode, keyof typeof EXIT_CODES>> = {
  // Errors of commands.
  authorityExists: "configuration",
  badUsage: "usage",
  declined: "no",
  demoFailed: "no",
  incompleteFile: "usage",
  incompleteLog: "corruption",
  interrupted: "noAnswer",
  ioFailed: "io",
  nameInUse: "no",
  noAuthority: "configuration",
  noSuchName: "no",
  nothingToDo: "no",
  notReady: "noAnswer",
  // Errors of requests.
  badRequest: "usage",
  clientClosed: "noAnswer",
  connectionClosed: "noAnswer",
  timeout: "noAnswer",
  noLeader: "noAnswer",
  failedPrecondition: "no",
  lockBusy: "noAnswer",
  leaseLost: "lost",
  compacted: "no",
  slowConsumer: "no",
  notPermitted: "usage",
  clusterMismatch: "identity",
  unauthenticated: "identity",
  forbidden: "identity",
  outcomeUnknown: "noAnswer",
  rejected: "no",
  sessionLost: "noAnswer",
  unreachable: "noAnswer",
  // Errors of a configuration, and of the addresses in it.
  alreadyRuns: "configuration",
  badCertificate: "configuration",
  badConfiguration: "configuration",
  cannotListen: "configuration",
  exposed: "configuration",
  foreignAddress: "configuration",
  noConfiguration: "configuration",
  nodeWithoutCluster: "configuration",
  noSecretFile: "configuration",
  otherMembers: "configuration",
  portInUse: "configuration",
  unknownNode: "configuration",
  // Errors of a data directory, and of its disk.
  badDirectory: "dataDirectory",
  directoryInUse: "dataDirectory",
  forgottenPromises: "dataDirectory",
  missingSegment: "dataDirectory",
  unfinishedRecovery: "dataDirectory",
  diskFailed: "io",
  noSpace: "io",
  badSnapshot: "corruption",
  contradicted: "corruption",
  corruptLog: "corruption",
  disputed: "corruption",
  diverged: "corruption",
  foreignCluster: "identity",
  foreignDirectory: "identity",
  removed: "identity",
  runsElsewhere: "identity",
  otherLevels: "version",
  outdatedProgram: "version",
  // Bugs.
  protocolError: "internal",
  brokenMachine: "internal",
  internal: "internal",
  // Deno cannot run the program.
  missingPermission: "internal",
  outdatedDeno: "internal",
};

/** A command could not do its work. The message says what helps. */
export class CommandError extends DraftyError {
  override readonly name: string = "CommandError";
  override readonly code: CommandErrorCode;
  override readonly fault: Fault;

  constructor(code: CommandErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.fault = COMMAND_FAULTS[code];
  }
}

/** The command line is wrong. The message says what would be right. */
export class UsageError extends CommandError {
  override readonly name = "UsageError";

  constructor(message: string) {
    super("badUsage", message);
  }
}

/** How a failed command ends. */
export interface ErrorEnd {
  readonly exitCode: number;
  /** One line, never a stack trace. */
  readonly message: string;
  /** The kind of error, for programs. */
  readonly code: ErrorCode;
  /** For a failed request: whether it may have changed something. */
  readonly outcome?: "not_done" | "unknown";
}

/** The message for an error, with a hint and the exit code. */
export function endOfError(error: unknown): ErrorEnd {
  const message = error instanceof Error ? error.message : String(error);
  // Errors quote files, and names that other clients have chosen.
  const line = printable(message.replaceAll(/\s*\n\s*/g, " "));
  if (error instanceof DraftyError && isKnown(error.code)) {
    // A command gives its hint itself, and its error lacks the fields that a hint is made of.
    const hint = error instanceof CommandError ? undefined : hintOf(error);
    return {
      exitCode: EXIT_CODES[ENDS[error.code]],
      message: hint === undefined ? line : `${line}; ${hint}`,
      code: error.code,
      ...(isOfRequest(error) ? { outcome: error.mayHaveTakenEffect ? "unknown" : "not_done" } : {}),
    };
  }
  if (error instanceof Deno.errors.NotCapable) {
    return {
      exitCode: EXIT_CODES.internal,
      message: `a permission is missing: ${line}`,
      code: "missingPermission",
    };
  }
  return {
    exitCode: EXIT_CODES.internal,
    message: `internal error, please report it: ${line}`,
    code: "internal",
  };
}

function isKnown(code: string): code is ErrorCode {
  return Object.hasOwn(ENDS, code);
}

/** Checked without the class itself: that would load the client for commands that do not need it. */
function isOfRequest(error: DraftyError): error is ClientError {
  return "mayHaveTakenEffect" in error;
}

/** The text for standard error. */
export function sentenceOf({ exitCode, message: whole, code, outcome }: ErrorEnd, isJson: boolean): string {
  // Errors repeat what was typed, and a token can be typed in the place of anything.
  const message = withoutTokens(whole);
  if (!isJson) return `drafty: ${message}\n`;
  return jsonLine({
    error: message,
    code,
    exit_code: exitCode,
    ...(outcome === undefined ? {} : { outcome }),
  });
}

type Candidate = string | { readonly name: string; readonly destructive?: boolean };

/** "; did you mean status?", or nothing if no known name is similar. */
export async function suggestion(name: string, known: readonly Candidate[], prefix = ""): Promise<string> {
  const near = await nearest(name, known);
  return near === undefined ? "" : `; did you mean ${prefix}${near}?`;
}

/**
 * The closest known name, unless a destructive one is at least as close. The runner-up is no substitute: it is often the
 * opposite command, such as `export` for `import`.
 */
export async function nearest(name: string, known: readonly Candidate[]): Promise<string | undefined> {
  // Loaded here because only mistakes need it: a correct command line starts faster.
  const { closest, distance } = await import("fastest-levenshtein");
  if (known.length === 0) return undefined;
  const candidates = known.map((one) => typeof one === "string" ? { name: one } : one);
  const near = closest(name, candidates.map((one) => one.name));
  const edits = distance(name, near);
  if (candidates.some((one) => one.destructive && distance(name, one.name) === edits)) return undefined;
  // A word that shares no letter is another word: "me" does not stand for "set".
  const farthest = Math.min(Math.max(2, Math.floor(name.length / 2)), name.length - 1);
  return edits <= farthest ? near : undefined;
}
