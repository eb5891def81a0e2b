/**
 * Scenarios in which one command takes several election timeouts to apply.
 *
 * @module
 */
import { ByteReader, READ_RESULT } from "../../packraft/mod.ts";
import { encodeQuery } from "../../src/calls/mod.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { type Scenario, scenario } from "../dsl/scenario.ts";
import { setMutation } from "../dsl/store_steps.ts";

/**
 * The number of keys that the long command deletes. At 10 ms per key, node 1 takes 1.5 s to apply the
 * command; node 2 takes twice and node 3 three times as long.
 */
const KEY_COUNT = 150;
const OPTIONS = { nodes: 3, source: "drafty", settings: { applyStepMs: 10, etcdClients: 1 } };
const bytes = (text: string) => new TextEncoder().encode(text);

/**
 * Writes `KEY_COUNT` keys, attached to `lease` if given, and waits for all nodes to apply them. Returns the
 * log index of the last write.
 */
function fill(c: ScenarioContext, lease = 0): number {
  let version = 0;
  // In pairs, which are applied in one step.
  for (let i = 0; i < KEY_COUNT; i += 2) {
    version = c.store.atomic("set two keys", [i, i + 1].map((n) => setMutation(`a${n}`, "", { lease })));
  }
  c.settle();
  return version;
}

function startDelete(c: ScenarioContext): () => boolean {
  const mutations = [setMutation("a", "", { kind: "deleteRange", before: bytes("b") })];
  const isDone = c.store.start("delete them all", "atomic", { database: "", checks: [], mutations });
  c.until("all nodes are deleting", () => c.nodes.every((node) => c.store.isApplying(node)));
  c.advance(100);
  return isDone;
}

/**
 * Starts counting a node's keys with three kinds of stale read: a range query, a scan and a read through the
 * service layer. Returns a function that asserts that all three found `count` keys.
 */
function startReads(c: ScenarioContext, at: number): (count: number) => void {
  const range = { from: bytes(""), before: bytes(""), limit: 0, reverse: false, select: "count" } as const;
  const query = encodeQuery("read", { database: "", ranges: [range] });
  const queries = c.store.send({ type: "QueryRequest", mode: "stale", query }, { at });
  const lists = c.store.send({ type: "QueryRequest", mode: "stale", query: encodeQuery("data", {}) }, { at });
  const { reader } = c.service(at);
  let service: number | undefined;
  reader.read({ stale: true }, () => service = [...reader.machine.entries()].length).catch(() => {});
  return (count) =>
    c.expectEqual(
      "the list of key counts from a query, a scan and the service",
      [
        ...queries.map((each) =>
          each.type === "QueryResponse" && READ_RESULT.read(new ByteReader(each.results[0]!)).count
        ),
        ...lists.map((each) => each.type === "QueryResponse" && each.results.length),
        service,
      ],
      [count, count, count],
    );
}

function expectSameStates(c: ScenarioContext): void {
  c.settle();
  c.expectEqual("the list of digests", c.nodes.map((node) => c.digest(node)), c.nodes.map(() => c.digest(1)));
  c.store.read();
}

export const SLICED_SCENARIOS: readonly Scenario[] = [
  scenario("reads-during-long-command", {
    ...OPTIONS,
    description: "a long deletion causes no election, and no read, watch or status shows a part of it",
  }, (c) => {
    c.elect(1);
    const after = fill(c);
    const term = c.term(1);
    startDelete(c);
    const expectCounts = startReads(c, 2);
    const statuses = c.store.send({ type: "StatusRequest", includeActivity: false }, { at: 2 });
    c.advance(300);
    c.expectEqual(
      "the key count in the status",
      statuses.map((each) => "keyCount" in each && each.keyCount),
      [KEY_COUNT],
    );
    c.store.watch({ at: 2, after, upTo: after + 1 });
    expectSameStates(c);
    expectCounts(0);
    c.expectEqual("the term", c.term(1), term);
  }),

  scenario("crash-during-long-command", {
    ...OPTIONS,
    description: "neither a snapshot nor a crash during a long revocation preserves a part of it",
  }, (c) => {
    c.elect(1);
    const lease = c.store.submit("grant a lease", "grantLease", { ttlMs: 600_000 });
    fill(c, lease);
    const isDone = c.store.start(`revoke lease ${lease}`, "revokeLease", { lease });
    c.until("all nodes are revoking", () => c.nodes.every((node) => c.store.isApplying(node)));
    for (const node of c.nodes) c.startSnapshot(node);
    c.advance(1_000);
    c.cutPower(2);
    c.restart(2);
    c.until("the revocation ends", isDone);
    c.until("node 3 has taken its snapshot", () => c.snapshotIndex(3) > 0);
    c.restart(3);
    expectSameStates(c);
  }),

  scenario("install-during-long-command", {
    ...OPTIONS,
    description: "a snapshot from the leader replaces a partly applied command, and waiting reads continue",
  }, (c) => {
    c.elect(1);
    fill(c);
    const isDone = startDelete(c);
    const expectCounts = startReads(c, 3);
    c.isolate(3);
    c.until("the deletion ends", isDone);
    c.store.atomic('set "a99" again', [setMutation("a99", "new")]);
    c.snapshot(1);
    c.heal();
    c.until("node 3 stops deleting", () => !c.store.isApplying(3));
    c.expect("a snapshot has interrupted node 3", c.digest(3) === c.digest(1));
    c.until("node 3 has published that snapshot", () => c.snapshotIndex(3) > 0);
    expectSameStates(c);
    expectCounts(1);
  }),

  scenario("ready-during-long-command", {
    ...OPTIONS,
    settings: { applyStepMs: 40 },
    description: "a node that applies a long command counts as out of sync only if it is also cut off",
  }, (c) => {
    c.elect(1);
    fill(c);
    startDelete(c);
    c.isolate(3);
    c.advance(11_000);
    c.expect("node 2 is still deleting", c.store.isApplying(2));
    c.expectEqual("the list of nodes out of sync", c.nodes.filter((node) => c.view(node)?.isOutOfSync), [3]);
    c.until("node 3 has finished", () => !c.store.isApplying(3));
  }),

  scenario("lease-during-long-command", {
    ...OPTIONS,
    description: "a lease does not expire while a long command delays its holder's renewal",
  }, (c) => {
    c.elect(1);
    fill(c);
    const lease = c.store.submit("grant a 1 s lease", "grantLease", { ttlMs: 1_000 });
    c.store.atomic(`set "x" with lease ${lease}`, [setMutation("x", "", { lease })]);
    c.until("the deletion ends", startDelete(c));
    c.store.submit(`renew lease ${lease}`, "renewLease", { lease });
    c.expectEqual("the number of keys", c.store.countKeys({ at: 1 }), 1);
    c.advance(1_500);
    c.expectEqual("the number of keys after the TTL", c.store.countKeys({ at: 1 }), 0);
  }),
];
