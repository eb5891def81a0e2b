/**
 * Measures recovery times and resource growth with three local node processes and 256-byte values.
 *
 *     deno run -A bench/recovery.ts [--only a,b,c,d,e] [--entries 1000000] [--runs 3] [--limit 180] [--in-order] [--json]
 *
 * - a: restart with all entries in the log and no snapshot
 * - b: restart from a snapshot of the same keys
 * - c: peak disk usage over ten times as many writes to 1,000 keys, for at most `--limit` seconds
 * - d: put latency before, during and after concurrent snapshots on all nodes
 * - e: a follower catches up from a snapshot under write load
 *
 * Keys are written in scattered order unless `--in-order` is set. Scattered keys double the log replay time.
 *
 * Results go to stdout and progress to stderr. Restarts read from the page cache, so they measure CPU rather
 * than disk. Each result includes the host's load average.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { eventually, sleep } from "../tests/chaos/waiting.ts";
import {
  committed,
  createNodeClient,
  diskBytes,
  findFollower,
  memoryBytes,
  Peak,
  restartAll,
  restartFollower,
  setStorage,
  takeSnapshot,
  TIMEOUT_MS,
} from "./recovery_cluster.ts";
import { fill, formatKey, SteadyWrites } from "./writes.ts";

const PARTS = ["a", "b", "c", "d", "e"];
/** Large enough to disable automatic snapshots. */
const NO_SNAPSHOT_BYTES = 2 ** 40;
const OVERWRITTEN_KEYS = 1_000;
const OVERWRITES_PER_ENTRY = 10;
const IN_FLIGHT = 64;
const LAP_MS = 10_000;
/** A follower within this lag counts as caught up, allowing for entries in flight. */
const CAUGHT_UP_ENTRIES = 1_000;
const INSTALLED = { event: "snapshot_installed" };

export interface RecoveryMeasurement {
  readonly part: string;
  readonly what: string;
  readonly value: number;
  readonly unit: "ms" | "MB" | "/s" | "writes";
  readonly goal?: string;
  /** One-minute load average at the time of measurement. */
  readonly load: number;
}

export interface RecoverySettings {
  readonly parts: ReadonlySet<string>;
  readonly entries: number;
  readonly runs: number;
  readonly limitMs: number;
  /** Whether the initial fill writes keys in order. */
  readonly isInOrder: boolean;
}

class Benchmark {
  readonly measurements: RecoveryMeasurement[] = [];
  readonly #settings: RecoverySettings;
  readonly #onProgress: (text: string) => void;

  constructor(settings: RecoverySettings, onProgress: (text: string) => void) {
    this.#settings = settings;
    this.#onProgress = onProgress;
  }

  async run(): Promise<void> {
    const { parts } = this.#settings;
    if (["a", "b", "d", "e"].some((part) => parts.has(part))) {
      await using cluster = new TestCluster();
      try {
        await this.#fill(cluster);
        if (parts.has("a")) await this.#restartFromLog(cluster);
        await this.#snapshotAll(cluster);
        if (parts.has("b")) await this.#restartFromSnapshot(cluster);
        if (parts.has("d")) await this.#writesDuringSnapshot(cluster);
        if (parts.has("e")) await this.#catchUp(cluster);
        if (cluster.unexpectedExits.length > 0) throw new Error(cluster.unexpectedExits.join("\n"));
      } catch (error) {
        console.error(cluster.lastLines());
        throw error;
      }
    }
    if (parts.has("c")) await this.#overwrite();
  }

  async #fill(cluster: TestCluster): Promise<void> {
    const { entries, isInOrder } = this.#settings;
    setStorage(cluster, { snapshot_after_bytes: NO_SNAPSHOT_BYTES });
    await cluster.startAll();
    await cluster.waitForLeader();
    const startMs = performance.now();
    const onProgress = (count: number) => this.#onProgress(`${count} written`);
    await fill(cluster, { count: entries, keys: entries, isInOrder, onProgress });
    this.#record("", "filling", "/s", entries / (performance.now() - startMs) * 1000);
    await cluster.waitForEqualApplied(TIMEOUT_MS);
  }

  async #snapshotAll(cluster: TestCluster): Promise<void> {
    this.#onProgress("snapshots on all nodes");
    const startMs = performance.now();
    const [taken] = await Promise.all(cluster.nodes.map(({ id }) => takeSnapshot(cluster, id)));
    this.#record("", "concurrent snapshots on all nodes, idle", "ms", performance.now() - startMs);
    this.#record("", "size of a snapshot", "MB", (taken?.totalBytes ?? 0) / 1e6);
  }

  async #restartFromLog(cluster: TestCluster): Promise<void> {
    await this.#restart(cluster, "a", "log", "≤ 5 s");
  }

  async #restartFromSnapshot(cluster: TestCluster): Promise<void> {
    await this.#restart(cluster, "b", "snapshot", "≤ 1 s");
  }

  async #restart(cluster: TestCluster, part: string, from: string, goal: string): Promise<void> {
    for (let run = 1; run <= this.#settings.runs; run++) {
      this.#onProgress(`restart from the ${from}, run ${run}`);
      const { listeningMs, pingMs, appliedMs } = await restartFollower(cluster);
      this.#record(part, `restart of a follower from the ${from}: listening`, "ms", listeningMs);
      this.#record(part, `restart of a follower from the ${from}: first ping`, "ms", pingMs, goal);
      this.#record(part, `restart of a follower from the ${from}: all applied`, "ms", appliedMs);
    }
    const readMs = await restartAll(cluster, formatKey(0));
    this.#record(part, `restart of all nodes from the ${from}: first read`, "ms", readMs);
    await cluster.waitForEqualApplied(TIMEOUT_MS);
  }

  async #writesDuringSnapshot(cluster: TestCluster): Promise<void> {
    await using writes = new SteadyWrites(cluster, this.#settings.entries, IN_FLIGHT);
    await sleep(LAP_MS / 2);
    writes.lap(); // discard the warm-up
    await this.#lap(writes, "before a snapshot", sleep(LAP_MS));
    const startMs = performance.now();
    const snapshots = Promise.all(cluster.nodes.map(({ id }) => takeSnapshot(cluster, id)));
    await this.#lap(writes, "during a snapshot on all nodes", snapshots);
    this.#record("d", "concurrent snapshots on all nodes, under load", "ms", performance.now() - startMs);
    await this.#lap(writes, "after a snapshot", sleep(LAP_MS));
  }

  async #lap(writes: SteadyWrites, when: string, until: Promise<unknown>): Promise<void> {
    this.#onProgress(`puts ${when}`);
    await until;
    const { perSecond, p50Ms, p99Ms, maxMs } = writes.lap();
    this.#record("d", `puts ${when}: throughput`, "/s", perSecond);
    this.#record("d", `puts ${when}: p50`, "ms", p50Ms);
    this.#record("d", `puts ${when}: p99`, "ms", p99Ms, "p99 moves by < 10 ms");
    this.#record("d", `puts ${when}: max`, "ms", maxMs);
  }

  async #catchUp(cluster: TestCluster): Promise<void> {
    const { entries } = this.#settings;
    const leader = await cluster.waitForLeader();
    const follower = cluster.node(await findFollower(cluster));
    await follower.kill();
    this.#onProgress(`node ${follower.id} is down`);
    await fill(cluster, {
      count: entries,
      keys: entries,
      onProgress: (count) => this.#onProgress(`${count} written`),
    });
    const stayed = cluster.nodes.filter(({ isRunning }) => isRunning);
    await Promise.all(stayed.map(({ id }) => takeSnapshot(cluster, id)));
    await using writes = new SteadyWrites(cluster, entries, IN_FLIGHT);
    await sleep(LAP_MS / 2);
    writes.lap();

    this.#onProgress(`node ${follower.id} is back, ${await committed(cluster)} entries are committed`);
    const installedBefore = follower.countLogged(INSTALLED);
    using leaderPeak = new Peak(() => memoryBytes(cluster, leader));
    using followerPeak = new Peak(() => memoryBytes(cluster, follower.id));
    const leaderBefore = memoryBytes(cluster, leader);
    const startMs = performance.now();
    await follower.start();
    this.#record("e", "follower catch-up: listening", "ms", performance.now() - startMs);
    using atLeader = createNodeClient(cluster, leader);
    using atFollower = createNodeClient(cluster, follower.id);
    await eventually("the follower to catch up", TIMEOUT_MS, async () => {
      const [goal, reached] = await Promise.all([atLeader.status(), atFollower.status()]);
      return reached.lastApplied >= goal.commitIndex - CAUGHT_UP_ENTRIES;
    });
    this.#record("e", "follower catch-up: caught up", "ms", performance.now() - startMs);
    const { perSecond, p50Ms, p99Ms, maxMs } = writes.lap();
    this.#record("e", "puts during catch-up: throughput", "/s", perSecond);
    this.#record("e", "puts during catch-up: p50", "ms", p50Ms);
    this.#record("e", "puts during catch-up: p99", "ms", p99Ms);
    this.#record("e", "puts during catch-up: max", "ms", maxMs);
    this.#record("e", "leader memory before", "MB", leaderBefore / 1e6);
    this.#record("e", "peak leader memory", "MB", leaderPeak.max / 1e6);
    this.#record("e", "peak follower memory", "MB", followerPeak.max / 1e6);
    if (follower.countLogged(INSTALLED) === installedBefore) {
      throw new Error(`node ${follower.id} caught up from the log instead of a snapshot`);
    }
  }

  async #overwrite(): Promise<void> {
    await using cluster = await TestCluster.start();
    await cluster.waitForLeader();
    using disk = new Peak(() => Math.max(...cluster.nodes.map(({ id }) => diskBytes(cluster, id))));
    using memory = new Peak(() => Math.max(...cluster.nodes.map(({ id }) => memoryBytes(cluster, id))));
    const startMs = performance.now();
    const written = await fill(cluster, {
      count: this.#settings.entries * OVERWRITES_PER_ENTRY,
      keys: OVERWRITTEN_KEYS,
      limitMs: this.#settings.limitMs,
      onProgress: (count) => {
        if (count % 500_000 === 0) {
          this.#onProgress(`${count} overwritten, peak disk usage ${mb(disk.max)} MB`);
        }
      },
    });
    this.#record("c", `overwrites of ${OVERWRITTEN_KEYS} keys`, "writes", written);
    this.#record("c", "overwrites", "/s", written / (performance.now() - startMs) * 1000);
    this.#record("c", "peak disk usage per node", "MB", disk.max / 1e6, "bounded");
    this.#record("c", "final disk usage of node 1", "MB", diskBytes(cluster, 1) / 1e6);
    this.#record("c", "peak memory per node", "MB", memory.max / 1e6);
    if (cluster.unexpectedExits.length > 0) throw new Error(cluster.unexpectedExits.join("\n"));
  }

  #record(part: string, what: string, unit: RecoveryMeasurement["unit"], value: number, goal?: string): void {
    const load = Deno.loadavg()[0] ?? NaN;
    this.measurements.push({ part, what, value, unit, load, ...(goal === undefined ? {} : { goal }) });
    this.#onProgress(`${what}: ${formatValue(value, unit)}`);
  }
}

export async function measureRecovery(
  settings: RecoverySettings,
  onProgress: (text: string) => void,
): Promise<RecoveryMeasurement[]> {
  const benchmark = new Benchmark(settings, onProgress);
  await benchmark.run();
  return benchmark.measurements;
}

function mb(bytes: number): string {
  return (bytes / 1e6).toFixed(0);
}

function formatValue(value: number, unit: RecoveryMeasurement["unit"]): string {
  const digits = unit === "ms" && value < 100 ? 1 : 0;
  return `${value.toFixed(digits)} ${unit}`;
}

/** Merges the runs of each measurement into one row with their median. */
function formatRows(measurements: readonly RecoveryMeasurement[]): string[][] {
  const grouped = Map.groupBy(measurements, ({ part, what }) => `${part} ${what}`);
  return [...grouped.values()].flatMap((runs) => {
    const sorted = runs.toSorted((a, b) => a.value - b.value);
    const median = sorted[Math.floor((sorted.length - 1) / 2)];
    if (median === undefined) return [];
    const all = runs.length === 1 ? "" : runs.map(({ value }) => value.toFixed(0)).join(", ");
    const load = Math.max(...runs.map((run) => run.load));
    return [[
      median.part,
      median.what,
      formatValue(median.value, median.unit),
      all,
      median.goal ?? "",
      load.toFixed(1),
    ]];
  });
}

function parseSettings(args: readonly string[]): RecoverySettings & { readonly isJson: boolean } {
  const flags = parseArgs([...args], {
    string: ["only", "entries", "runs", "limit"],
    boolean: ["json", "in-order"],
  });
  const count = (name: "entries" | "runs" | "limit", defaultValue: number) => {
    const value = Number(flags[name] ?? defaultValue);
    if (!Number.isSafeInteger(value) || value < 1) {
      throw new RangeError(`--${name} must be a positive integer, got ${flags[name]}`);
    }
    return value;
  };
  const parts = new Set(typeof flags.only === "string" ? flags.only.split(",") : PARTS);
  const unknown = [...parts].find((part) => !PARTS.includes(part));
  if (unknown !== undefined) throw new RangeError(`unknown part "${unknown}"; expected ${PARTS.join(",")}`);
  return {
    parts,
    entries: count("entries", 1_000_000),
    runs: count("runs", 3),
    limitMs: count("limit", 180) * 1000,
    isInOrder: flags["in-order"] === true,
    isJson: flags.json === true,
  };
}

async function main(): Promise<void> {
  const settings = parseSettings(Deno.args);
  const measurements = await measureRecovery(settings, (what) => {
    console.error(`${(performance.now() / 1000).toFixed(1).padStart(6)} s  ${what}`);
  });
  if (settings.isJson) {
    console.log(JSON.stringify({ entries: settings.entries, measurements }));
    return;
  }
  const head = ["", "measurement", "median", "runs", "goal", "load"];
  const table = new Table({ head, style: { head: [], border: [] } });
  table.push(...formatRows(measurements));
  console.log(table.toString());
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
