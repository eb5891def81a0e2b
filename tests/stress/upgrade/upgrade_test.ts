/** The short version of `deno task stress upgrade`. */
import { testOnProcesses } from "../../support/registration.ts";
import { findHistoryProblem } from "./builds.ts";
import { runUpgrade } from "./upgrade.ts";

testOnProcesses(
  "the last release and this build share a cluster during a rolling upgrade",
  () =>
    runUpgrade({
      stepMs: 0,
      // The library's pause is shorter than an election timeout, so its activities meet every failover.
      pauses: { libraryMs: 200, commandsMs: 2_000 },
      backlog: 600,
      requiresOverlap: false,
      opensEarlierReleases: false,
      log: () => {},
    }),
  findHistoryProblem(),
);
