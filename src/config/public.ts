/**
 * The public API for loading and validating `cluster.toml`.
 *
 * @module
 */
export { type ClusterConfig, type NodeAddress, nodeAddress, type TlsConfig } from "./cluster_config.ts";
export { type ClusterSettings, createClusterConfig } from "./cluster_settings.ts";
export { ConfigError, type ConfigErrorCode, type ConfigErrorDetails } from "./errors.ts";
export { DEFAULT_CLUSTER_SOURCE, DEFAULT_CLUSTER_TOML } from "./default_cluster.ts";
export { DEFAULT_LIMITS, type Limits } from "./limits.ts";
export { DEFAULT_CONFIG_PATH, defaultClusterConfig, loadClusterConfig } from "./load.ts";
export { MAX_NODE_ID } from "../../packraft/mod.ts";
export { MAX_NODES, parseClusterConfig } from "./parse.ts";
