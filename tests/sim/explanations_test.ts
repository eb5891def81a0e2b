/**
 * What `drafty explain` makes of nodes in the middle of faults. People ask it in just such moments, and the reports that
 * other tests write by hand are those that somebody thought of.
 *
 * @module
 */
import { assert, assertGreater } from "@std/assert";
import type { ClusterReports, NodeReport } from "../../src/diagnostics/explain/cluster_reports.ts";
import { explainCluster, explainNode } from "../../src/diagnostics/explain/explanation.ts";
import { planOf } from "../../src/sim/faults/actions.ts";
import { addressAt } from "../../src/sim/bootstrap.ts";
import { settingsOf } from "../../src/sim/settings.ts";
import { World } from "../../src/sim/world.ts";

const SEED_COUNT = 8;
const LOOK_EVERY_MS = 170;
const BROKEN_WORDS =
  /undefined|null|NaN|Infinity|\[object|node 0\b|\s-\d|\s[,.;:]|\s\s|\.\.|\b1 (entries|writes|reads)/;

function reportsOf(world: World, earlier: readonly NodeReport[]): ClusterReports {
  const addressOf = (node: number) => ({ host: "sim", port: addressAt(world.machine(node).port).clientPort });
  const reports = world.machines.flatMap(({ replica }) => replica?.status() ?? []);
  return {
    reports,
    earlier,
    answeredAt: new Map(reports.map(({ node }) => [node, addressOf(node)])),
    unreachable: world.machines.filter(({ isUp }) => !isUp).map(({ id }) => (
      { node: id, address: addressOf(id), silence: "refused" }
    )),
    configured: world.nodes.slice(0, world.settings.nodes),
  };
}

Deno.test("whatever happens to a cluster, it and each of its nodes are explained in whole sentences", () => {
  const kinds = new Set<string>();
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const settings = settingsOf(seed, { safetyMs: 15_000 });
    const world = new World({ seed, settings });
    for (const { atMs, fault } of planOf(seed, settings)) world.queue.at(atMs, () => world.apply(fault));
    world.addClient().start();
    let earlier: readonly NodeReport[] = [];
    while (world.queue.nowMs < settings.safetyMs) {
      world.advance(LOOK_EVERY_MS);
      const cluster = reportsOf(world, earlier);
      earlier = cluster.reports;
      const where = `seed ${seed} at ${world.queue.nowMs} ms`;
      for (
        const sentences of [
          explainCluster(cluster),
          ...world.nodes.map((id) => explainNode(cluster, id)),
        ]
      ) {
        assertGreater(sentences.length, 0, where);
        for (const sentence of sentences) {
          assert(/^[A-Z0-9"].*\.$/.test(sentence) && !BROKEN_WORDS.test(sentence), `${where}: ${sentence}`);
          kinds.add(sentence.replace(/[\d.,]+/g, ""));
        }
      }
    }
  }
  assertGreater(kinds.size, 30, "the runs meet too few states");
});
