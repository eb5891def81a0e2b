/** During a rolling upgrade, two builds apply one log and send each other snapshots. */
import { assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { FEATURE_LEVELS } from "../../../packraft/mod.ts";
import { Random } from "../../../sim/platform/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { hashBytes } from "../../../src/state_machine/mod.ts";
import { drain } from "../../support/kv/history_harness.ts";
import { countFromEnvironment, testOnProcesses } from "../../support/registration.ts";
import { extractRelease, findHistoryProblem } from "./builds.ts";
import { RandomCommands } from "./random_commands.ts";
import { RandomQueueCommands } from "./random_queue_commands.ts";

const FIRST_SEED = await countFromEnvironment("DRAFTY_PROPERTY_SEED", 1);
const RUN_COUNT = await countFromEnvironment("DRAFTY_SAME_STATE_RUNS", 4);
/** The runs take these in turn. A small quota rejects writes and evicts history. */
const WORKLOADS = [
  { quotaBytes: Infinity, queueShare: 0.1 },
  { quotaBytes: 600_000, queueShare: 0.1 },
  { quotaBytes: Infinity, queueShare: 0.95 },
  { quotaBytes: 2_000_000, queueShare: 0.95 },
];
const STEP_COUNT = 1_000;
/** A run stays this long at each feature level before the last release's. */
const STEPS_PER_LEVEL = 150;
const LAST_RELEASE = "0.5.0";

/**
 * Applies the same random log to both state machines, and compares everything that can be observed.
 *
 * @param queueShare the fraction of the commands and queries that are for queues
 */
function compareMachines(
  released: KeyValueMachine,
  current: KeyValueMachine,
  seed: number,
  queueShare: number,
): void {
  const random = new Random(seed, "log");
  const commands = new RandomCommands(random);
  const queueCommands = new RandomQueueCommands(random, released);
  let level = 0;
  released.getFeatureLevel = current.getFeatureLevel = () => level;
  const context = { index: 1, timeMs: 1_000_000, elapsedMs: 0 };
  const getRevision = (database: string) => released.histories.get(database)?.revision ?? 0;
  const compare = (what: string, observe: (machine: KeyValueMachine) => unknown) =>
    assertEquals(observe(current), observe(released), `${what}: seed ${seed}, index ${context.index}`);
  /** Snapshots and queries in progress, each with the two machines' remaining pages. */
  const readers: Map<KeyValueMachine, Iterator<Uint8Array>>[] = [];
  const openReader = (open: (machine: KeyValueMachine) => Iterable<Uint8Array>) => {
    const reader = new Map([released, current].map((machine) => [machine, Iterator.from(open(machine))]));
    if (readPage(reader)) readers.push(reader);
  };
  const readPage = (reader: (typeof readers)[number]) => {
    let hasMore = false;
    compare("page", (machine) => {
      const { done, value } = reader.get(machine)!.next();
      hasMore = !done;
      return value?.toHex();
    });
    return hasMore;
  };

  for (let step = 0; step < STEP_COUNT; step++) {
    const passedMs = random.pick([0, 0, 20, 500]);
    context.index++;
    context.timeMs += passedMs;
    context.elapsedMs += passedMs;
    level = Math.min(Math.floor(step / STEPS_PER_LEVEL), FEATURE_LEVELS.indexOf(LAST_RELEASE) + 1);
    const isForQueue = random.chance(queueShare);
    const command = isForQueue
      ? queueCommands.createCommand(context.index)
      : commands.createCommand(context.index, getRevision);
    compare("required level", (machine) => machine.requiredLevel(command));
    // A leader does not append such a command.
    if (released.requiredLevel(command) > level) continue;
    compare("result", (machine) => {
      machine.advanceTime({ ...context });
      return machine.apply(command, { ...context, digest: hashBytes(command) }).toHex();
    });
    compare("totals", ({ digest, usedBytes, sizeBytes, compactableBytes, itemCount, nextDeadline }) => (
      { digest, usedBytes, sizeBytes, compactableBytes, itemCount, nextDeadline }
    ));

    // Readers advance slowly, so that writes come between their pages.
    const query = isForQueue ? queueCommands.createQuery() : commands.createQuery(getRevision);
    if (random.chance(0.3)) openReader((machine) => machine.query(query));
    if (random.chance(0.02)) openReader((machine) => machine.snapshot());
    if (readers.length > 0) {
      const at = random.below(readers.length);
      if (!readPage(readers[at]!)) readers.splice(at, 1);
    }
    if (random.chance(0.1)) {
      const watch = commands.createWatch(context.index);
      compare("events", (machine) => {
        const subscription = machine.subscribe(watch, () => {});
        const events = drain(subscription).map((event) => event.toHex());
        subscription.close();
        return events;
      });
    }
    if (random.chance(0.005) || step === STEP_COUNT - 1) {
      const [releasedPages, currentPages] = [[...released.snapshot()], [...current.snapshot()]];
      compare("snapshot", (machine) => (machine === current ? currentPages : releasedPages).map(hashBytes));
      released.restore(currentPages, context.index);
      current.restore(releasedPages, context.index);
      assertEquals([released.snapshotMismatches, current.snapshotMismatches], [[], []], `seed ${seed}`);
      compare("loaded snapshot", (machine) => [machine.digest, ...machine.snapshot().map(hashBytes)]);
    }
  }
  for (const reader of readers) while (readPage(reader));
}

testOnProcesses(
  `${LAST_RELEASE} and this build give the same results, digests and snapshots, and load each other's`,
  async () => {
    using stack = new DisposableStack();
    const folder = stack.adopt(Deno.makeTempDirSync(), (path) => Deno.removeSync(path, { recursive: true }));
    const source = await extractRelease(LAST_RELEASE, folder);
    const release: { KeyValueMachine: typeof KeyValueMachine } = await import(
      pathToFileURL(`${source}/src/kv/mod.ts`).href
    );
    for (let seed = FIRST_SEED; seed < FIRST_SEED + RUN_COUNT; seed++) {
      const { quotaBytes, queueShare } = WORKLOADS[seed % WORKLOADS.length]!;
      const [released, current] = [new release.KeyValueMachine(1), new KeyValueMachine(2)];
      released.quota = current.quota = { effectiveBytes: quotaBytes };
      compareMachines(released, current, seed, queueShare);
    }
  },
  findHistoryProblem(),
);
