/**
 * The client library. It imports only packraft and src/encodings, and runs in Deno (with `--allow-net` alone), Node and
 * Bun.
 *
 * @module
 */
export { DraftyError, type Fault } from "../../packraft/mod.ts";
export { RpcClient } from "./client.ts";
export type { EventBatch, QueryResult, ReadAge, StalePairs, StaleRead } from "./read_results.ts";
export { tlsPlatform } from "./transport/tls.ts";
export type { CallOptions, ClientOptions, StateMachineCallOptions } from "./options.ts";
export type { ClusterMember, ClusterMembers } from "./members.ts";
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
export {
  decodeTupleKey,
  decodeV8,
  encodeTupleKey,
  encodeV8,
  type KeyPart,
  type TupleKey,
} from "../encodings/mod.ts";
export {
  type ByteStream,
  type ClientPlatform,
  nameOf,
  type ServerAddress,
  type ServerCheck,
  type TlsOptions,
} from "./transport/platform.ts";
export { denoPlatform, nodePlatform, runtimePlatform } from "./transport/runtimes.ts";
export type {
  AgeFields,
  Atomic,
  AtomicResult,
  Check,
  ClusterFields,
  Configuration,
  ConsoleResponse,
  Encoding,
  EndFields,
  Endpoint,
  EventReport,
  ExplainResponse,
  FollowerReport,
  Member,
  MemberAddress,
  Membership,
  MembersResponse,
  Mutation,
  News,
  PaceReport,
  Pair,
  PingResponse,
  Range,
  Read,
  RoleName,
  SightResponse,
  SnapshotResponse,
  SpaceReport,
  StatusResponse,
  StoreCommands,
  StoredPair,
  TrafficReport,
  VoteRefusal,
  VoteReport,
  Watch,
  WriteObstacle,
} from "../../packraft/mod.ts";
export * from "./store/mod.ts";
export * from "./deno_kv/mod.ts";
