/**
 * The JSON API under `/v1/`.
 *
 * @module
 */
export { JsonApi } from "./service.ts";
