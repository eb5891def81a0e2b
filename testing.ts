/**
 * Test support: {@linkcode startTestCluster} for applications, and {@linkcode checkStateMachine} for custom
 * state machines.
 *
 * @module
 */
export type * from "./src/client/public.ts";
export * from "./src/state_machine/conformance/mod.ts";
export * from "./src/testing/mod.ts";
