/**
 * gRPC statuses. Clients compare whole messages, so an error that etcd also has gets exactly etcd's text. All
 * others start with "drafty:".
 *
 * @module
 */
import { printable } from "../../../packraft/mod.ts";
import { ClientError } from "../../calls/mod.ts";
import { HttpError } from "../../net/http/mod.ts";

/** Each status's number, and its HTTP status on the JSON gateway. */
const STATUSES = {
  Unknown: [2, 500],
  InvalidArgument: [3, 400],
  DeadlineExceeded: [4, 504],
  NotFound: [5, 404],
  PermissionDenied: [7, 403],
  ResourceExhausted: [8, 429],
  FailedPrecondition: [9, 400],
  OutOfRange: [11, 400],
  Unimplemented: [12, 501],
  Internal: [13, 500],
  Unavailable: [14, 503],
  Unauthenticated: [16, 401],
} as const;
type Status = keyof typeof STATUSES;

/**
 * The errors that etcd's clients know: each one's gRPC status, its message and, unless it is "etcdserver",
 * the message's prefix. They are keyed by the reason or code of the corresponding drafty error, if there is
 * one.
 */
const ETCD_ERRORS = {
  emptyKey: ["InvalidArgument", "key is not provided"],
  keyNotFound: ["InvalidArgument", "key not found"],
  valueProvided: ["InvalidArgument", "value is provided"],
  leaseProvided: ["InvalidArgument", "lease is provided"],
  tooManyOperations: ["InvalidArgument", "too many operations in txn request"],
  duplicateKey: ["InvalidArgument", "duplicate key given in txn request"],
  invalidSort: ["InvalidArgument", "invalid sort option"],
  requestTooLarge: ["InvalidArgument", "request is too large"],
  tooLong: ["InvalidArgument", "request is too large"],
  compacted: ["OutOfRange", "mvcc: required revision has been compacted"],
  futureRevision: ["OutOfRange", "mvcc: required revision is a future revision"],
  quotaExceeded: ["ResourceExhausted", "mvcc: database space exceeded"],
  noSpace: ["ResourceExhausted", "mvcc: database space exceeded"],
  overloaded: ["ResourceExhausted", "too many requests"],
  noSuchLease: ["NotFound", "requested lease not found"],
  leaseExists: ["FailedPrecondition", "lease already exists"],
  ttlTooLarge: ["OutOfRange", "too large lease TTL"],
  noCredentials: ["InvalidArgument", "user name is empty"],
  wrongPassword: ["InvalidArgument", "authentication failed, invalid user ID or password"],
  authenticationOff: ["FailedPrecondition", "authentication is not enabled"],
  unauthenticated: ["Unauthenticated", "invalid auth token"],
  forbidden: ["PermissionDenied", "permission denied"],
  notLeaseOwner: ["PermissionDenied", "permission denied"],
  noLeader: ["Unavailable", "no leader"],
  // This is grpc-go's message for a call that was never sent. It must match exactly: with any other message,
  // etcd's client does not retry a Txn on another node.
  cannotServe: ["Unavailable", "there is no connection available", ""],
  clientClosed: ["Unavailable", "server stopped"],
  timeout: ["Unavailable", "request timed out"],
  badTransferee: ["FailedPrecondition", "bad leader transferee"],
  deadlineExceeded: ["DeadlineExceeded", "context deadline exceeded", ""],
  sessionExpired: ["Unknown", "session is expired", "mutex"],
  notElected: ["Unknown", "not leader", "election"],
  noCandidate: ["Unknown", "no leader", "election"],
  leaderMissing: ["Unknown", '"leader" field must be provided', ""],
} as const satisfies Record<string, [Status, message: string, source?: string]>;
type EtcdReason = keyof typeof ETCD_ERRORS;

/** Error messages are truncated to this many characters, because they can quote the request. */
const MAX_MESSAGE_LENGTH = 300;

export class GrpcError extends Error {
  override readonly name = "GrpcError";
  readonly status: Status;
  readonly code: number;
  readonly httpStatus: number;

  constructor(status: Status, message: string, source = "drafty") {
    super((source && `${source}: `) + printable(message.slice(0, MAX_MESSAGE_LENGTH).toWellFormed()));
    this.status = status;
    [this.code, this.httpStatus] = STATUSES[status];
  }
}

export function etcdError(reason: EtcdReason): GrpcError {
  const [status, message, source = "etcdserver"] = ETCD_ERRORS[reason];
  return new GrpcError(status, message, source);
}

export function toGrpcError(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  // If the request may have taken effect, report a timeout, which is etcd's error for an unknown outcome.
  if (error instanceof ClientError && error.mayHaveTakenEffect) return etcdError("timeout");
  if (!(error instanceof ClientError || error instanceof HttpError)) {
    return new GrpcError("Internal", `${error}`);
  }
  if (error instanceof ClientError && error.reason === "tokenChanged") {
    return new GrpcError("Unavailable", error.message);
  }
  const hasReason = error instanceof ClientError &&
    (error.code === "rejected" || error.reason === "cannotServe");
  const reason = hasReason ? error.reason : error.code;
  if (reason in ETCD_ERRORS) return etcdError(reason as EtcdReason);
  if (reason === "unreachable" || reason === "tooSlow") return etcdError("timeout");
  const isInvalid = error.fault === "caller" || error.fault === "sender";
  return new GrpcError(isInvalid ? "InvalidArgument" : "Unavailable", error.message);
}
