/**
 * Three nodes with default settings, each in a cgroup of its own with a memory limit. Needs Linux and root.
 *
 * @module
 */
import { assertEquals, assertLess } from "@std/assert";
import { type Client, connect } from "../../../src/client/mod.ts";
import { divideMemory, type MemoryBudget } from "../../../src/runtime/mod.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { readMemoryBytes } from "../../support/processes/process_usage.ts";
import { TlsFiles } from "../../support/tls_files.ts";

const CLUSTER_ID = "memory";
const TIMEOUT_MS = 180_000;

export interface LimitedClusterOptions {
  readonly executable: string;
  readonly limitBytes: number;
  readonly hasTls: boolean;
}

export class LimitedCluster {
  readonly budget: MemoryBudget;

  private constructor(readonly processes: NodeCluster, limitBytes: number, readonly ca: string | undefined) {
    this.budget = divideMemory(limitBytes, processes.config);
  }

  static async run(
    { executable, limitBytes, hasTls }: LimitedClusterOptions,
    load: (cluster: LimitedCluster) => Promise<void>,
  ): Promise<void> {
    using cleanup = new DisposableStack();
    const security = hasTls ? await createCertificates(cleanup) : undefined;
    await using processes = new NodeCluster({ hasHttp: true, clusterId: CLUSTER_ID, security });
    for (const node of processes.nodes) {
      const cgroup = cleanup.adopt(
        createCgroup(`drafty-${Deno.pid}-${node.id}`, limitBytes),
        Deno.removeSync,
      );
      node.executable = executable;
      node.wrapper = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', cgroup];
    }
    try {
      await processes.startAll();
      await processes.waitForEqualApplied(TIMEOUT_MS);
      await load(new LimitedCluster(processes, limitBytes, security?.credentials.tls.ca));
    } catch (error) {
      console.error(processes.lastLines(), processes.unexpectedExits);
      throw error;
    }
  }

  connect(): Promise<Client> {
    const tls = this.ca === undefined ? undefined : { ca: this.ca };
    return connect({
      servers: this.processes.servers,
      cluster: { id: CLUSTER_ID },
      tls,
      timeoutMs: TIMEOUT_MS,
    });
  }

  /** Opens a socket to a node's HTTP port. */
  dial(node: number): Promise<Deno.Conn> {
    const address = { hostname: "localhost", port: this.processes.node(node).address.httpPort! };
    return this.ca === undefined
      ? Deno.connect(address)
      : Deno.connectTls({ ...address, caCerts: [this.ca] });
  }

  url(node: number): string {
    return `${this.ca === undefined ? "http" : "https"}://localhost:${
      this.processes.node(node).address.httpPort
    }`;
  }

  /** Waits for the nodes to catch up, and prints their peak memory. Throws if one was killed. */
  async report(step: string): Promise<void> {
    assertEquals(this.processes.unexpectedExits, []);
    await this.processes.waitForEqualApplied(TIMEOUT_MS);
    const peaks = this.processes.nodes.map(({ pid }) => readMemoryBytes(pid, "VmHWM"));
    console.log(`  ${step}: peak RSS ${peaks.map((bytes) => Math.round(bytes / 2 ** 20)).join(", ")} MiB`);
    // Stricter than the cgroup, which is not charged for pages of Deno's executable that another process loaded.
    assertLess(Math.max(...peaks), this.budget.limitBytes);
  }
}

async function createCertificates(cleanup: DisposableStack) {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-memory-" });
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const files = new TlsFiles(folder, CLUSTER_ID);
  await files.addCa();
  await files.issueNodeCertificates(3);
  return { tables: files.table, credentials: { tls: { ca: files.ca }, cluster: { id: CLUSTER_ID } } };
}

/** Returns its path. On cgroup v2, a group with processes cannot have limited children, so it goes at the top. */
function createCgroup(name: string, limitBytes: number): string {
  const ownV1 = /:memory:(.*)/.exec(Deno.readTextFileSync("/proc/self/cgroup"))?.[1];
  const path = ownV1 === undefined ? `/sys/fs/cgroup/${name}` : `/sys/fs/cgroup/memory${ownV1}/${name}`;
  Deno.mkdirSync(path);
  Deno.writeTextFileSync(
    `${path}/${ownV1 === undefined ? "memory.max" : "memory.limit_in_bytes"}`,
    `${limitBytes}`,
  );
  return path;
}
