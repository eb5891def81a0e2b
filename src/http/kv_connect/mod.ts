/**
 * The KV Connect gateway, which lets `Deno.openKv` use a cluster.
 *
 * @module
 */
export { type Clock, systemClock } from "./clock.ts";
export { Failover } from "./failover.ts";
export { KvConnectGateway } from "./gateway.ts";
export { deriveDatabaseId } from "./metadata.ts";
export { type ConnectStore, NotDoneError, UnknownOutcomeError } from "./store.ts";
