/**
 * Loaded before each test file of the tasks: the same commit gets the same inputs from fast-check, so a change fails for
 * what it did, and not for what chance found that day. `DRAFTY_PROPERTY_SEED=N` tries others, as `deno test` does each time.
 *
 * @module
 */
import { environmentVariable } from "../src/cli/environment.ts";
import fc from "./fast_check.ts";

fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: Number(environmentVariable("DRAFTY_PROPERTY_SEED") ?? 1),
});
