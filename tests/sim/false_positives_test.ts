/**
 * Regression tests for the simulator's false positives. It must require only what
 * drafty guarantees, and its operator must follow the documented procedures.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { Random } from "../../sim/platform/random.ts";
import { addressAt } from "../../sim/bootstrap.ts";
import { isUnfinishedLastRecord } from "../../sim/checkers/durability_checker.ts";
import { SimDisk } from "../../sim/platform/mod.ts";
import { livenessPhase } from "../../sim/run.ts";
import { SETTINGS } from "../../sim/dsl/scenario.ts";
import type { Settings } from "../../sim/settings.ts";
import { ScenarioContext } from "../../sim/dsl/context.ts";
import { hasEntries, isHeartbeat } from "../../sim/scenarios/filters.ts";
import { World } from "../../sim/world.ts";
import { ANONYMOUS } from "../../src/auth/mod.ts";
import { encodeCommand } from "../../src/calls/mod.ts";
import { LoggedCommand } from "../../src/state_machine/mod.ts";
import { recordBytes } from "../../src/storage/mod.ts";
import { slowTest } from "../support/slow.ts";

/** Creates a world with fixed scenario settings, and its scenario context. */
function createScenario(
  settings: Partial<Settings> & Pick<Settings, "nodes">,
): { world: World; c: ScenarioContext } {
  const world = new World({ seed: 1, settings: { ...SETTINGS, ...settings } });
  return { world, c: new ScenarioContext(world, 1, (detail) => assert(false, detail)) };
}

/** Creates a cluster in which node 1 leads and one write is fully replicated. */
function settled(nodes: number, spares = 0): { world: World; c: ScenarioContext } {
  const { world, c } = createScenario({ nodes, spares });
  c.elect(1);
  c.put("x", "0");
  c.settle();
  return { world, c };
}

/**
 * Node 1 has removed itself and exited, node 2 does not know that the removal committed, and both were moved.
 */
function movedAfterRemoval(): { world: World; c: ScenarioContext } {
  const { world, c } = settled(2);
  const { lastLogIndex = 0 } = c.view(1) ?? {};
  const dropRule = c.drop((message) =>
    message.type === "TimeoutNowRequest" ||
    (message.type === "AppendEntriesRequest" && message.leaderCommit > lastLogIndex)
  );
  c.members.remove(1);
  c.crash(2);
  c.until("node 1 has exited", () => c.members.isRemoved(1));
  c.directories.moveAll({ isClean: true });
  dropRule.stop();
  return { world, c };
}

// ------------------------------------------------------------------------------------- the operator

Deno.test("the operator starts a member that turns out to be registered already", () => {
  const { world, c } = settled(3, 1);
  c.members.startChange({ kind: "register", id: 4, address: addressAt(world.host(4).port) }, { at: 1 });
  c.until("the leader has the entry", () => c.view(1)?.configuration.members.length === 4);
  assert(world.membership.apply({ kind: "addMember", node: 4 }));
  c.members.untilVoters(1, [1, 2, 3, 4]);
});

Deno.test("the operator starts a re-registered member once its old process has exited", () => {
  const { c } = settled(3);
  c.members.remove(3);
  c.until("node 3 knows of its removal", () => c.view(3)?.committedConfiguration.members.length === 2);
  c.isolate(3);
  c.members.add(3);
  c.until("the old process has exited", () => !c.isUp(3));
  c.heal();
  c.members.untilVoters(1, [1, 2, 3]);
});

slowTest("the operator reverts a move if the other nodes lose their quorum", () => {
  const { world, c } = settled(3);
  assert(world.membership.apply({ kind: "moveMember", node: 3 }));
  c.wipe(1);
  livenessPhase(world, new Random(1, "liveness"));
});

// The history of seed 3043185474 with --storm.
Deno.test("the operator removes no voter while another one may need admission", () => {
  const { world, c } = createScenario({ nodes: 3, maxAppendBytes: 1 });
  c.drop((message, _from, to) => hasEntries(message) && to === 3);
  c.until("the first entry is committed", () => world.checker.committedUpTo === 1);
  assertEquals(world.diskIntegrity.intact, [1, 2, 3]);
  assertEquals(world.membership.apply({ kind: "removeMember", node: 2 }), false);
});

Deno.test("the operator starts a removed node that a moved cluster waits for", () => {
  livenessPhase(movedAfterRemoval().world, new Random(1, "liveness"));
});

// ------------------------------------------------------------------------------------ healed nodes

Deno.test("a removed node is left running while a moved cluster may need its response", () => {
  const { world, c } = movedAfterRemoval();
  c.members.startRemoved(1);
  let healed: readonly number[] = [];
  const healCore = world.healCore.bind(world);
  world.healCore = (core) => healCore(healed = core);
  livenessPhase(world, new Random(1, "liveness"));
  assertEquals(healed, [1, 2]);
});

Deno.test("a node that has not bootstrapped is not expected to vote, even before the first commit", () => {
  // The healed nodes are random: some of these seeds would pick node 3 and only one other.
  for (let seed = 1; seed <= 10; seed++) {
    const { world, c } = createScenario({ nodes: 3, isBootstrapped: false });
    const lost = c.drop(({ type }, _from, to) =>
      type === "RejoinResponse" ? to === 3 : type !== "RejoinRequest"
    );
    c.advance(2_000);
    assertEquals(c.nodes.map((node) => world.diskIntegrity.needsRejoin(node)), [false, false, true]);
    lost.stop();
    livenessPhase(world, new Random(seed, "liveness"));
  }
});

// ------------------------------------------------------------------------------------- intact nodes

Deno.test("a node with a later incarnation in the log is not intact, even without a disk fault", () => {
  const { world, c } = settled(3);
  c.crash(3);
  c.advance(2_000);
  c.directories.rejoinFromDuplicate(3, 1, 77);
  c.advance(300); // the leader checks its quorum
  c.directories.rejoinFromDuplicate(3, 1, 77);
  world.diskIntegrity.markIntact(3); // the simulator is not notified of a node's own delayed rejoin request
  c.until("node 1 has recorded a new incarnation", () => c.directories.incarnationOf(3, { at: 1 }) > 0);
  assertEquals(world.diskIntegrity.intact, [1, 2]);
});

Deno.test("a node of a moved cluster is not intact until its rejoin is durable", () => {
  const { world, c } = settled(3);
  c.directories.moveAll({ isClean: true });
  c.restart(1, 2, 3);
  c.fill(3);
  c.until("node 3 is a follower", () => c.role(3) === "follower");
  assertEquals(world.diskIntegrity.intact.includes(3), false);
  c.free(3);
  c.until("node 3 is intact", () => world.diskIntegrity.intact.includes(3));
});

// ------------------------------------------------------------------------------- single-node cluster

Deno.test("a single-node cluster gets no impostor or wrongDirectory faults", () => {
  const { world } = settled(1);
  assertEquals(world.directories.mayApply({ kind: "impostor", node: 1, isPresent: true }), false);
  assertEquals(world.directories.mayApply({ kind: "wrongDirectory", node: 1, of: 1 }), false);
});

Deno.test("a node that bootstrapped alone never loses its disk, even after the cluster grows", () => {
  const { world, c } = settled(1, 2);
  c.members.add(2);
  c.members.untilVoters(1, [1, 2]);
  c.members.add(3);
  c.members.untilVoters(1, [1, 2, 3]);
  c.settle();
  c.advance(1_000);
  assertEquals(c.nodes.map((node) => world.mayLoseData(node)), [false, true, true]);
});

// ---------------------------------------------------------------------------------- network and disk

// The history of seed 121048728: the leader rejects one copy of a forwarded write, and applies the other.
Deno.test("the network does not duplicate a ProposeRequest, so a rejected write has no effect", () => {
  const { world, c } = createScenario({ nodes: 3, etcdClients: 1 });
  c.elect(1);
  c.settle();
  c.fill(1);
  c.startPut("x", "shows the leader that its disk is full", { at: 1 });
  c.advance(20);

  c.network({ duplicate: 1, replayUpToMs: 10_000 });
  const clientId = new Uint8Array(16).fill(7);
  const command = encodeCommand("grantLease", { ttlMs: 60_000 });
  const write = { type: "SubmitRequest", clientId, sequence: 1, acknowledgedUpTo: 0, command } as const;
  const presence = { isClosed: false, hasHungUp: true }; // so node 2 makes only one attempt
  const limits = { deadlineMs: Infinity, signal: new AbortController().signal, presence };
  const outcomes: unknown[] = [];
  c.service(2).reader.backend.write(ANONYMOUS, write, limits, (outcome, isInDoubt) => {
    outcomes.push([outcome.type === "ErrorResponse" && outcome.code, isInDoubt]);
  });
  c.until("the write has an outcome", () => outcomes.length > 0);
  assertEquals(outcomes, [["noSpace", false]]);

  c.network({ duplicate: 0 });
  c.free(1);
  c.advance(10_000);
  c.put("x", "shows that writes work again");
  for (let index = 1; index <= world.checker.committedUpTo; index++) {
    const entry = world.checker.appliedAt(index);
    if (entry?.kind === "command") assertNotEquals(new LoggedCommand(entry).clientId, clientId);
  }
});

// The history of seed 123040998: a short write and then an I/O error leave part of a record.
for (const isOtherNodeWiped of [false, true]) {
  const also = isOtherNodeWiped ? ", even if that leaves no intact majority" : "";
  Deno.test(`a node may take an unfinished record at the end of its preallocated space for damage${also}`, () => {
    // Try every length, since only one makes the record end there. The others are ordinary torn writes.
    const damagingLengths = [];
    for (let valueBytes = 0; valueBytes < 400; valueBytes += 8) {
      const { world, c } = createScenario({ nodes: 3, segmentBytes: 2_048 });
      c.elect(1);
      // Use up most of the space. A longer record would have a sector of zeros, which shows that it is torn.
      c.put("padding", "p".repeat(600));
      c.settle();
      if (isOtherNodeWiped) c.wipe(2);
      c.disk(3, { shortWrite: 1 });
      c.failAt(3, 2);
      c.startPut("x", "v".repeat(valueBytes), { at: 1 });
      c.until("node 3 has exited", () => !c.isUp(3));
      c.disk(3, { shortWrite: 0 });
      c.restart(3);
      c.advance(1);
      assertEquals(c.role(3) === "rejoining", world.hasUnfinishedRecord);
      if (!world.hasUnfinishedRecord) continue;
      damagingLengths.push(valueBytes);
      assertEquals(world.diskIntegrity.intact.includes(3), false);
      livenessPhase(world, new Random(1, "liveness"));
    }
    assertEquals(damagingLengths.length, 1);
  });
}

Deno.test("only a short write into the record at the very end of a file excuses damage", () => {
  const path = "/data/log";
  const record = new Uint8Array(recordBytes(32)).fill(1);
  new DataView(record.buffer).setUint32(4, 32); // the body length
  const isExcused = ({ spareBytes = 0, isContinued = false, damageOffset = 64 }) => {
    const disk = new SimDisk({ random: () => 0.75 });
    disk.makeDirectory("/data");
    const file = disk.openAppend(path, { create: true });
    file.append(new Uint8Array(64 + record.length + spareBytes));
    disk.faults.shortWrite = 1;
    const writtenBytes = file.append(record, 64);
    disk.faults.shortWrite = 0;
    if (isContinued) file.append(record.subarray(writtenBytes), 64 + writtenBytes);
    return isUnfinishedLastRecord(disk, { path, offset: damageOffset, index: 1, problem: "" });
  };
  const cases = [{}, { spareBytes: 8 }, { isContinued: true }, { damageOffset: 0 }];
  assertEquals(cases.map(isExcused), [true, false, false, false]);
});

// The history of seed 1136889369.
Deno.test("an entry whose fsync failed does not become durable by a start with --rejoin", () => {
  const { world, c } = settled(3);
  c.disk(3, { syncError: 1 });
  c.put("x", "1");
  c.until("node 3 has exited", () => !c.isUp(3));
  c.disk(3, { syncError: 0 });
  c.isolate(3);
  c.directories.leaveFlag(3, "rejoin");
  c.restart(3);
  const foundCount = c.terms(3).length;
  world.host(3).flags.rejoin = false;
  c.cutPower(3);
  c.restart(3);
  assertEquals(c.terms(3).length, foundCount - 1);
  livenessPhase(world, new Random(1, "liveness"));
});

// The history of seed 94000967 with --storm.
Deno.test("a bootstrap whose fsync failed does not become durable by a start on a full disk", () => {
  const { world, c } = createScenario({ nodes: 3, isBootstrapped: false });
  c.drop(({ type }) => type === "PreVoteRequest");
  const responses = c.hold(({ type }, _from, to) => to === 3 && type === "RejoinResponse");
  c.until("the others have bootstrapped", () => c.role(1) !== "rejoining" && c.role(2) !== "rejoining");
  c.disk(3, { syncError: 1 });
  responses.release();
  c.until("node 3 has exited", () => !c.isUp(3));
  c.disk(3, { syncError: 0 });
  c.fill(3);
  c.restart(3);
  c.advance(10);
  assertEquals(c.role(3), "follower");
  assert(world.diskIntegrity.needsRejoin(3));
  c.free(3);
  c.until("its bootstrap is durable", () => !world.diskIntegrity.needsRejoin(3));
});

// The history of seed 695543563 with --storm.
Deno.test("a node that bootstraps and rejoins in one iteration may withdraw its responses", () => {
  const { world, c } = createScenario({ nodes: 3, isBootstrapped: false });
  const lost = c.drop((message, _from, to) =>
    to === 1 && (hasEntries(message) || message.type === "RejoinResponse")
  );
  const responses = c.hold(({ type, term }, _from, to) =>
    to === 1 && type === "RejoinResponse" && term === 0
  );
  const requests = c.hold((message, _from, to) =>
    to === 1 && (message.type.endsWith("VoteRequest") || isHeartbeat(message))
  );
  c.put("x", "1");
  c.advance(100);
  lost.stop();
  c.pause(1, 100);
  responses.release();
  c.advance(10);
  requests.release();
  c.until("node 1 has rejoined", () => c.hasCaughtUp(1) && c.directories.incarnationOf(1, { at: 1 }) > 0);
  livenessPhase(world, new Random(1, "liveness"));
});
