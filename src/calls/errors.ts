/**
 * Client errors. They distinguish requests that definitely had no effect from those whose outcome is unknown.
 *
 * @module
 */
import {
  DraftyError,
  errorMessage,
  type ErrorResponse,
  type Fault,
  printable,
  shareAcrossCopies,
} from "../../packraft/mod.ts";
import type { TupleKey } from "../encodings/mod.ts";

/** The values of `ClientError.code`. */
export type ClientErrorCode =
  | "noLeader"
  | "unreachable"
  | "timeout"
  | "outcomeUnknown"
  | "sessionLost"
  | "clientClosed"
  | "noSpace"
  | "quotaExceeded"
  | "failedPrecondition"
  | "clusterMismatch"
  | "unauthenticated"
  | "forbidden"
  | "notPermitted"
  | "badRequest"
  | "protocolError"
  | "rejected"
  | "keyExpired"
  | "lockBusy"
  | "leaseLost"
  | "claimLost"
  | "compacted"
  | "slowConsumer";

/**
 * The parts that an error's message is built from. Not part of the stable API.
 *
 * An error keeps the parts separate so that another message can be built from them. For example, an operation
 * that stopped partway reports the problem of its last write, but must not say that nothing was changed.
 */
export interface MessageParts {
  /** What had already taken effect, such as "deleting 250 jobs". */
  readonly done?: string;
  /** What went wrong. */
  readonly problem: string;
  /**
   * Selects a phrase which says that the request had no effect, such as "nothing was changed". The phrase is
   * left out if `done` is set.
   */
  readonly denial?: "nothingChanged" | "nothingWritten";
  /** What to do about the problem. */
  readonly advice?: string;
}

const DENIALS = { nothingChanged: ": nothing was changed", nothingWritten: "; nothing was written" };

function formatMessage({ done, problem, denial, advice }: MessageParts): string {
  const ending = advice === undefined ? "" : `; ${advice}`;
  if (done !== undefined) return `stopped partway, after ${done}: ${problem}${ending}`;
  return problem + (denial === undefined ? "" : DENIALS[denial]) + ending;
}

function toParts(message: string | MessageParts): MessageParts {
  return typeof message === "string" ? { problem: message } : message;
}

/**
 * The base class of all request errors. Check `mayHaveTakenEffect` before repeating a write that is not
 * idempotent.
 *
 * @example
 * ```ts ignore
 * import { ClientError } from "@drafty/drafty/client";
 *
 * try {
 *   await client.put("", "keys cannot be empty");
 * } catch (error) {
 *   if (!(error instanceof ClientError)) throw error;
 *   console.log(error.code, error.mayHaveTakenEffect); // badRequest false
 * }
 * ```
 */
export abstract class ClientError extends DraftyError {
  /** A stable, machine-readable code. */
  abstract override readonly code: ClientErrorCode;
  /**
   * Whether the write may have been applied despite the error. If false, it never will be. It is true,
   * whatever the class, if an operation of several writes has stopped partway.
   */
  readonly mayHaveTakenEffect: boolean;
  /** A stable refinement of `code`, such as "alreadyMember". Empty if there is none. */
  readonly reason: string;
  /**
   * The method that failed, such as "put" or "queue.enqueue". Undefined for the abort reason of a lease or
   * job.
   */
  operation: string | undefined;
  readonly #parts: MessageParts;

  /** Unprintable characters in `message` are escaped, so it is a single line. */
  constructor(message: string | MessageParts, reason: string = "") {
    const parts = toParts(message);
    super(formatMessage(parts));
    this.mayHaveTakenEffect = parts.done !== undefined;
    this.reason = reason;
    this.#parts = parts;
  }

  /** The facts that the message was built from. Not part of the stable API. */
  get parts(): MessageParts {
    return this.#parts;
  }

  /**
   * The message without the prefix that names the failed method, such as "put(): ". It suits a program whose
   * users do not know its source code.
   */
  get detail(): string {
    return printable(formatMessage(this.#parts));
  }
}

/**
 * Nodes respond, but there is no leader: quorum is lost, or a new cluster is waiting for all its members
 * (`reason` is "bootstrapping"). The request had no effect.
 */
export class NoLeaderError extends ClientError {
  /** The class name. */
  override readonly name = "NoLeaderError";
  /** A stable, machine-readable code. */
  override readonly code = "noLeader";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
}

/** No node was reachable, so the request had no effect. The message lists the error for each address. */
export class UnreachableError extends ClientError {
  /** The class name. */
  override readonly name = "UnreachableError";
  /** A stable, machine-readable code. */
  override readonly code = "unreachable";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
}

/** The request timed out without effect: it was a read, or no node accepted the write. */
export class TimeoutError extends ClientError {
  /** The class name. */
  override readonly name = "TimeoutError";
  /** A stable, machine-readable code. */
  override readonly code = "timeout";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
}

/** A write was sent but not acknowledged. It may have been applied, and may still be applied later. */
export class OutcomeUnknownError extends ClientError {
  /** The class name. */
  override readonly name: string = "OutcomeUnknownError";
  /** A stable, machine-readable code. */
  override readonly code: ClientErrorCode = "outcomeUnknown";
  /** Who is responsible for the error. */
  override readonly fault: Fault = "cluster";
  /** Always true. */
  override readonly mayHaveTakenEffect = true;
}

/** The cluster has evicted this client's session, so it cannot determine whether the write was applied. */
export class SessionLostError extends OutcomeUnknownError {
  /** The class name. */
  override readonly name = "SessionLostError";
  /** A stable, machine-readable code. */
  override readonly code = "sessionLost";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
  /**
   * Whether an earlier attempt may have reached a node. If false, a new client can safely repeat the write.
   */
  readonly isRetry: boolean;

  /** `message` must be a single line. */
  constructor(message: string, isRetry: boolean) {
    super(message);
    this.isRetry = isRetry;
  }
}

/** The client was closed. The request had no effect. */
export class ClientClosedError extends ClientError {
  /** The class name. */
  override readonly name = "ClientClosedError";
  /** A stable, machine-readable code. */
  override readonly code = "clientClosed";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
}

/**
 * The node cannot write, so the request had no effect. Its disk is full, unless `reason` is "noDescriptor",
 * "fileTooLarge", "displacedFiles" or "noPermission".
 */
export class NoSpaceError extends ClientError {
  /** The class name. */
  override readonly name = "NoSpaceError";
  /** A stable, machine-readable code. */
  override readonly code = "noSpace";
  /** Who is responsible for the error. */
  override readonly fault = "machine";
}

/**
 * The write had no effect, because there is no space for it. `reason` is "storeFull" if it would exceed the
 * storage quota, and "queueFull" if it would take one queue over its share of that quota. Reads and deletes
 * still work.
 */
export class QuotaExceededError extends ClientError {
  /** The class name. */
  override readonly name = "QuotaExceededError";
  /** A stable, machine-readable code. */
  override readonly code = "quotaExceeded";
  /** Who is responsible for the error. */
  override readonly fault = "operator";
}

/**
 * The cluster's current state does not allow the request, such as transferring leadership to an unreachable
 * node or removing a node that the quorum needs. A later retry may succeed.
 */
export class FailedPreconditionError extends ClientError {
  /** The class name. */
  override readonly name = "FailedPreconditionError";
  /** A stable, machine-readable code. */
  override readonly code = "failedPrecondition";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
  /**
   * Whether the request may have taken effect despite the error. Besides an operation that stopped partway,
   * this is true for a leadership transfer whose target was instructed to campaign and may still win.
   */
  declare readonly mayHaveTakenEffect: boolean;

  /** `message` must be a single line. */
  constructor(message: string | MessageParts, reason: string = "", mayHaveTakenEffect: boolean = false) {
    super(message, reason);
    this.mayHaveTakenEffect ||= mayHaveTakenEffect;
  }
}

/** None of the servers belongs to the expected cluster. The request had no effect. */
export class ClusterMismatchError extends ClientError {
  /** The class name. */
  override readonly name = "ClusterMismatchError";
  /** A stable, machine-readable code. */
  override readonly code = "clusterMismatch";
  /** Who is responsible for the error. */
  override readonly fault = "operator";
}

/** The token is missing or invalid. The request had no effect. */
export class UnauthenticatedError extends ClientError {
  /** The class name. */
  override readonly name = "UnauthenticatedError";
  /** A stable, machine-readable code. */
  override readonly code = "unauthenticated";
  /** Who is responsible for the error. */
  override readonly fault = "operator";
}

/** The token does not permit this operation or these keys. The request had no effect. */
export class ForbiddenError extends ClientError {
  /** The class name. */
  override readonly name = "ForbiddenError";
  /** A stable, machine-readable code. */
  override readonly code = "forbidden";
  /** Who is responsible for the error. */
  override readonly fault = "operator";
}

/** The runtime denied network access (`--allow-net`). The request had no effect. */
export class PermissionError extends ClientError {
  /** The class name. */
  override readonly name = "PermissionError";
  /** A stable, machine-readable code. */
  override readonly code = "notPermitted";
  /** Who is responsible for the error. */
  override readonly fault = "operator";
}

/** An argument or option is invalid. The request had no effect. */
export class RequestError extends ClientError {
  /** The class name. */
  override readonly name = "RequestError";
  /** A stable, machine-readable code. */
  override readonly code = "badRequest";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
}

/** The response does not match the request. The server has a bug or is not a drafty node. */
export class ProtocolError extends ClientError {
  /** The class name. */
  override readonly name = "ProtocolError";
  /** A stable, machine-readable code. */
  override readonly code = "protocolError";
  /** Who is responsible for the error. */
  override readonly fault = "program";
  /** Always true, because the response does not reveal the outcome. */
  override readonly mayHaveTakenEffect = true;
}

/** The store rejected a request, which had no effect. `reason` is, for example, "notU64" or "noSuchLease". */
export class RejectedError extends ClientError {
  /** The class name. */
  override readonly name = "RejectedError";
  /** A stable, machine-readable code. */
  override readonly code = "rejected";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
  /** With the reason "outOfRange", the key of the sum. In a database, it is a tuple. */
  declare readonly key?: string | Uint8Array | TupleKey;
}

/**
 * A key with a TTL, deadline or lease expired or was deleted during `update()`. Nothing was written, since
 * the key would have come back without an expiry.
 */
export class KeyExpiredError extends ClientError {
  /** The class name. */
  override readonly name = "KeyExpiredError";
  /** A stable, machine-readable code. */
  override readonly code = "keyExpired";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
}

/** The lock was not acquired within `timeoutMs`. */
export class LockBusyError extends ClientError {
  /** The class name. */
  override readonly name = "LockBusyError";
  /** A stable, machine-readable code. */
  override readonly code = "lockBusy";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
}

/** The abort reason of a lease or lock that has, or may have, expired or been revoked. */
export class LeaseLostError extends ClientError {
  /** The class name. */
  override readonly name = "LeaseLostError";
  /** A stable, machine-readable code. */
  override readonly code = "leaseLost";
  /** Who is responsible for the error. */
  override readonly fault = "cluster";
  /** Always true, because a write that is aborted with this error may already have been sent. */
  override readonly mayHaveTakenEffect = true;
}

/** Why the cluster has rejected a job's claim. See {@linkcode ClaimLostError}. */
export type ClaimLostReason = "jobGone" | "mayHaveLapsed";

/**
 * A worker no longer holds the claim on a job, so the success of its handler does not count. `reason` says
 * why:
 *
 * - "jobGone": the job was cancelled, or completed elsewhere. It will not run again.
 * - "mayHaveLapsed": the claim was not renewed in time, so another worker may have the job. If the job was
 *   cancelled meanwhile, the worker cannot tell.
 * - "": the worker gave the claim up, for example because its client was closed or a request failed for good.
 *   In those two cases, `cause` is the error that ended the worker.
 */
export class ClaimLostError extends ClientError {
  /** The class name. */
  override readonly name = "ClaimLostError";
  /** A stable, machine-readable code. */
  override readonly code = "claimLost";
  /** Who is responsible for the error: "caller" if `reason` is "jobGone", and otherwise "cluster". */
  override readonly fault: Fault;
  /**
   * True for a job's abort reason, because a write that is aborted with it may already have been sent. False
   * for a write that was refused because it needs the claim.
   */
  declare readonly mayHaveTakenEffect: boolean;

  /** `message` must be a single line. */
  constructor(message: string | MessageParts, reason: string = "", mayHaveTakenEffect: boolean = true) {
    super(message, reason);
    this.fault = reason === "jobGone" ? "caller" : "cluster";
    this.mayHaveTakenEffect = mayHaveTakenEffect;
  }
}

/** The changes that a watch or read needs have been compacted. Re-read the keys and watch from there. */
export class CompactedError extends ClientError {
  /** The class name. */
  override readonly name = "CompactedError";
  /** A stable, machine-readable code. */
  override readonly code = "compacted";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
  /**
   * From a watch that cannot continue: the newest compacted version. If the cluster is behind the watch, as
   * after restoring a backup, it is the watch's own version instead.
   */
  readonly version: string | undefined;
  /** From a read or the start of a watch in history: the oldest readable revision. */
  readonly revision: number | undefined;

  /**
   * A string `point` becomes `version`, and a number becomes `revision`. `problem` replaces the default
   * description of what was compacted.
   */
  constructor(point: string | number, problem?: string | MessageParts) {
    const defaults = typeof point === "number"
      ? {
        problem: `the history before revision ${point} has been compacted`,
        advice: "read that revision or a later one",
      }
      : {
        problem: `the changes up to version ${point} have been compacted`,
        advice: "re-read the keys and watch from the version of that read",
      };
    super(problem === undefined ? defaults : { ...defaults, ...toParts(problem) });
    if (typeof point === "number") this.revision = point;
    else this.version = point;
  }
}

/** A subscription was cancelled because its consumer fell behind. No earlier events were skipped. */
export class SlowConsumerError extends ClientError {
  /** The class name. */
  override readonly name = "SlowConsumerError";
  /** A stable, machine-readable code. */
  override readonly code = "slowConsumer";
  /** Who is responsible for the error. */
  override readonly fault = "caller";
}

/**
 * Throw this from a queue handler if retrying cannot help. The job is kept as failed, without its remaining
 * attempts.
 *
 * @example
 * ```ts ignore
 * import { NonRetryableError } from "@drafty/drafty/client";
 *
 * await client.queue<string>("invitations").listen((address) => {
 *   if (!address.includes("@")) throw new NonRetryableError(`invalid address: ${address}`);
 * }, { signal: AbortSignal.timeout(50) });
 * ```
 */
export class NonRetryableError extends Error {
  /** The class name. */
  override readonly name: string = "NonRetryableError";
}

shareAcrossCopies({
  ClaimLostError,
  ClientClosedError,
  ClientError,
  ClusterMismatchError,
  CompactedError,
  FailedPreconditionError,
  ForbiddenError,
  KeyExpiredError,
  LeaseLostError,
  LockBusyError,
  NoLeaderError,
  NoSpaceError,
  NonRetryableError,
  OutcomeUnknownError,
  PermissionError,
  ProtocolError,
  QuotaExceededError,
  RejectedError,
  RequestError,
  SessionLostError,
  SlowConsumerError,
  TimeoutError,
  UnauthenticatedError,
  UnreachableError,
});

export function clientClosed(): ClientClosedError {
  return new ClientClosedError("the client was closed");
}

/**
 * Formats an error for use inside another message: its first line, with a lowercase initial and without the
 * OS error number. "Connection refused (os error 111)" becomes "connection refused".
 */
export function formatCause(error: unknown): string {
  const plain = errorMessage(error).replace(/ \(os error \d+\)/, "").split("\n")[0] ?? "";
  return plain.charAt(0).toLowerCase() + plain.slice(1);
}

/**
 * The error for a response after which a request is not retried.
 *
 * @param isRetry whether an earlier attempt may have taken effect
 */
export function toClientError(
  { code, outcome, message, reason }: ErrorResponse,
  isRetry = false,
): ClientError {
  // The cluster has evicted this client's session. `outcome` is always "unknown" for this code, so only
  // `isRetry` tells whether an earlier attempt may have applied the write.
  if (code === "staleSequence") return new SessionLostError(`outcome unknown: ${message}`, isRetry);
  // Report a definite failure even on a retry. The cluster records this rejection as the write's result, so
  // no earlier attempt can have taken effect.
  if (code === "quotaExceeded") return new QuotaExceededError(message, reason);
  // A leadership transfer timed out, but its target may still be elected, so the error is marked as "may have
  // taken effect".
  if (reason === "transferTimeout" && outcome === "unknown") {
    return new FailedPreconditionError(message, reason, true);
  }
  if (isRetry || outcome === "unknown") return new OutcomeUnknownError(`outcome unknown: ${message}`, reason);
  return new ERROR_CLASSES[code](message, reason);
}

const ERROR_CLASSES = {
  badRequest: RequestError,
  busy: TimeoutError,
  clusterMismatch: ClusterMismatchError,
  failedPrecondition: FailedPreconditionError,
  forbidden: ForbiddenError,
  leadershipLost: NoLeaderError,
  noLeader: NoLeaderError,
  noSpace: NoSpaceError,
  outOfOrder: TimeoutError,
  shuttingDown: NoLeaderError,
  unauthenticated: UnauthenticatedError,
};
