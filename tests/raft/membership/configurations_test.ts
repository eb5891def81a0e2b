/** Tracking of the active and the committed configuration. */
import { assertEquals } from "@std/assert";
import { decodeMembership, encodeMembership } from "../../../packraft/mod.ts";
import { Configurations, isNewer } from "../../../src/raft/membership/configurations.ts";
import type { Entry } from "../../../src/raft/mod.ts";
import { initialConfiguration, TestServer } from "../../support/raft/harness.ts";
import { addressOf, configurationAt, configurationEntry, formatMemberIds } from "../members.ts";
import { appendRequest, command, findEvents, logOf, noop } from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/configurations.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const CODEC = { encode: encodeMembership, decode: decodeMembership };

/** Starting from members 1 to 3: add learner 4, promote it, remove 1. */
const LOG: readonly Entry[] = [
  command(1, 1),
  configurationEntry(2, 1, VOTERS, [4]),
  configurationEntry(3, 1, [1, 2, 3, 4]),
  command(4, 1),
  configurationEntry(5, 2, [2, 3, 4]),
];

function configurations(): Configurations {
  return new Configurations(CODEC, initialConfiguration(VOTERS), LOG);
}

Deno.test("the latest configuration is active, and earlier ones can be looked up by index", () => {
  const all = configurations();
  assertEquals(all.newest, configurationAt(5, 2, [2, 3, 4]));
  const upTo = [0, 1, 2, 3, 4, 5, 6].map((index) => formatMemberIds(all.committed(index)));
  assertEquals(upTo, ["1 2 3", "1 2 3", "1 2 3 4?", "1 2 3 4", "1 2 3 4", "2 3 4", "2 3 4"]);
});

Deno.test("truncate() drops configurations with their entries, but never the base configuration", () => {
  const all = configurations();
  const after = [5, 4, 2, 0].map((kept) => {
    const hasChanged = all.truncate(({ index }) => index <= kept);
    return [hasChanged, formatMemberIds(all.newest)];
  });
  assertEquals(after, [[false, "2 3 4"], [true, "1 2 3 4"], [true, "1 2 3 4?"], [true, "1 2 3"]]);
  assertEquals(all.truncate(() => false), false);
  assertEquals(formatMemberIds(all.newest), "1 2 3");
});

Deno.test("advance() keeps only the configurations that can follow the committed one", () => {
  const same = configurations();
  const later = configurations();
  same.advance(configurationAt(4, 2, VOTERS));
  later.advance(configurationAt(4, 3, VOTERS));
  assertEquals(
    [same.newest, later.newest],
    [configurationAt(5, 2, [2, 3, 4]), configurationAt(4, 3, VOTERS)],
  );
});

Deno.test("compact() drops superseded configurations and keeps the one active at that index", () => {
  const all = configurations();
  assertEquals(all.addressOf(1)?.peerPort, addressOf(1).peerPort, "a recently removed member");
  all.compact(4);
  assertEquals([formatMemberIds(all.committed(4)), formatMemberIds(all.newest)], ["1 2 3 4", "2 3 4"]);
  assertEquals(formatMemberIds(all.committed(1)), "1 2 3 4", "nothing older is known");
  all.compact(9);
  assertEquals([formatMemberIds(all.newest), all.addressOf(1)], ["2 3 4", undefined]);
});

Deno.test("addressOf() returns a member's latest address", () => {
  const moved = configurationEntry(6, 2, VOTERS, [], (member) => ({ ...member, host: `new${member.id}` }));
  const all = new Configurations(CODEC, initialConfiguration(VOTERS), [moved]);
  assertEquals(all.addressOf(2)?.host, "new2");
  all.truncate(({ index }) => index < 6);
  assertEquals([all.addressOf(2)?.host, all.addressOf(9)], ["127.0.0.1", undefined]);
});

Deno.test("entries up to the base configuration's index are ignored", () => {
  const all = new Configurations(CODEC, configurationAt(3, 1, [1, 2, 3, 4]), LOG);
  assertEquals([formatMemberIds(all.committed(4)), formatMemberIds(all.newest)], ["1 2 3 4", "2 3 4"]);
  assertEquals(all.append(configurationEntry(2, 1, VOTERS, [4])), false);
  assertEquals(all.append(command(6, 2)), false);
  assertEquals(all.append(configurationEntry(6, 2, [2, 3])), true);
});

Deno.test("restart() adopts the snapshot's configuration unless a newer one is committed", () => {
  const all = configurations();
  all.restart(configurationAt(9, 3, [3, 4]));
  assertEquals([formatMemberIds(all.newest), formatMemberIds(all.committed(2))], ["3 4", "3 4"]);
  all.restart(configurationAt(7, 3, [1]));
  assertEquals(formatMemberIds(all.newest), "3 4");
});

Deno.test("advance() replaces earlier configurations and keeps later ones", () => {
  const all = configurations();
  all.advance(configurationAt(3, 1, [1, 2, 3, 4]));
  assertEquals([formatMemberIds(all.committed(1)), formatMemberIds(all.newest)], ["1 2 3 4", "2 3 4"]);
  all.advance(configurationAt(20, 4, [4]));
  assertEquals([formatMemberIds(all.committed(1)), formatMemberIds(all.newest)], ["4", "4"]);
});

Deno.test("isNewer() compares terms first, since a higher index from an earlier term may be truncated", () => {
  const is = (a: [number, number], b: [number, number]) =>
    isNewer(configurationAt(...a, VOTERS), configurationAt(...b, VOTERS));
  assertEquals(
    [is([5, 2], [9, 1]), is([9, 1], [5, 2]), is([6, 2], [5, 2]), is([5, 2], [5, 2])],
    [true, false, true, false],
  );
});

// ---------------------------------------------------------------------------------------- RaftServer

/** Node 2 in term 2 with entry 1 of term 1. */
function follower(): TestServer {
  return new TestServer(2, VOTERS, { entries: logOf(1), hardState: { currentTerm: 2, votedFor: 0 } });
}

Deno.test("§6 a configuration takes effect when appended, before it is durable or committed", () => {
  const server = follower();
  const request = appendRequest({
    term: 2,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [configurationEntry(2, 2, [1, 2, 3, 4])],
  });
  const ready = server.receive(1, request);
  assertEquals([
    formatMemberIds(server.view.configuration),
    formatMemberIds(server.view.committedConfiguration),
  ], [
    "1 2 3 4",
    "1 2 3",
  ]);
  assertEquals(findEvents(ready, "configuration"), [
    { kind: "configuration", configuration: configurationAt(2, 2, [1, 2, 3, 4]), reason: "appended" },
  ]);
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 2, leaderCommit: 2 }));
  assertEquals(formatMemberIds(server.view.committedConfiguration), "1 2 3 4");
});

Deno.test("§6 truncating a configuration entry restores the previous configuration", () => {
  const server = follower();
  const first = appendRequest({
    term: 2,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [configurationEntry(2, 2, [1, 2, 3, 4]), configurationEntry(3, 2, [1, 2, 4])],
  });
  server.receiveDurably(1, first);
  assertEquals(formatMemberIds(server.view.configuration), "1 2 4");
  const other = appendRequest({ term: 3, prevLogIndex: 1, prevLogTerm: 1, entries: [noop(2, 3)] });
  const ready = server.receiveDurably(3, other);
  assertEquals(formatMemberIds(server.view.configuration), "1 2 3");
  assertEquals(
    findEvents(ready, "configuration").map(({ configuration }) => formatMemberIds(configuration)),
    ["1 2 3"],
  );
});

Deno.test("configurations are recovered from the log on restart", () => {
  const server = follower();
  const entries = [configurationEntry(2, 2, [1, 2, 3, 4])];
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries }));
  server.restart();
  assertEquals([
    formatMemberIds(server.view.configuration),
    formatMemberIds(server.view.committedConfiguration),
  ], [
    "1 2 3 4",
    "1 2 3",
  ]);
});

Deno.test("installing a snapshot adopts its configuration but keeps a later one in the log", () => {
  const position = { index: 4, term: 2 };
  const configuration = configurationAt(3, 2, [1, 2, 3], [4]);
  const install = { kind: "snapshotInstalled", from: 1, position, configuration } as const;

  const behind = follower();
  behind.step(install);
  assertEquals(formatMemberIds(behind.view.configuration), "1 2 3 4?");
  assertEquals(findEvents(behind.take(), "configuration").length, 1);

  const ahead = new TestServer(2, VOTERS, {
    entries: [
      ...logOf(1, 1),
      configurationEntry(3, 2, VOTERS, [4]),
      command(4, 2),
      configurationEntry(5, 2, [1, 2, 3, 4]),
    ],
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  ahead.step(install);
  assertEquals([
    formatMemberIds(ahead.view.configuration),
    formatMemberIds(ahead.view.committedConfiguration),
  ], [
    "1 2 3 4",
    "1 2 3 4?",
  ]);
  assertEquals(findEvents(ahead.take(), "configuration"), [], "the active configuration is unchanged");
});

Deno.test("a request with an undecodable configuration entry is ignored without side effects", () => {
  const server = follower();
  const entries: Entry[] = [{ index: 2, term: 9, kind: "configuration", data: new Uint8Array([7, 7]) }];
  const ready = server.receiveDurably(
    1,
    appendRequest({ term: 9, prevLogIndex: 1, prevLogTerm: 1, entries }),
  );
  golden("undecodable-members", findEvents(ready, "ignored").map(({ reason }) => reason));
  assertEquals([server.view.currentTerm, server.view.lastLogIndex], [2, 1]);
});
