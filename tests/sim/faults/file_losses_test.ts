/** The fault that removes segments or the snapshot of a stopped node. */
import { assert, assertEquals } from "@std/assert";
import { CALM_NETWORK } from "../../../src/platform/virtual/network.ts";
import { type LostFiles, planOf } from "../../../src/sim/faults/actions.ts";
import { DATA_PATH } from "../../../src/sim/host.ts";
import { NO_FAULTS, settingsOf, type SettingsOverride } from "../../../src/sim/settings.ts";
import { World } from "../../../src/sim/world.ts";

const FOR_EVER = 1_000_000_000;

/** A cluster of three that has served a client for a while. Its segments are small. */
function usedWorld(override: SettingsOverride = {}): World {
  const calm = { nodes: 3, spares: 0, faults: NO_FAULTS, ambush: 0, network: CALM_NETWORK, thinkMs: 100 };
  const files = { segmentBytes: 1_024, snapshotAfterBytes: FOR_EVER };
  const world = new World({ seed: 1, settings: settingsOf(1, { ...calm, ...files, ...override }) });
  world.setRestarts(false);
  world.addClient().start();
  world.advance(8_000);
  return world;
}

function namesOf(world: World, node: number, kind: "log" | "snapshot"): string[] {
  return world.machine(node).disk.list(DATA_PATH).filter((name) => name.startsWith(`${kind}-`));
}

function expectReturn(world: World, node: number): void {
  world.machine(node).start();
  assertEquals(world.machine(node).view()?.role, "rejoining");
  assert(world.advanceUntil(() => world.soundness.sound.length === 3, 20_000), "it finds its way back");
}

const LEFT: readonly [LostFiles, (names: string[]) => string[]][] = [
  ["firstSegment", (names) => names.slice(1)],
  ["middleSegment", (names) => names.toSpliced(names.length >>> 1, 1)],
  ["lastSegment", (names) => names.slice(0, -1)],
  ["allSegments", () => []],
];

for (const [files, leftOf] of LEFT) {
  Deno.test(`a node that loses its ${files} asks the others, and no second node loses anything meanwhile`, () => {
    const world = usedWorld();
    const before = namesOf(world, 1, "log");
    assert(before.length >= 3, `${before.length} segments`);
    for (const node of world.nodes) world.apply({ kind: "fileLoss", node, files });
    assertEquals(world.faultCounts, { fileLoss: 1 });
    assertEquals(namesOf(world, 1, "log"), leftOf(before));
    expectReturn(world, 1);
  });
}

Deno.test("a node that loses the snapshot after which its log begins asks the others", () => {
  const world = usedWorld({ snapshotAfterBytes: 500, keptLogBytes: 0 });
  world.apply({ kind: "fileLoss", node: 1, files: "snapshot" });
  assertEquals(namesOf(world, 1, "snapshot"), []);
  expectReturn(world, 1);
});

Deno.test("a node that loses its last segment after a power cut asks the others", () => {
  const world = usedWorld();
  const machine = world.machine(1);
  Object.assign(machine.disk.faults, { loseSector: 1, loseNameChange: 0 });
  machine.cutPower();
  world.apply({ kind: "fileLoss", node: 1, files: "lastSegment" });
  assertEquals(world.faultCounts, { fileLoss: 1 });
  expectReturn(world, 1);
});

Deno.test("a node that loses a snapshot which its log does not reach is whole, and catches up", () => {
  const world = usedWorld({ keptLogBytes: 0 });
  const machine = world.machine(1);
  machine.kill();
  world.advance(8_000);
  for (const node of [2, 3]) world.ask(0, node, { type: "SnapshotRequest" }, () => {});
  world.advance(1_000);
  const [own] = namesOf(world, 1, "snapshot");
  machine.start();
  // The disk is full as soon as it has the snapshot of the leader.
  const { beforeOperation } = machine.disk;
  machine.disk.beforeOperation = (operation, path) => {
    if (operation === "rename" && path.includes(".received")) machine.trouble.fill(true);
    beforeOperation?.(operation, path);
  };
  assert(world.advanceUntil(() => machine.disk.capacityBytes === 0, 20_000));
  assert(namesOf(world, 1, "snapshot").some((name) => name !== own));
  assertEquals(world.soundness.sound, [1, 2, 3]);
  world.apply({ kind: "fileLoss", node: 1, files: "snapshot" });
  assertEquals([world.faultCounts, namesOf(world, 1, "snapshot")], [{ fileLoss: 1 }, []]);
  machine.recoverFully();
  assertEquals(machine.view()?.role, "follower");
  assert(world.advanceUntil(() => world.soundness.sound.length === 3, 30_000), "it finds its way back");
});

Deno.test("planOf() turns flipped bits into lost files of each kind, and changes nothing else", () => {
  const planWith = (fileLossShare: number) =>
    planOf(1, settingsOf(1, { faults: { bitFlip: 200 }, fileLossShare }));
  const lost = new Set<LostFiles>();
  const turnedBack = planWith(0.5).map(({ atMs, fault }) => {
    if (fault.kind !== "fileLoss") return { atMs, fault };
    lost.add(fault.files);
    return { atMs, fault: { kind: "bitFlip", node: fault.node } as const };
  });
  assertEquals(turnedBack, planWith(0));
  assertEquals(lost.size, 5);
});
