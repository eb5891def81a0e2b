/**
 * The KV Connect gateway, which lets `Deno.openKv` use a cluster.
 *
 * @module
 */
export { Failover } from "./failover.ts";
export { KvConnectGateway } from "./gateway.ts";
export { deriveDatabaseId } from "./metadata.ts";
