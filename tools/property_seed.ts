/**
 * Loaded before each test file of the tasks: the same commit gets the same inputs from fast-check, so a change fails for
 * what it did, and not for what chance found that day. `DRAFTY_PROPERTY_SEED=N` tries others, as `deno test` does each time.
 *
 * @module
 */
import fc from "fast-check";
import { environmentVariable } from "../src/cli/environment.ts";

fc.configureGlobal({ seed: Number(environmentVariable("DRAFTY_PROPERTY_SEED") ?? 1) });
