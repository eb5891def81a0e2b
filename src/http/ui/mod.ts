/**
 * The page of a node, for browsers.
 *
 * @module
 */
export { type Page, pageOf } from "./dashboard.ts";
