/** The fault that removes segments or the snapshot of a stopped node. */
import { assert, assertEquals } from "@std/assert";
import { HEALTHY_NETWORK } from "../../../sim/platform/network.ts";
import { generatePlan, type LostFiles } from "../../../sim/faults/actions.ts";
import { DATA_PATH } from "../../../sim/host.ts";
import { generateSettings, NO_FAULTS, type SettingsOverride } from "../../../sim/settings.ts";
import { World } from "../../../sim/world.ts";
import { slowTest } from "../../support/slow.ts";

const NEVER = 1_000_000_000;

/** A three-node cluster with small segments that has served a client for a while. */
function createUsedWorld(override: SettingsOverride = {}): World {
  const calm = {
    nodes: 3,
    spares: 0,
    faults: NO_FAULTS,
    leaderIsolation: 0,
    network: HEALTHY_NETWORK,
    thinkMs: 100,
  };
  const files = { segmentBytes: 1_024, snapshotAfterBytes: NEVER };
  const world = new World({ seed: 1, settings: generateSettings(1, { ...calm, ...files, ...override }) });
  world.setRestarts(false);
  world.addClient().start();
  world.advance(8_000);
  return world;
}

function listFiles(world: World, node: number, kind: "log" | "snapshot"): string[] {
  return world.host(node).disk.list(DATA_PATH).filter((name) => name.startsWith(`${kind}-`));
}

function expectRejoin(world: World, node: number): void {
  world.host(node).start();
  assertEquals(world.host(node).view()?.role, "rejoining");
  assert(world.advanceUntil(() => world.diskIntegrity.intact.length === 3, 20_000), "the node rejoins");
}

const REMAINING: readonly [LostFiles, (names: string[]) => string[]][] = [
  ["firstSegment", (names) => names.slice(1)],
  ["middleSegment", (names) => names.toSpliced(names.length >>> 1, 1)],
  ["lastSegment", (names) => names.slice(0, -1)],
  ["allSegments", () => []],
  ["zeroedEnd", (names) => names],
  ["truncatedEnd", (names) => names],
];

for (const [files, remaining] of REMAINING) {
  Deno.test(`a node that loses its ${files} rejoins, and no other node loses files meanwhile`, () => {
    const world = createUsedWorld();
    const before = listFiles(world, 1, "log");
    assert(before.length >= 3, `${before.length} segments`);
    for (const node of world.nodes) world.apply({ kind: "fileLoss", node, files });
    assertEquals(world.faultCounts, { fileLoss: 1 });
    assertEquals(listFiles(world, 1, "log"), remaining(before));
    expectRejoin(world, 1);
  });
}

Deno.test("a node that loses the snapshot preceding its log rejoins", () => {
  const world = createUsedWorld({ snapshotAfterBytes: 500, keptLogBytes: 0 });
  world.apply({ kind: "fileLoss", node: 1, files: "snapshot" });
  assertEquals(listFiles(world, 1, "snapshot"), []);
  expectRejoin(world, 1);
});

Deno.test("a node that loses its last segment after a power cut rejoins", () => {
  const world = createUsedWorld();
  const host = world.host(1);
  Object.assign(host.disk.faults, { loseSector: 1, loseNameChange: 0 });
  host.cutPower();
  world.apply({ kind: "fileLoss", node: 1, files: "lastSegment" });
  assertEquals(world.faultCounts, { fileLoss: 1 });
  expectRejoin(world, 1);
});

slowTest("a node that loses a snapshot ahead of its log stays intact and catches up", () => {
  const world = createUsedWorld({ keptLogBytes: 0 });
  const host = world.host(1);
  host.kill();
  world.advance(8_000);
  for (const node of [2, 3]) world.send(0, node, { type: "SnapshotRequest" }, () => {});
  world.advance(1_000);
  const [own] = listFiles(world, 1, "snapshot");
  host.start();
  // Fill the disk as soon as the leader's snapshot is published.
  const { beforeOperation } = host.disk;
  host.disk.beforeOperation = (operation, path) => {
    if (operation === "rename" && path.includes(".verified")) host.diskFaults.fill(true);
    beforeOperation?.(operation, path);
  };
  assert(world.advanceUntil(() => host.disk.capacityBytes === 0, 20_000));
  assert(listFiles(world, 1, "snapshot").some((name) => name !== own));
  assertEquals(world.diskIntegrity.intact, [1, 2, 3]);
  world.apply({ kind: "fileLoss", node: 1, files: "snapshot" });
  assertEquals(world.faultCounts, { crashPublishingSnapshot: 1, fileLoss: 1 });
  assertEquals(listFiles(world, 1, "snapshot"), []);
  host.heal();
  assertEquals(host.view()?.role, "follower");
  assert(world.advanceUntil(() => world.diskIntegrity.intact.length === 3, 30_000), "the node catches up");
});

Deno.test("generatePlan() turns bit flips into file losses of each kind and changes nothing else", () => {
  const planWith = (fileLossRatio: number) =>
    generatePlan(1, generateSettings(1, { faults: { bitFlip: 200 }, fileLossRatio }));
  const lost = new Set<LostFiles>();
  const turnedBack = planWith(0.5).map(({ atMs, fault }) => {
    if (fault.kind !== "fileLoss") return { atMs, fault };
    lost.add(fault.files);
    return { atMs, fault: { kind: "bitFlip", node: fault.node } as const };
  });
  assertEquals(turnedBack, planWith(0));
  assertEquals(lost.size, 7);
});
