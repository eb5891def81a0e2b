/**
 * How a request can fail. The classes separate the two cases that a caller must treat differently: nothing was done, or
 * nobody knows.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../packraft/mod.ts";

/** The codes of all failures. */
export type ClientErrorCode =
  | "noLeader"
  | "unreachable"
  | "timeout"
  | "outcomeUnknown"
  | "sessionLost"
  | "clientClosed"
  | "noSpace"
  | "failedPrecondition"
  | "clusterMismatch"
  | "unauthenticated"
  | "forbidden"
  | "notPermitted"
  | "badRequest"
  | "protocolError"
  | "rejected"
  | "lockBusy"
  | "leaseLost"
  | "compacted"
  | "slowConsumer";

/** Any failure of a request. */
export abstract class ClientError extends DraftyError {
  /** The kind of failure, in one word for programs. */
  abstract override readonly code: ClientErrorCode;
  /** Whether a write may have taken effect although it failed. If false, it had no effect and will have none. */
  readonly mayHaveTakenEffect: boolean = false;
  /**
   * Why a node refused the request: one word that does not change between versions, such as "alreadyMember". Empty
   * where `code` says all.
   */
  readonly reason: string;

  /** The message is one line for people. */
  constructor(message: string, reason: string = "") {
    super(message);
    this.reason = reason;
  }
}

/**
 * Nodes respond, but there is no leader: a majority is down or unreachable, or a new cluster is waiting for all its
 * members (`reason` is "bootstrapping"). Nothing was done.
 */
export class NoLeaderError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "NoLeaderError";
  /** What is wrong, in one word for programs. */
  override readonly code = "noLeader";
  /** Who can do something about it. */
  override readonly fault = "cluster";
}

/** No node could be reached. Nothing was done. The message names each address and what failed there. */
export class UnreachableError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "UnreachableError";
  /** What is wrong, in one word for programs. */
  override readonly code = "unreachable";
  /** Who can do something about it. */
  override readonly fault = "cluster";
}

/** No answer came in time. Nothing was changed: the request was a read, or every node refused the write. */
export class TimeoutError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "TimeoutError";
  /** What is wrong, in one word for programs. */
  override readonly code = "timeout";
  /** Who can do something about it. */
  override readonly fault = "cluster";
}

/** No answer to a write came in time. The write may have taken effect, may still do so, or never will. */
export class OutcomeUnknownError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name: string = "OutcomeUnknownError";
  /** What is wrong, in one word for programs. */
  override readonly code: ClientErrorCode = "outcomeUnknown";
  /** Who can do something about it. */
  override readonly fault: Fault = "cluster";
  /** Always true: nobody knows. */
  override readonly mayHaveTakenEffect = true;
}

/** The cluster no longer holds results of this client id, so it cannot say whether it did the write. */
export class SessionLostError extends OutcomeUnknownError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "SessionLostError";
  /** What is wrong, in one word for programs. */
  override readonly code = "sessionLost";
  /** Who can do something about it. */
  override readonly fault = "caller";
  /** Whether a node may have received this write before. If not, it was not done: a new client may repeat it. */
  readonly isRetry: boolean;

  /** The message is one line for people. */
  constructor(message: string, isRetry: boolean) {
    super(message);
    this.isRetry = isRetry;
  }
}

/** The client was closed before the answer came. Nothing was done. */
export class ClientClosedError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "ClientClosedError";
  /** What is wrong, in one word for programs. */
  override readonly code = "clientClosed";
  /** Who can do something about it. */
  override readonly fault = "caller";
}

/**
 * The node that was asked cannot write. Nothing was changed. Its disk is full, unless `reason` names another obstacle
 * to a write: "noDescriptor", "fileTooLarge" or "displacedFiles".
 */
export class NoSpaceError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "NoSpaceError";
  /** What is wrong, in one word for programs. */
  override readonly code = "noSpace";
  /** Who can do something about it. */
  override readonly fault = "machine";
}

/**
 * The cluster cannot do this at present: it cannot hand over to a silent node, or remove a node that the majority
 * needs. The message says why. The same request may succeed later.
 */
export class FailedPreconditionError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "FailedPreconditionError";
  /** What is wrong, in one word for programs. */
  override readonly code = "failedPrecondition";
  /** Who can do something about it. */
  override readonly fault = "cluster";
  /** True only for a transfer whose successor was told to stand: that node may still be elected. */
  override readonly mayHaveTakenEffect: boolean;

  /** The message is one line for people. */
  constructor(message: string, reason: string = "", mayHaveTakenEffect: boolean = false) {
    super(message, reason);
    this.mayHaveTakenEffect = mayHaveTakenEffect;
  }
}

/** All servers belong to another cluster than the caller asked for. Nothing was done. */
export class ClusterMismatchError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "ClusterMismatchError";
  /** What is wrong, in one word for programs. */
  override readonly code = "clusterMismatch";
  /** Who can do something about it. */
  override readonly fault = "operator";
}

/** The cluster serves only those whom it knows, and this client showed no token, or an unknown one. Nothing was done. */
export class UnauthenticatedError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "UnauthenticatedError";
  /** What is wrong, in one word for programs. */
  override readonly code = "unauthenticated";
  /** Who can do something about it. */
  override readonly fault = "operator";
}

/** The token of this client is not for this request, or not for these keys. Nothing was done. */
export class ForbiddenError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "ForbiddenError";
  /** What is wrong, in one word for programs. */
  override readonly code = "forbidden";
  /** Who can do something about it. */
  override readonly fault = "operator";
}

/** The program may not connect to a node: it was started without that permission. Nothing was done. */
export class PermissionError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "PermissionError";
  /** What is wrong, in one word for programs. */
  override readonly code = "notPermitted";
  /** Who can do something about it. */
  override readonly fault = "operator";
}

/** The request is invalid. Nothing was done. */
export class RequestError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "RequestError";
  /** What is wrong, in one word for programs. */
  override readonly code = "badRequest";
  /** Who can do something about it. */
  override readonly fault = "caller";
}

/** A node gave an answer that does not fit the request: it has a bug, or is no node of drafty. */
export class ProtocolError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "ProtocolError";
  /** What is wrong, in one word for programs. */
  override readonly code = "protocolError";
  /** Who can do something about it. */
  override readonly fault = "program";
  /** Always true: such an answer does not say what the node has done. */
  override readonly mayHaveTakenEffect = true;
}

/** The store rejected a write, which had no effect. `reason` says why, for example "notU64" or "noSuchLease". */
export class RejectedError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "RejectedError";
  /** What is wrong, in one word for programs. */
  override readonly code = "rejected";
  /** Who can do something about it. */
  override readonly fault = "caller";
}

/** Somebody else held the lock until the time to wait was up. */
export class LockBusyError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "LockBusyError";
  /** What is wrong, in one word for programs. */
  override readonly code = "lockBusy";
  /** Who can do something about it. */
  override readonly fault = "cluster";
}

/** A lease has ended or may have ended, and with it everything that it held, such as a lock. */
export class LeaseLostError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "LeaseLostError";
  /** What is wrong, in one word for programs. */
  override readonly code = "leaseLost";
  /** Who can do something about it. */
  override readonly fault = "cluster";
}

/**
 * A watch cannot go on: the nodes no longer keep the changes up to `version`. Read the present entries, then watch
 * after the version of that read.
 */
export class CompactedError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "CompactedError";
  /** What is wrong, in one word for programs. */
  override readonly code = "compacted";
  /** Who can do something about it. */
  override readonly fault = "caller";
  /** The last version whose changes are gone. */
  readonly version: string;

  /** The message follows from the version. `present` is that of a cluster which has not got so far. */
  constructor(version: string, present?: string) {
    const problem = present === undefined
      ? `what happened up to version ${version} is not kept any more`
      : `the watch is after version ${version}, but the cluster is only at ${present}, as after a backup was put back`;
    super(`${problem}: read what is there, and watch from then on`);
    this.version = version;
  }
}

/** The loop of a subscription took its news more slowly than it came. It has had all up to here, and gets no more. */
export class SlowConsumerError extends ClientError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "SlowConsumerError";
  /** What is wrong, in one word for programs. */
  override readonly code = "slowConsumer";
  /** Who can do something about it. */
  override readonly fault = "caller";
}

/** The error of a call whose client was closed. */
export function clientClosed(): ClientClosedError {
  return new ClientClosedError("the client was closed");
}

/** "Connection refused (os error 111)" → "connection refused". */
export function reasonOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  const plain = text.replace(/ \(os error \d+\)/, "").split("\n")[0] ?? "";
  return plain.charAt(0).toLowerCase() + plain.slice(1);
}
