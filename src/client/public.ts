/**
 * The drafty client for Deno (needs only `--allow-net`), Node and Bun. Start with {@linkcode connect}, or with
 * {@linkcode openKv} for the Deno KV API.
 *
 * @module
 */
export { DraftyError, type Encoding, type Fault } from "../../packraft/mod.ts";
export {
  decodeTupleKey,
  decodeV8,
  encodeTupleKey,
  encodeV8,
  type KeyPart,
  type TupleKey,
} from "../encodings/mod.ts";
export {
  ClientClosedError,
  ClientError,
  type ClientErrorCode,
  ClusterMismatchError,
  CompactedError,
  FailedPreconditionError,
  ForbiddenError,
  LeaseLostError,
  LockBusyError,
  NoLeaderError,
  NoSpaceError,
  OutcomeUnknownError,
  PermissionError,
  ProtocolError,
  RejectedError,
  RequestError,
  SessionLostError,
  SlowConsumerError,
  TimeoutError,
  UnauthenticatedError,
  UnreachableError,
} from "./errors.ts";
export type { Cluster, ClusterAddress, ClusterMember, ClusterStatus, MemberList } from "./cluster.ts";
export * from "./deno_kv/mod.ts";
export type {
  CallOptions,
  ClientOptions,
  QueryOptions,
  ReadOptions,
  StateMachineCallOptions,
} from "./options.ts";
export type { EventBatch, QueryResult, ReadAge } from "./read_results.ts";
export type { StateMachineClient } from "./state_machine.ts";
export * from "./store/mod.ts";
export type {
  ByteStream,
  ClientPlatform,
  ServerAddress,
  ServerCheck,
  TlsOptions,
} from "./transport/platform.ts";
