/**
 * Test support: {@linkcode startTestCluster} for applications, and {@linkcode checkStateMachine} for custom
 * state machines.
 *
 * The client's types are in `@drafty/drafty/client`.
 *
 * @module
 */
export * from "./src/state_machine/conformance/mod.ts";
export * from "./src/testing/mod.ts";
