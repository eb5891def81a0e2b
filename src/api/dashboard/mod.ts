/**
 * The web dashboard.
 *
 * @module
 */
export { DASHBOARD_ROUTES } from "./dashboard.ts";
