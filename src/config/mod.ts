/**
 * The configuration as the rest of drafty uses it: the public API (`public.ts`) plus internal helpers.
 *
 * @module
 */
export * from "./public.ts";
export type { Table } from "./fields.ts";
export { tomlRoot } from "./toml_root.ts";
export { MIN_MEMORY_BYTES } from "./limits.ts";
