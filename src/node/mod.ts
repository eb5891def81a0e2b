/**
 * A node's start-up, shutdown and handle. `deno/` assembles one on Deno, and the simulator on the virtual
 * platform.
 *
 * @module
 */
export {
  createReplicatedState,
  hasExistingData,
  readClusterUid,
  requireSameCluster,
} from "./lifecycle/bootstrap.ts";
export { type NodeErrorCode, RemovedError, UnknownNodeError } from "./errors.ts";
export type {
  AddressMismatchNotice,
  NodeExit,
  NodeNotice,
  NodeOptions,
  NodeSettings,
  UnregisteredNotice,
} from "./node_options.ts";
export { type LocalConnection, LocalPort } from "./local_port.ts";
export { validateNodeOptions } from "./lifecycle/option_validation.ts";
export { createUnregisteredNotice, resolveNodeAddresses } from "./lifecycle/node_addresses.ts";
export { Node } from "./node.ts";
export type { NodeDependencies, ReplicaFactory, Requester } from "./dependencies.ts";
