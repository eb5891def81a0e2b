/**
 * Parses and validates `cluster.toml`. This module is the public API (`public.ts`) plus internal helpers.
 *
 * @module
 */
export * from "./public.ts";
export { MAX_NODE_ID } from "../../packraft/mod.ts";
export { formatHost } from "./addresses/host_normalization.ts";
export { isWildcardAddress } from "./addresses/wildcard_address.ts";
export { nodeAddress } from "./cluster_config.ts";
export { DEFAULT_CLUSTER_SOURCE, DEFAULT_CLUSTER_TOML } from "./default_cluster.ts";
export { MAX_NODES } from "./parse.ts";
export type { Table } from "./fields.ts";
export { tomlRoot } from "./toml_root.ts";
export { DEFAULT_LIMITS, MIN_MEMORY_BYTES } from "./limits.ts";
export { configDirectory, DEFAULT_CONFIG_PATH, loadSettings, parseOverrides, type Settings } from "./load.ts";
export { type Override, readSetting, SETTING_NAMES, variableName } from "./overrides.ts";
export { redactTokens } from "./secrets.ts";
export { isAbsolutePath, withSlashes } from "./paths.ts";
