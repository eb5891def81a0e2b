/**
 * Test support: {@linkcode startTestCluster} for applications, and {@linkcode checkStateMachine} for custom
 * state machines. Both are **unstable**; see `docs/reference/stability.md`.
 *
 * The client's types are in `@drafty/drafty/client`.
 *
 * @module
 */
export * from "./src/testing/conformance/mod.ts";
export * from "./src/testing/mod.ts";
