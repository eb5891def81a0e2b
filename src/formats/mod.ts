/**
 * The text and JSON formats that the CLI and the JSON API share.
 *
 * @module
 */
export * from "./entry_json.ts";
export * from "./input.ts";
export * from "./reports.ts";
export * from "./transaction_json.ts";
export * from "./values.ts";
