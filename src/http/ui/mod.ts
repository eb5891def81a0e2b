/**
 * The web dashboard.
 *
 * @module
 */
export { createDashboard, type Dashboard } from "./dashboard.ts";
