/**
 * `deno task stress upgrade`: a rolling upgrade from the last release. See `upgrade.ts`.
 *
 * @module
 */
import { exitOnSignals } from "../chaos/settings.ts";
import { findHistoryProblem } from "./builds.ts";
import { runUpgrade } from "./upgrade.ts";

const problem = findHistoryProblem();
if (problem !== undefined) {
  console.error(`cannot build the releases: ${problem}`);
  Deno.exit(2);
}
exitOnSignals();
await runUpgrade({
  stepMs: 10_000,
  pauses: { libraryMs: 20, commandsMs: 20 },
  backlog: 8_000,
  requiresOverlap: true,
  opensEarlierReleases: true,
  log: console.log,
});
console.log("passed: nothing acknowledged was lost, and no node diverged");
