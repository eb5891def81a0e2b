/**
 * Preloaded by the test tasks to fix fast-check's seed, so that a commit always gets the same inputs.
 * Override it with `DRAFTY_PROPERTY_SEED=N`. Plain `deno test` uses a random seed.
 *
 * @module
 */
import { environmentVariable } from "../src/cli/environment.ts";
import fc from "./fast_check.ts";

fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: Number(environmentVariable("DRAFTY_PROPERTY_SEED") ?? 1),
});
