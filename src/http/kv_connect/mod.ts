/**
 * KV Connect: a node as a database for `Deno.openKv`.
 *
 * @module
 */
export { type Clock, systemClock } from "./clock.ts";
export { KvConnectGateway, type KvConnectOptions } from "./gateway.ts";
export { databaseIdOf } from "./metadata.ts";
export { type ConnectStore, NotDoneError, UnknownOutcomeError } from "./store.ts";
