/**
 * The simulated world: host lifecycle, fault injection, and the rule that only a minority loses data.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { NO_METADATA } from "../../packraft/mod.ts";
import type { Settings } from "../../sim/settings.ts";
import { generateSettings, NO_FAULTS } from "../../sim/settings.ts";
import { HEALTHY_NETWORK } from "../../sim/platform/network.ts";
import { interceptMessages } from "../../sim/dsl/message_interceptor.ts";
import { World } from "../../sim/world.ts";

function newWorld(override: Partial<Settings> = {}, seed = 1): World {
  const settings = generateSettings(seed, {
    nodes: 3,
    spares: 0,
    faults: NO_FAULTS,
    leaderIsolation: 0,
    network: HEALTHY_NETWORK,
    ...override,
  });
  const world = new World({ seed, settings, recordTrace: true });
  world.setRestarts(false);
  return world;
}

/** Waits for a leader and returns its id. */
function waitForLeader(world: World): number {
  assert(world.advanceUntil(() => world.leader() !== 0, 20_000));
  world.advance(1_000);
  return world.leader();
}

Deno.test("World elects a leader and serves a client", () => {
  const world = newWorld();
  const client = world.addClient();
  let read: unknown;
  client.put("x", () => client.get("x", (response) => read = response), "1");
  assert(world.advanceUntil(() => read !== undefined, 20_000));
  const age = { appliedIndex: 3, isAgeKnown: true, ageMs: 0 };
  assertEquals(read, {
    type: "GetResponse",
    ...NO_METADATA,
    version: 3,
    found: true,
    value: new Uint8Array([0x31]),
    ...age,
  });
  assertEquals(client.counts.ok, 2);
  assertEquals(world.history.operations().map(({ kind, returnedAt }) => [kind, returnedAt !== undefined]), [
    ["put", true],
    ["get", true],
  ]);
});

Deno.test("World is deterministic", () => {
  const hashes = [1, 1, 2].map((seed) => {
    const world = newWorld({}, seed);
    world.addClient().start();
    world.advance(5_000);
    return `${world.trace.hash} ${world.events}`;
  });
  assertEquals(hashes[0], hashes[1]);
  assertNotEquals(hashes[0], hashes[2]);
});

Deno.test("World.apply() partitions, bridges and heals", () => {
  const world = newWorld();
  world.apply({ kind: "partition", groups: [[1, 2], [2, 3]] });
  const { network } = world;
  assertEquals(
    [network.isCut(1, 2), network.isCut(2, 3), network.isCut(1, 3), network.isCut(3, 1)],
    [false, false, true, true],
  );
  world.apply({ kind: "heal" });
  assertEquals(network.isCut(1, 3), false);
  assertEquals(world.faultCounts, { partition: 1, heal: 1 });
});

Deno.test("a killed node restarts automatically only if restarts are enabled", () => {
  const world = newWorld();
  world.apply({ kind: "kill", node: 2 });
  world.advance(5_000);
  assertEquals(world.host(2).status, "down");
  world.setRestarts(true);
  world.advance(5_000);
  assertEquals(world.host(2).status, "up");
});

Deno.test("synced state survives a power cut", () => {
  const world = newWorld();
  const leader = waitForLeader(world);
  const before = world.host(leader).view();
  world.apply({ kind: "powerCut", node: leader });
  assertEquals(world.host(leader).view(), undefined);
  world.host(leader).start();
  const after = world.host(leader).view();
  assertEquals([after?.currentTerm, after?.lastLogIndex], [before?.currentTerm, before?.lastLogIndex]);
  assertEquals(after?.role, "follower");
});

Deno.test("a paused node processes its queued messages only when it resumes", () => {
  const world = newWorld();
  const leader = waitForLeader(world);
  const follower = leader === 1 ? 2 : 1;
  let responses = 0;
  world.streams.interceptor = interceptMessages(({ from }) => {
    if (from === follower) responses++;
    return false;
  });
  world.apply({ kind: "pause", node: follower, forMs: 1_000 });
  world.advance(999);
  assertEquals(responses, 0);
  world.advance(10);
  assert(responses > 1, `${responses} responses after resuming`);
});

Deno.test("a backward clock step does not depose the leader", () => {
  const world = newWorld();
  const leader = waitForLeader(world);
  world.apply({ kind: "clockStep", node: leader, byMs: -3_600_000 });
  world.advance(5_000);
  assertEquals(world.leader(), leader);
});

Deno.test("World.apply() damages at most a minority", () => {
  const world = newWorld({ nodes: 5 });
  waitForLeader(world);
  for (const node of [1, 2, 3, 4, 5]) world.apply({ kind: "bitFlip", node });
  for (const node of [1, 2, 3, 4, 5]) world.apply({ kind: "wipe", node });
  assertEquals(world.diskIntegrity.intact, [3, 4, 5]);
  assertEquals(world.faultCounts, { bitFlip: 2 });
});

Deno.test("a bit flip in the middle of the log makes the node rejoin", () => {
  const world = newWorld();
  waitForLeader(world);
  world.flipBit(3, { kind: "log", offsetOf: (durableBytes) => Math.floor(durableBytes / 2) });
  assertEquals(world.host(3).status, "down");
  world.host(3).start();
  assertEquals(world.host(3).view()?.role, "rejoining");
  assertEquals(world.diskIntegrity.intact, [1, 2]);
  assert(world.advanceUntil(() => world.diskIntegrity.intact.length === 3, 10_000), "the node rejoins");
});

Deno.test("a wiped node rejoins", () => {
  const world = newWorld();
  waitForLeader(world);
  world.advance(500); // until every node has entries
  world.apply({ kind: "wipe", node: 1 });
  world.host(1).start();
  assertEquals(world.host(1).view()?.role, "rejoining");
  assertEquals(world.diskIntegrity.intact, [2, 3]);
  assert(world.advanceUntil(() => world.diskIntegrity.intact.length === 3, 10_000), "the node rejoins");
});

Deno.test("World.healCore() repairs and starts the given nodes and stops the others", () => {
  const world = newWorld();
  world.apply({ kind: "partition", groups: [[1], [2], [3]] });
  world.apply({ kind: "diskFull", node: 1, isFull: true });
  world.apply({ kind: "kill", node: 2 });
  world.advance(3_000);
  world.healCore([1, 2]);
  assertEquals(world.hosts.map((host) => host.status), ["up", "up", "down"]);
  assert(world.advanceUntil(() => world.leader() !== 0, 10_000));
});

Deno.test("interceptMessages() can hold messages and send them later", () => {
  const world = newWorld();
  const kept: (() => void)[] = [];
  world.streams.interceptor = interceptMessages(({ send }) => kept.push(send) > 0);
  world.advance(5_000);
  assertEquals(world.leader(), 0);
  assertEquals(world.network.counts.sent, 0);
  world.streams.interceptor = undefined;
  const count = kept.length;
  for (const send of kept) send();
  assertEquals(world.network.counts.sent, count);
  waitForLeader(world);
});

Deno.test("World.host() rejects an unknown node", () => {
  assertThrows(() => newWorld().host(4), RangeError, "node 4");
});
