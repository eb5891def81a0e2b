/** The etcd workload reaches the cases that it is meant to check, and its checker rejects wrong histories. */
import { assertEquals } from "@std/assert";
import type { Mutant } from "../../sim/mutant.ts";
import { runSeed } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS } from "../../sim/settings.ts";
import type { World } from "../../sim/world.ts";
import { slowTest } from "../support/slow.ts";

const BUSY = {
  ...NO_ASYNC_CLIENTS,
  etcdClients: 3,
  clients: 0,
  storeClients: 0,
  nodes: 3,
  thinkMs: 600,
  safetyMs: 30_000,
  snapshotAfterBytes: 4_000,
  keptLogBytes: 0,
  faults: { kill: 20, partition: 10 },
};
const MAX_SEEDS = 30;

slowTest("the etcd workload covers rejections, expiry, compaction and snapshot installs", async () => {
  let missing = new Set([
    ...["ok", "compacted", "futureRevision"].flatMap((
      end,
    ) => [`range ${end}`, `txn ${end}`, `compact ${end}`]),
    ...["set", "deleted", "expired", "progress", "compacted"].map((kind) => `watch ${kind}`),
    ...["keepAlive ok", "revokeLease ok", "timeToLive ok", "txn noSuchLease", "txn keyNotFound"],
    ...[
      "automatic compaction",
      "election with leases",
      "progress response",
      "streamed events",
      "outcomeUnknown",
      "snapshotInstalled",
    ],
  ]);
  for (let seed = 1; seed <= MAX_SEEDS && missing.size > 0; seed++) {
    let coverage = new Set<string>();
    const onCreate = (world: World) => coverage = world.checker.etcd.coverage;
    const { failure, lines } = await runSeed({ seed, override: BUSY, onCreate, recordTrace: true });
    assertEquals(failure, undefined, `seed ${seed}`);
    missing = missing.difference(coverage).difference(new Set(lines.map(({ event }) => event?.kind)));
  }
  assertEquals([...missing], []);
});

slowTest("no compaction is due while a transaction holds revision 1", async () => {
  assertEquals(
    (await runSeed({ seed: 3885810840, override: { libraryClients: 0, coordinationClients: 0 } })).failure,
    undefined,
  );
});

slowTest("a run with the etcd workload is deterministic", async () => {
  const options = { seed: 1, override: { ...BUSY, safetyMs: 5_000 } };
  assertEquals(await runSeed(options), await runSeed(options));
});

slowTest("the etcd workload alone detects reads that violate real-time order", async () => {
  const mutant: Mutant = {
    name: "local-queries",
    summary: "a node serves a linearizable query from its own state",
    origin: "this test",
    hooks: () => ({
      dispatcher(node) {
        node.readIndex = (onDone) => {
          onDone(undefined);
          return () => false;
        };
      },
    }),
  };
  let failure;
  for (let seed = 1; seed <= MAX_SEEDS && !failure; seed++) {
    ({ failure } = await runSeed({ seed, mutant, override: BUSY }));
  }
  assertEquals(failure?.invariant, "strict-serializability");
});
