/**
 * `drafty bench` measures an existing or temporary cluster, and compares its latency with the host's lower
 * bound.
 *
 * @module
 */
import { formatServerAddress, RpcClient, type ServerAddress } from "../../../client/mod.ts";
import { defineCommand } from "../../command.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { Output } from "../../output.ts";
import type { CliIo } from "../../terminal/io.ts";
import { Progress } from "../../terminal/progress.ts";
import { createWaitNotice } from "../../wait_notice.ts";
import type { Credentials } from "../client/credentials.ts";
import { withLocalCluster } from "../demo/local_cluster.ts";
import { BENCH_OPTIONS, type BenchOptions, parseBenchOptions, type Workload } from "./bench_options.ts";
import { formatHeader, formatResult, formatSummary, resultToJson } from "./bench_report.ts";
import {
  benchKey,
  benchValue,
  type HostLimits,
  LoadClients,
  type LoadResult,
  measureLimits,
  preload,
  runLoad,
} from "./load/mod.ts";

const NODE_COUNT = 3;
/** JIT warm-up time for clients and nodes. Capped at the duration of the measurement. */
const WARM_UP_SECONDS = 1;
/** How long to wait for the temporary cluster's first leader. Allows for a slow election on a busy host. */
const ELECTION_WAIT_MS = 30_000;
const CONNECT_TIMEOUT_MS = 5_000;
const PRELOAD_CONNECTIONS = 4;

interface Target {
  readonly servers: readonly ServerAddress[];
  readonly name: string;
  /** The data directory of a temporary cluster; undefined with `--server`. */
  readonly directory: string | undefined;
  readonly connectTimeoutMs: number;
  readonly credentials: Credentials;
}

export default [defineCommand({
  name: "bench",
  summary: "measure throughput and latency",
  handlesSignals: true,
  options: BENCH_OPTIONS,
  details:
    `Without --server, starts three nodes on free ports in a temporary directory. With --server, writes keys
prefixed with "bench-" to that cluster and does not delete them.

The reported limit is this host's minimum latency for a durable write: one append with fdatasync plus one
loopback round trip, measured in the same run. Latency is measured around the client library call, after a
warm-up.

Exit codes: 0 success, 2 usage error, 8 cluster unreachable or timeout.`,
  examples: [
    "drafty bench",
    "drafty bench --put --inflight 1,16,256 --seconds 10",
    "drafty bench --mixed --value-bytes 4096 --keys 1000000 --json",
    "drafty bench --get --one-shot --server 127.0.0.1:9001",
  ],
  run: (context) => runBench(parseBenchOptions(context.args), context),
})];

async function runBench(options: BenchOptions, { io, print }: Output): Promise<number> {
  const { servers } = options;
  if (servers === undefined) {
    return await withLocalCluster("drafty-bench-", NODE_COUNT, async (cluster, directory) => {
      for (const { address } of cluster.nodes) cluster.start(address.id);
      const name = `three local nodes in ${directory}`;
      const target = {
        servers: cluster.servers,
        name,
        directory,
        connectTimeoutMs: ELECTION_WAIT_MS,
        credentials: {},
      };
      return await new Bench(options, target, io).run(print);
    });
  }
  const name = `cluster at ${servers.map(formatServerAddress).join(", ")}`;
  const { credentials } = options;
  const target = { servers, name, directory: undefined, connectTimeoutMs: CONNECT_TIMEOUT_MS, credentials };
  return await new Bench(options, target, io).run(print);
}

class Bench {
  readonly #options: BenchOptions;
  readonly #target: Target;
  readonly #io: CliIo;
  readonly #value: Uint8Array;
  readonly #warmUpSeconds: number;
  #progress: Progress | undefined;

  constructor(options: BenchOptions, target: Target, io: CliIo) {
    this.#options = options;
    this.#target = target;
    this.#io = io;
    this.#value = benchValue(options.valueBytes);
    this.#warmUpSeconds = Math.min(WARM_UP_SECONDS, options.seconds);
  }

  async run(print: Output["print"]): Promise<number> {
    const { workloads, isJson } = this.#options;
    await this.#waitForLeader();
    const limits = await this.#limits();
    print({ text: formatHeader(this.#options, limits, this.#target.name) });
    const rows: { result: LoadResult; workload: Workload }[] = [];
    let isPreloaded = false;
    for (const [done, workload] of workloads.entries()) {
      this.#progress = new Progress(this.#io, { total: this.#totalSeconds(), quiet: isJson });
      if (workload.operation !== "put" && !isPreloaded) {
        await this.#preload(done);
        isPreloaded = true;
      }
      const result = await this.#measure(workload, done);
      this.#progress?.stop();
      rows.push({ result, workload });
      print({ text: formatResult(result, workload, limits) });
    }
    const json = rows.map(({ result }) => resultToJson(result, limits));
    print({ json, text: formatSummary(rows, limits, this.#io) });
    const idle = rows.find(({ result }) => result.latencies.count === 0);
    if (idle === undefined) return EXIT_CODES.success;
    const { operation, inflight, firstError } = idle.result;
    const reason = firstError === undefined ? "" : `: ${firstError}`;
    throw new CommandError(
      "timeout",
      `no ${operation} request succeeded with ${inflight} in flight${reason}`,
    );
  }

  async #waitForLeader(): Promise<void> {
    const { servers, connectTimeoutMs, credentials } = this.#target;
    // Print no "waiting for the cluster" notice for a temporary cluster. The wait is expected, and
    // `drafty explain`, which the notice suggests, would not find that cluster.
    const isQuiet = this.#options.isJson || this.#target.directory !== undefined;
    using client = new RpcClient(
      { ...credentials, servers, timeoutMs: connectTimeoutMs },
      { onWaiting: isQuiet ? undefined : createWaitNotice(this.#io) },
    );
    await client.get(benchKey(0));
  }

  #clients(count: number, oneShot = false): LoadClients {
    const { servers, credentials } = this.#target;
    return new LoadClients(servers, count, oneShot, credentials);
  }

  async #limits(): Promise<HostLimits> {
    const { valueBytes } = this.#options;
    if (this.#target.directory !== undefined) return await measureLimits(this.#target.directory, valueBytes);
    const directory = Deno.makeTempDirSync({ prefix: "drafty-bench-" });
    try {
      return await measureLimits(directory, valueBytes);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  }

  async #preload(done: number): Promise<void> {
    const { keys } = this.#options;
    using clients = this.#clients(PRELOAD_CONNECTIONS);
    await preload(clients, keys, this.#value, (written) => {
      this.#progress?.update(this.#durationSeconds(done), `writing keys, ${written} of ${keys}`);
    });
  }

  async #measure({ operation, inflight, connections }: Workload, done: number): Promise<LoadResult> {
    const { seconds, keys, oneShot } = this.#options;
    using clients = this.#clients(connections, oneShot);
    let lastCompleted = 0;
    let lastMs = 0;
    return await runLoad(clients, {
      operation,
      inflight,
      seconds,
      warmUpSeconds: this.#warmUpSeconds,
      keys,
      value: this.#value,
      onTick: (completed, elapsedMs) => {
        const perSecond = Math.round((completed - lastCompleted) / (elapsedMs - lastMs) * 1_000);
        lastCompleted = completed;
        lastMs = elapsedMs;
        const second = Math.min(
          this.#durationSeconds(done) + elapsedMs / 1_000,
          this.#durationSeconds(done + 1),
        );
        this.#progress?.update(Math.floor(second), `${operation}, ${inflight} in flight, ${perSecond}/s`);
      },
    });
  }

  #durationSeconds(workloads: number): number {
    return workloads * (this.#options.seconds + this.#warmUpSeconds);
  }

  #totalSeconds(): number {
    return Math.ceil(this.#durationSeconds(this.#options.workloads.length));
  }
}
