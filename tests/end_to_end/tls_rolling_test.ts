/** Enables TLS and then rotates the CA under write load. */
import { assertEquals } from "@std/assert";
import { programCommand } from "../support/processes/program.ts";
import { TlsFiles } from "../support/tls_files.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient, type StatusResponse, type TlsOptions } from "../../src/client/mod.ts";
import { eventually } from "../support/waiting.ts";
import { testOnLoopback } from "../support/loopback.ts";

const NODE_COUNT = 3;
const WRITERS = 4;
const TIMEOUT_MS = 60_000;

class RollingCluster implements AsyncDisposable {
  readonly #folder: string;
  #reloadCount = 0;
  readonly #cluster: LocalCluster;
  /** The configuration without TLS. */
  readonly #plain: string;
  readonly #tls: TlsOptions;
  readonly #client: RpcClient;
  readonly #writers: Promise<void>[] = [];
  #isStopped = false;
  readonly written: number[] = Array.from({ length: WRITERS }, () => 0);
  readonly failures: string[] = [];

  constructor(folder: string, files: TlsFiles) {
    this.#folder = folder;
    this.#cluster = new LocalCluster(folder, NODE_COUNT, programCommand, {
      onLine: (_, { event }) => {
        if (event === "certificate_reloaded") this.#reloadCount++;
      },
    });
    this.#plain = Deno.readTextFileSync(`${folder}/cluster.toml`);
    for (const { address } of this.#cluster.nodes) this.#cluster.start(address.id);
    // A getter, so that each new connection uses the current CA bundle.
    this.#tls = {
      optional: true,
      get ca() {
        return files.ca;
      },
    };
    this.#client = new RpcClient({
      servers: this.#cluster.servers,
      timeoutMs: TIMEOUT_MS,
      tls: this.#tls,
    });
  }

  write(): void {
    this.#writers.push(...this.written.map(async (_, writer) => {
      while (!this.#isStopped) {
        const next = (this.written[writer] ?? 0) + 1;
        try {
          await this.#client.put(`writer-${writer}`, `${next}`);
          this.written[writer] = next;
        } catch (error) {
          this.failures.push(String(error));
        }
      }
    }));
  }

  /** Appends TOML `tables` to the base configuration and performs a rolling restart. */
  async restartWith(tables: string): Promise<void> {
    // Wait for startup, or a slow node would read the new configuration too early.
    await eventually("all nodes", TIMEOUT_MS, async () => (await this.#reports()).length === NODE_COUNT);
    await this.#waitForWrites();
    Deno.writeTextFileSync(`${this.#folder}/cluster.toml`, `${this.#plain}\n${tables}`);
    for (const { address: { id } } of this.#cluster.nodes) {
      assertEquals(await this.#cluster.kill(id, "SIGTERM"), 0);
      this.#cluster.start(id);
      await this.#waitForCatchUp(id);
    }
  }

  /** Changes the TLS files and waits for all nodes to reload them. */
  async change(what: string, change: () => Promise<void> | void): Promise<void> {
    const before = this.#reloadCount;
    await change();
    await eventually(`all nodes to load ${what}`, TIMEOUT_MS, () => this.#reloadCount >= before + NODE_COUNT);
    await this.#waitForWrites();
  }

  async stopAndRead(): Promise<string[]> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
    const values = this.written.map(async (_, writer) => {
      return new TextDecoder().decode(await this.#client.get(`writer-${writer}`));
    });
    return await Promise.all(values);
  }

  /** Waits until the restarted node leads or replicates new writes. */
  async #waitForCatchUp(restarted: number): Promise<void> {
    let sinceIndex: number | undefined;
    await eventually(`node ${restarted} to follow`, TIMEOUT_MS, async () => {
      const leader = (await this.#reports()).find(({ role }) => role === "leader");
      if (leader === undefined) return false;
      sinceIndex ??= leader.commitIndex;
      if (leader.node === restarted) return true;
      const matched = leader.followers.find(({ id }) => id === restarted)?.matchIndex ?? 0;
      return matched > sinceIndex;
    });
    await this.#waitForWrites();
  }

  async #reports(): Promise<StatusResponse[]> {
    const reports = this.#cluster.servers.map(async (server) => {
      using client = new RpcClient({ servers: [server], timeoutMs: 1_000, tls: this.#tls });
      return await client.status().catch(() => []);
    });
    return (await Promise.all(reports)).flat();
  }

  async #waitForWrites(): Promise<void> {
    const sum = () => this.written.reduce((total, count) => total + count, 0);
    const before = sum();
    await eventually("more writes", TIMEOUT_MS, () => sum() >= before + WRITERS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    this.#client.close();
    await this.#cluster.killAll();
    Deno.removeSync(this.#folder, { recursive: true });
  }
}

testOnLoopback("a cluster enables TLS and rotates its CA without a failed write", async () => {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-rolling-" });
  const files = new TlsFiles(folder);
  await files.addCa();
  await files.issueNodeCertificates(NODE_COUNT);
  await using rolling = new RollingCluster(folder, files);
  rolling.write();
  await rolling.restartWith(`${files.table}optional = true\n`);
  await rolling.restartWith(files.table);
  await rolling.change("both CAs", () => files.addCa());
  await rolling.change("certificates from the new CA", () => files.issueNodeCertificates(NODE_COUNT));
  await rolling.change("the bundle without the old CA", () => files.retire());
  assertEquals(await rolling.stopAndRead(), rolling.written.map(String));
  assertEquals(rolling.failures, []);
});
