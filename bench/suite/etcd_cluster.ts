/**
 * A three-node etcd cluster on loopback, and its load generator.
 *
 * @module
 */
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { eventually } from "../../tests/chaos/waiting.ts";
import { buildGo, checkGoInstalled, goFlags, ProcessGroup, run, tryRun } from "./programs.ts";

const HOST = "127.0.0.1";
const IDS = [1, 2, 3];
const ELECTION_LIMIT_MS = 30_000;

/** The load generator's output. */
export interface EtcdLoad {
  readonly per_s: number;
  readonly p50_ms: number;
  readonly p99_ms: number;
  readonly mean_ms: number;
  readonly max_ms: number;
  readonly errors: number;
}

/** Returns the reason to skip etcd benchmarks, if any. */
export async function checkEtcdInstalled(): Promise<string | undefined> {
  if (await tryRun("etcd", ["--version"]) === undefined) return "etcd is not installed";
  return await checkGoInstalled("go.etcd.io/etcd/clientv3");
}

/** The command that prints etcd's version. Prefers etcdctl. */
export async function etcdVersionCommand(): Promise<readonly [string, string]> {
  return await tryRun("etcdctl", ["version"]) === undefined ? ["etcd", "--version"] : ["etcdctl", "version"];
}

export async function buildEtcdLoad(path: string): Promise<void> {
  await buildGo("etcd", path);
}

export class EtcdCluster implements AsyncDisposable {
  readonly #processes = new ProcessGroup();
  readonly #loadProgram: string;
  readonly #nodes: readonly { readonly port: number; readonly child: Deno.ChildProcess }[];
  #leader: { readonly port: number; readonly pid: number } | undefined;

  private constructor(loadProgram: string) {
    this.#loadProgram = loadProgram;
    const ports = freePorts(HOST, IDS.length * 2);
    const addresses = IDS.map((id, at) => {
      const [peer = 0, client = 0] = ports.slice(at * 2);
      return { id, peer: `http://${HOST}:${peer}`, client: `http://${HOST}:${client}`, port: client };
    });
    const initial = addresses.map(({ id, peer }) => `n${id}=${peer}`).join(",");
    this.#nodes = addresses.map(({ id, peer, client, port }) => {
      const options = {
        "--name": `n${id}`,
        "--data-dir": `${this.#processes.folder}/${id}`,
        "--listen-client-urls": client,
        "--advertise-client-urls": client,
        "--listen-peer-urls": peer,
        "--initial-advertise-peer-urls": peer,
        "--initial-cluster": initial,
        "--initial-cluster-state": "new",
      };
      return { port, child: this.#processes.start("etcd", Object.entries(options).flat()) };
    });
  }

  /** Resolves once a leader is elected. */
  static async start(loadProgram: string): Promise<EtcdCluster> {
    const cluster = new EtcdCluster(loadProgram);
    try {
      cluster.#leader = await eventually(
        "etcd to elect a leader",
        ELECTION_LIMIT_MS,
        () => cluster.#findLeader(),
      );
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** The resident memory of the leader. */
  leaderMemoryBytes(): number {
    const status = Deno.readTextFileSync(`/proc/${this.#requireLeader().pid}/status`);
    return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? NaN) * 1024;
  }

  /** Runs `bench/etcd/main.go` against the leader with these flags. */
  async load(options: Readonly<Record<string, string | number>>): Promise<EtcdLoad> {
    return JSON.parse(await this.#run(options)) as EtcdLoad;
  }

  /** Writes each key once. */
  async preload(options: Readonly<Record<string, string | number>>): Promise<void> {
    await this.#run({ ...options, work: "preload" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#processes[Symbol.asyncDispose]();
  }

  async #run(options: Readonly<Record<string, string | number>>): Promise<string> {
    const all = { ...options, endpoints: `${HOST}:${this.#requireLeader().port}` };
    return await run(this.#loadProgram, goFlags(all));
  }

  async #findLeader(): Promise<{ port: number; pid: number } | undefined> {
    for (const { port, child } of this.#nodes) {
      try {
        const metrics = await (await fetch(`http://${HOST}:${port}/metrics`)).text();
        if (/^etcd_server_is_leader 1$/m.test(metrics)) return { port, pid: child.pid };
      } catch {
        // Not listening yet.
      }
    }
    return undefined;
  }

  #requireLeader(): { readonly port: number; readonly pid: number } {
    if (this.#leader === undefined) throw new Error("etcd has no leader");
    return this.#leader;
  }
}
