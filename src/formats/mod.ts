/**
 * How data is represented outside drafty: as JSON and text, as Deno KV's keys and values (`deno_kv/`), and as etcd's
 * snapshot files (`etcd_snapshot/`). This module has the JSON and text forms, which the CLI and the JSON API share.
 *
 * @module
 */
export * from "./entry_json.ts";
export * from "./input.ts";
export * from "./reports.ts";
export * from "./transaction_json.ts";
export * from "./values.ts";
