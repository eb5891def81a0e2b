/**
 * The client as the rest of drafty uses it: the public API (`public.ts`) plus the RPC layer.
 *
 * @module
 */
export * from "./public.ts";
export { RpcClient } from "./client.ts";
export { checkedKey } from "./inputs.ts";
export { readAge } from "./read_results.ts";
export { type RangePage, type ReadResult, StoreCalls, type Told, type WriteResult } from "./store/calls.ts";
export { nameOf } from "./transport/platform.ts";
export { denoPlatform, nodePlatform, runtimePlatform } from "./transport/runtimes.ts";
export { tlsPlatform } from "./transport/tls.ts";
export type {
  AgeFields,
  Atomic,
  AtomicResult,
  Check,
  ClusterFields,
  Configuration,
  ConsoleResponse,
  EndFields,
  Endpoint,
  EventReport,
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
export { LAST_DATE_MS } from "./store/entry.ts";
export { checkedDatabase, encodedValue, keyBytes } from "./store/keys.ts";
export { refusedBy } from "./store/rejections.ts";
export { MAX_VALUE_BYTES } from "./deno_kv/limits.ts";
export { pause } from "./store/pause.ts";
export { versionToCheck } from "./store/atomic_operation.ts";
export { RequestProgress } from "./routing/retry_policy.ts";
export type { EventPlatform } from "./transport/event_platform.ts";
export { Caller } from "./routing/caller.ts";
export { DELETE, PUT, submitTo, Write, type WriteKind, Writer } from "./session/writes.ts";
