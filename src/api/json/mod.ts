/**
 * The JSON API under `/v1/`.
 *
 * @module
 */
export { JsonApi } from "./json_api.ts";
