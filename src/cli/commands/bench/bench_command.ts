/**
 * `drafty bench` loads a cluster and measures it. It uses a given cluster or starts one, and compares the results with
 * the least time that the machine needs.
 *
 * @module
 */
import {
  benchKey,
  benchValue,
  LoadClients,
  type LoadFigures,
  type MachineLimits,
  measureLimits,
  preload,
  runLoad,
} from "./load/mod.ts";
import { nameOf, RpcClient, type ServerAddress } from "../../../client/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { type BenchOptions, benchOptionsOf, type Workload } from "./bench_options.ts";
import { blockOf, headOf, jsonOfFigures, tableOf } from "./bench_report.ts";
import type { Credentials } from "../client/credentials.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { JsonArray } from "../../formats/json.ts";
import { inLocalCluster } from "../demo/local_cluster.ts";
import { Progress } from "../../terminal/progress.ts";

const NODE_COUNT = 3;
/**
 * How long to warm up, but never longer than the measurement: new code runs unoptimised, in the clients and in the
 * nodes.
 */
const WARM_UP_SECONDS = 1;
/** How long a new cluster may take to elect a leader while the machine is busy. */
const ELECTION_LIMIT_MS = 30_000;
const REACH_LIMIT_MS = 5_000;
const PRELOAD_CONNECTIONS = 4;

/** A running cluster, and its description. */
interface Target {
  readonly servers: readonly ServerAddress[];
  readonly name: string;
  /** The folder of its data; undefined if the cluster keeps its data elsewhere. */
  readonly folder: string | undefined;
  readonly reachLimitMs: number;
  readonly credentials: Credentials;
}

export async function runBench(given: Arguments, io: CliIo): Promise<number> {
  const options = benchOptionsOf(given);
  if (given.flags.has("connect")) {
    return await (await import("./connect_bench.ts")).runConnectBench(options, io);
  }
  const { servers } = options;
  if (servers === undefined) {
    return await inLocalCluster("drafty-bench-", NODE_COUNT, async (cluster, folder) => {
      for (const { address } of cluster.nodes) cluster.start(address.id);
      const name = `three nodes on this machine, in ${folder}`;
      const target = {
        servers: cluster.servers,
        name,
        folder,
        reachLimitMs: ELECTION_LIMIT_MS,
        credentials: {},
      };
      return await new Bench(options, target, io).run();
    });
  }
  const name = `the cluster at ${servers.map(nameOf).join(", ")}`;
  const { credentials } = options;
  const target = { servers, name, folder: undefined, reachLimitMs: REACH_LIMIT_MS, credentials };
  return await new Bench(options, target, io).run();
}

class Bench {
  readonly #options: BenchOptions;
  readonly #target: Target;
  readonly #io: CliIo;
  readonly #value: Uint8Array;
  readonly #warmUpSeconds: number;
  /** The results for `--json`, one load after another. */
  readonly #array = new JsonArray();
  #progress: Progress | undefined;

  constructor(options: BenchOptions, target: Target, io: CliIo) {
    this.#options = options;
    this.#target = target;
    this.#io = io;
    this.#value = benchValue(options.valueBytes);
    this.#warmUpSeconds = Math.min(WARM_UP_SECONDS, options.seconds);
  }

  async run(): Promise<number> {
    const { workloads, isJson } = this.#options;
    await this.#reach();
    const limits = await this.#limits();
    if (!isJson) this.#io.out(headOf(this.#options, limits, this.#target.name));
    const rows: { figures: LoadFigures; workload: Workload }[] = [];
    let isPreloaded = false;
    for (const [done, workload] of workloads.entries()) {
      this.#progress = new Progress(this.#io, { total: this.#totalSeconds(), quiet: isJson });
      if (workload.work !== "put" && !isPreloaded) {
        await this.#preload(done);
        isPreloaded = true;
      }
      const figures = await this.#measure(workload, done);
      this.#progress?.stop();
      rows.push({ figures, workload });
      this.#tell(figures, workload, limits);
    }
    this.#io.out(isJson ? this.#array.end() : tableOf(rows, limits, this.#io));
    const idle = rows.find(({ figures }) => figures.latencies.count === 0);
    if (idle === undefined) return EXIT_CODES.done;
    const { work, inflight, firstError } = idle.figures;
    const why = firstError === undefined ? "" : `: ${firstError}`;
    throw new CommandError("timeout", `no ${work} with ${inflight} in flight was answered${why}`);
  }

  /** Waits for a leader. If there is none, rejects with an error that has an exit code. */
  async #reach(): Promise<void> {
    const { servers, reachLimitMs, credentials } = this.#target;
    using client = new RpcClient({ ...credentials, servers, timeoutMs: reachLimitMs });
    await client.get(benchKey(0));
  }

  #clients(count: number, oneShot = false): LoadClients {
    const { servers, credentials } = this.#target;
    return new LoadClients(servers, count, oneShot, credentials);
  }

  async #limits(): Promise<MachineLimits> {
    const { valueBytes } = this.#options;
    if (this.#target.folder !== undefined) return await measureLimits(this.#target.folder, valueBytes);
    const folder = Deno.makeTempDirSync({ prefix: "drafty-bench-" });
    try {
      return await measureLimits(folder, valueBytes);
    } finally {
      Deno.removeSync(folder, { recursive: true });
    }
  }

  async #preload(done: number): Promise<void> {
    const { keys } = this.#options;
    using clients = this.#clients(PRELOAD_CONNECTIONS);
    await preload(clients, keys, this.#value, (written) => {
      this.#progress?.update(this.#secondsOf(done), `writing keys, ${written} of ${keys}`);
    });
  }

  async #measure({ work, inflight, connections }: Workload, done: number): Promise<LoadFigures> {
    const { seconds, keys, oneShot } = this.#options;
    using clients = this.#clients(connections, oneShot);
    let [lastAnswered, lastMs] = [0, 0];
    return await runLoad(clients, {
      work,
      inflight,
      seconds,
      warmUpSeconds: this.#warmUpSeconds,
      keys,
      value: this.#value,
      onTick: (answered, elapsedMs) => {
        const perSecond = Math.round((answered - lastAnswered) / (elapsedMs - lastMs) * 1_000);
        [lastAnswered, lastMs] = [answered, elapsedMs];
        const second = Math.min(this.#secondsOf(done) + elapsedMs / 1_000, this.#secondsOf(done + 1));
        this.#progress?.update(Math.floor(second), `${work}, ${inflight} in flight, ${perSecond}/s`);
      },
    });
  }

  #tell(figures: LoadFigures, workload: Workload, limits: MachineLimits): void {
    const text = this.#options.isJson
      ? this.#array.item(jsonOfFigures(figures, limits))
      : blockOf(figures, workload, limits);
    this.#io.out(text);
  }

  #secondsOf(workloads: number): number {
    return workloads * (this.#options.seconds + this.#warmUpSeconds);
  }

  #totalSeconds(): number {
    return Math.ceil(this.#secondsOf(this.#options.workloads.length));
  }
}
