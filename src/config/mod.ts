/**
 * The configuration as the rest of drafty uses it: the public API (`public.ts`) plus internal helpers.
 *
 * @module
 */
export * from "./public.ts";
export type { Table } from "./fields.ts";
export { tomlRoot } from "./toml_root.ts";
export { MIN_MEMORY_BYTES } from "./limits.ts";
export { configDirectory, loadSettings, parseOverrides, type Settings } from "./load.ts";
export { type Override, readSetting, SETTING_NAMES, variableName } from "./overrides.ts";
export { redactTokens } from "./secrets.ts";
