/** Each scenario that targets a bug fails when that bug is injected. */
import { assert, assertNotEquals } from "@std/assert";
import type { Mutant } from "../../sim/mutant.ts";
import { KNOWN_BUGS } from "../../sim/mutants/known_bugs.ts";
import { findMutant } from "../../sim/mutants/mod.ts";
import { findScenario, runScenario } from "../../sim/scenarios/mod.ts";
import { SECTOR_BYTES } from "../../src/storage/file_header.ts";
import { slowTest } from "../support/slow.ts";

const SEEDS = [1, 2, 3];
/** `sim_command_slow_test.ts` runs every known bug in its scenario on seed 1, and checks the report too. */
const KNOWN_BUG_SEEDS = [2, 3];

/** Mutants used only by these tests. */
const LOCAL_MUTANTS: readonly Mutant[] = [
  {
    name: "directory-not-synced",
    summary: "the directory of the log is never synced",
    origin: "etcd #6368",
    hooks: () => ({ disk: (disk) => disk.syncDirectory = () => {} }),
  },
  {
    name: "cuts-at-damage",
    summary: "truncates a corrupt log at the first damaged sector, as a repair tool would",
    origin: "etcd's Repair",
    hooks: () => ({
      disk: (disk) => {
        disk.flipBit = (path, offset) => {
          const file = disk.openAppend(path, { create: false });
          file.truncate(Math.floor(offset / SECTOR_BYTES) * SECTOR_BYTES);
          file.sync();
        };
      },
    }),
  },
  {
    name: "hints-in-a-circle",
    summary: "a follower redirects clients to its neighbour instead of the leader",
    origin: "redisraft #13",
    hooks: (node) => ({
      serveLocally: (request, replica) =>
        replica.view().role === "leader" || request.type !== "PutRequest"
          ? undefined
          : { type: "RedirectResponse", leader: node % 5 + 1, host: "sim", clientPort: node % 5 + 1 },
    }),
  },
  {
    name: "syncs-after-all",
    summary: "the disk ignores the lyingSync fault",
    origin: "checks that lying-sync fails when fsync works",
    hooks: () => ({
      disk: (disk) => Object.defineProperty(disk.faults, "lyingSync", { get: () => 0, set() {} }),
    }),
  },
];

/** The bugs that each scenario must detect, in addition to those in `KNOWN_BUGS`. */
const EXPECTED_BUGS: Readonly<Record<string, readonly string[]>> = {
  "half-cluster": ["tie-wins"],
  "restart-commits-nothing": ["restart-commits-all"],
  "lost-appends": ["failed-replies-count"],
  "readindex-retry-race": ["reads-without-quorum"],
  "restart-empty-read": ["local-reads"],
  "stopped-follower-age": ["staleness-ignores-delay", "staleness-uses-election-clock"],
  "fsync-in-flight": ["counts-itself-too-early", "syncs-after-sending"],
  "proxy-loop": ["hints-in-a-circle"],
  "power-off-all": ["sync-lies"],
  "mid-log-flip": ["cuts-at-damage"],
  "missing-dirfsync": ["directory-not-synced"],
  "lying-sync": ["syncs-after-all"],
};

const cases = [
  ...Object.entries(EXPECTED_BUGS).flatMap(([name, bugs]) => bugs.map((bug) => [name, bug, SEEDS] as const)),
  ...Object.entries(KNOWN_BUGS).map(([bug, { scenario }]) => [scenario, bug, KNOWN_BUG_SEEDS] as const),
];

for (const [name, bug, seeds] of cases) {
  slowTest(`scenario ${name} fails with the bug ${bug}`, () => {
    const scenario = findScenario(name);
    assert(scenario !== undefined, `no scenario ${name}`);
    const mutant = LOCAL_MUTANTS.find((local) => local.name === bug) ?? findMutant(bug);
    assert(mutant !== undefined, `no mutant ${bug}`);
    for (const seed of seeds) {
      assertNotEquals(
        runScenario(scenario, seed, { mutant }).failure,
        undefined,
        `seed ${seed} does not detect it`,
      );
    }
  });
}
