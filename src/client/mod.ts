/**
 * The client library that applications and the CLI use. This module is the public API (`public.ts`) plus the
 * RPC layer.
 *
 * @module
 */
export * from "./public.ts";
export { Entry } from "../calls/mod.ts";
export { Kv } from "./deno_kv/kv.ts";
export { Client } from "./store/client.ts";
export { RpcClient } from "./rpc_client.ts";
export { CLIENT_OPTIONS } from "./options.ts";
export { RpcCalls } from "./store/rpc_calls.ts";
export {
  formatServerAddress,
  isSameServer,
  type Route,
  withConnect,
  writeAll,
} from "./transport/platform.ts";
export { denoPlatform, nodePlatform, runtimePlatform } from "./transport/runtimes.ts";
export { tlsPlatform } from "./transport/tls.ts";
export type { Member, MemberAddress, MembersResponse, StatusResponse } from "../../packraft/mod.ts";
export { encodeValue as encodeKvValue } from "./deno_kv/entries.ts";
export { pause } from "./store/pause.ts";
export { RetryPolicy } from "./routing/retry_policy.ts";
export type { EventPlatform } from "./transport/event_platform.ts";
export { Caller } from "./routing/caller.ts";
export { DELETE, PUT, submitTo, Write, type WriteKind, Writer } from "./session/write.ts";
export type { Outcome } from "./transport/connection.ts";
export { WaitMonitor } from "./routing/wait_monitor.ts";
export { ResumableWatch, Watcher } from "./store/watch.ts";
export { classifyConnectError } from "./transport/node_socket.ts";
