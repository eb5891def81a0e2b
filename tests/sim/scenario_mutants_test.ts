/** Each scenario that is about a bug fails when that bug is put back. */
import { assert, assertNotEquals } from "@std/assert";
import type { Mutant } from "../../src/sim/mutant.ts";
import { EXHIBITS } from "../../src/sim/mutants/known_bugs.ts";
import { mutantNamed } from "../../src/sim/mutants/mod.ts";
import { runScenario, scenarioNamed } from "../../src/sim/scenarios/mod.ts";
import { SECTOR_BYTES } from "../../src/storage/file_header.ts";
import { slowTest } from "../../tools/slow_test.ts";

const SEEDS = [1, 2, 3];

/** Bugs that only these tests put in. */
const LOCAL_MUTANTS: readonly Mutant[] = [
  {
    name: "directory-not-synced",
    summary: "the directory of the log is never synced",
    origin: "etcd #6368",
    hooks: () => ({ disk: (disk) => disk.syncDirectory = () => {} }),
  },
  {
    name: "cuts-at-damage",
    summary: "a damaged log is cut where the damage begins, as a repair tool would",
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
    summary: "a node that does not lead sends its clients to its neighbour",
    origin: "redisraft #13",
    hooks: (node) => ({
      answer: (request, replica) =>
        replica.view().role === "leader" || request.type !== "PutRequest"
          ? undefined
          : { type: "RedirectResponse", leader: node % 5 + 1, host: "sim", clientPort: node % 5 + 1 },
    }),
  },
  {
    name: "syncs-after-all",
    summary: "a disk that cannot be made to lie",
    origin: "to see that lying-sync fails when nothing lies",
    hooks: () => ({
      disk: (disk) => Object.defineProperty(disk.faults, "lyingSync", { get: () => 0, set() {} }),
    }),
  },
];

/** Which bugs each scenario must fail with, beside those that the museum shows in it. */
const SHARP: Readonly<Record<string, readonly string[]>> = {
  "half-cluster": ["tie-wins"],
  "restart-commits-nothing": ["restart-commits-all"],
  "lost-appends": ["failed-replies-count"],
  "readindex-retry-race": ["reads-without-quorum"],
  "restart-empty-read": ["local-reads"],
  "stopped-follower-age": ["ages-from-handling", "ages-by-a-clock-that-stops"],
  "proxy-loop": ["hints-in-a-circle"],
  "power-off-all": ["sync-lies"],
  "mid-log-flip": ["cuts-at-damage"],
  "missing-dirfsync": ["directory-not-synced"],
  "lying-sync": ["syncs-after-all"],
};

const pairs = [
  ...Object.entries(SHARP).flatMap(([name, bugs]) => bugs.map((bug) => [name, bug] as const)),
  ...Object.entries(EXHIBITS).map(([bug, { scenario }]) => [scenario, bug] as const),
];

for (const [name, bug] of pairs) {
  slowTest(`scenario ${name} fails with the bug ${bug}`, () => {
    const scenario = scenarioNamed(name);
    assert(scenario !== undefined, `no scenario ${name}`);
    const mutant = LOCAL_MUTANTS.find((local) => local.name === bug) ?? mutantNamed(bug);
    assert(mutant !== undefined, `no mutant ${bug}`);
    for (const seed of SEEDS) {
      assertNotEquals(
        runScenario(scenario, seed, { mutant }).failure,
        undefined,
        `seed ${seed} does not notice it`,
      );
    }
  });
}
