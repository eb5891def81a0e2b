/**
 * The public API for loading and validating `cluster.toml`.
 *
 * @module
 */
export type { ClusterConfig, NodeAddress, TlsConfig } from "./cluster_config.ts";
export { type ClusterSettings, createClusterConfig } from "./cluster_settings.ts";
export { ConfigError, type ConfigErrorCode, type ConfigErrorDetails } from "./errors.ts";
export type { Limits } from "./limits.ts";
export { defaultClusterConfig, loadClusterConfig } from "./load.ts";
export { parseClusterConfig } from "./parse.ts";
