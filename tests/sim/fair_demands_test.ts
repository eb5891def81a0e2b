/**
 * The simulator demands only what drafty promises, and its operator does what the docs tell a real one. Where that was
 * not so, a seed failed though no node had done wrong (`kept_seeds_test.ts`).
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/platform/virtual/random.ts";
import { addressAt } from "../../src/sim/bootstrap.ts";
import { livenessPhase } from "../../src/sim/run.ts";
import { SETTINGS } from "../../src/sim/dsl/scenario.ts";
import type { Settings } from "../../src/sim/settings.ts";
import { Stage } from "../../src/sim/dsl/context.ts";
import { World } from "../../src/sim/world.ts";

/** The world of a scenario, whose settings are not drawn, and the steps in it. */
function staged(settings: Partial<Settings> & Pick<Settings, "nodes">): { world: World; c: Stage } {
  const world = new World({ seed: 1, settings: { ...SETTINGS, ...settings } });
  return { world, c: new Stage(world, 1, (detail) => assert(false, detail)) };
}

/** The same when node 1 leads, and all have a write. */
function settled(nodes: number, spares = 0): { world: World; c: Stage } {
  const { world, c } = staged({ nodes, spares });
  c.elect(1);
  c.put("x", "0");
  c.settle();
  return { world, c };
}

/** Node 1 has removed itself and ended. Node 2 does not know that this is committed, and both were moved. */
function movedAfterRemoval(): { world: World; c: Stage } {
  const { world, c } = settled(2);
  const { lastLogIndex = 0 } = c.view(1) ?? {};
  const news = c.drop((message) =>
    message.type === "TimeoutNowRequest" ||
    (message.type === "AppendEntriesRequest" && message.leaderCommit > lastLogIndex)
  );
  c.members.remove(1);
  c.crash(2);
  c.until("node 1 has ended", () => c.members.isAway(1));
  c.directories.moveAll({ isClean: true });
  news.end();
  return { world, c };
}

// ------------------------------------------------------------------------------------- the operator

Deno.test("the operator starts a member whose registration turns out to be done already", () => {
  const { world, c } = settled(3, 1);
  c.members.begin({ kind: "register", id: 4, address: addressAt(world.machine(4).port) }, { at: 1 });
  c.until("the leader has the entry", () => c.view(1)?.configuration.members.length === 4);
  assert(world.membership.apply({ kind: "addMember", node: 4 }));
  c.members.untilVoters(1, [1, 2, 3, 4]);
});

Deno.test("the operator starts a member that was registered again once its old process has ended", () => {
  const { c } = settled(3);
  c.members.remove(3);
  c.until("node 3 knows of its removal", () => c.view(3)?.committedConfiguration.members.length === 2);
  c.isolate(3);
  c.members.add(3);
  c.until("the old process has ended", () => !c.isUp(3));
  c.heal();
  c.members.untilVoters(1, [1, 2, 3]);
});

Deno.test("the operator takes a move back if the others lose their majority meanwhile", () => {
  const { world, c } = settled(3);
  assert(world.membership.apply({ kind: "moveMember", node: 3 }));
  c.wipe(1);
  livenessPhase(world, new Random(1, "liveness"));
});

Deno.test("the operator starts a removed node that a moved cluster waits for", () => {
  livenessPhase(movedAfterRemoval().world, new Random(1, "liveness"));
});

// ------------------------------------------------------------------------------------ who is healed

Deno.test("a removed node that runs is not taken down while a moved cluster may need its answer", () => {
  const { world, c } = movedAfterRemoval();
  c.members.startRemoved(1);
  let healed: readonly number[] = [];
  const healCore = world.healCore.bind(world);
  world.healCore = (core) => healCore(healed = core);
  livenessPhase(world, new Random(1, "liveness"));
  assertEquals(healed, [1, 2]);
});

Deno.test("no vote is expected of a node that has not begun, also while nothing is committed", () => {
  // Who is healed is drawn: some of these would take node 3 and only one other.
  for (let seed = 1; seed <= 10; seed++) {
    const { world, c } = staged({ nodes: 3, hasBegun: false });
    const lost = c.drop(({ type }, _from, to) =>
      type === "RejoinResponse" ? to === 3 : type !== "RejoinRequest"
    );
    c.advance(2_000);
    assertEquals(c.nodes.map((node) => world.soundness.isOutside(node)), [false, false, true]);
    lost.end();
    livenessPhase(world, new Random(seed, "liveness"));
  }
});

// ------------------------------------------------------------------------------------- who is sound

Deno.test("a node is not sound when the log has a later life of it, though no fault has touched its disk", () => {
  const { world, c } = settled(3);
  c.crash(3);
  c.advance(2_000);
  c.directories.askElsewhere(3, 1, 77);
  c.advance(300); // the leader checks its quorum
  c.directories.askElsewhere(3, 1, 77);
  world.soundness.forgive(3); // a late question of its own comes without a word to the simulator
  c.until("node 1 has noted a new life", () => c.directories.lifeOf(3, { at: 1 }) > 0);
  assertEquals(world.soundness.sound, [1, 2]);
});

Deno.test("a node of a moved cluster is not sound until its disk says that it takes part", () => {
  const { world, c } = settled(3);
  c.directories.moveAll({ isClean: true });
  c.restart(1, 2, 3);
  c.fill(3);
  c.until("node 3 goes on", () => c.role(3) === "follower");
  assertEquals(world.soundness.sound.includes(3), false);
  c.free(3);
  c.until("node 3 is sound", () => world.soundness.sound.includes(3));
});

// ------------------------------------------------------------------------------- a cluster of one

Deno.test("an only node gets neither an impostor nor the directory of another", () => {
  const { world } = settled(1);
  assertEquals(world.directories.mayDo({ kind: "impostor", node: 1, isThere: true }), false);
  assertEquals(world.directories.mayDo({ kind: "wrongDirectory", node: 1, of: 1 }), false);
});

Deno.test("a node that began alone keeps its disk, also when the cluster has grown", () => {
  const { world, c } = settled(1, 2);
  c.members.add(2);
  c.members.untilVoters(1, [1, 2]);
  c.members.add(3);
  c.members.untilVoters(1, [1, 2, 3]);
  c.settle();
  c.advance(1_000);
  assertEquals(c.nodes.map((node) => world.mayForget(node)), [false, true, true]);
});
