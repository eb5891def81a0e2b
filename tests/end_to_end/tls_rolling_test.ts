/** A cluster begins to use TLS, and then changes its authority, while clients write: no write may fail. */
import { assertEquals } from "@std/assert";
import { selfCommandOf } from "../../bench/self_command.ts";
import { TlsFiles } from "../../bench/tls_files.ts";
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient, type StatusResponse, type TlsOptions } from "../../src/client/mod.ts";
import { eventually } from "../chaos/waiting.ts";
import { testOnLoopback } from "../node/loopback.ts";

const NODE_COUNT = 3;
const WRITERS = 4;
const LIMIT_MS = 60_000;

class Rolling implements AsyncDisposable {
  readonly #folder: string;
  #reloadCount = 0;
  readonly #cluster: LocalCluster;
  /** The configuration without TLS. */
  readonly #plain: string;
  readonly #tls: TlsOptions;
  readonly #client: RpcClient;
  readonly #writers: Promise<void>[] = [];
  #isOver = false;
  readonly written: number[] = Array.from({ length: WRITERS }, () => 0);
  readonly failures: string[] = [];

  constructor(folder: string, files: TlsFiles) {
    this.#folder = folder;
    this.#cluster = new LocalCluster(folder, NODE_COUNT, selfCommandOf, {
      onLine: (_, { event }) => {
        if (event === "certificate_reloaded") this.#reloadCount++;
      },
    });
    this.#plain = Deno.readTextFileSync(`${folder}/cluster.toml`);
    for (const { address } of this.#cluster.nodes) this.#cluster.start(address.id);
    // Read at each connection, as an operator would replace the file.
    this.#tls = {
      optional: true,
      get ca() {
        return files.ca;
      },
    };
    this.#client = new RpcClient({
      servers: this.#cluster.servers,
      timeoutMs: LIMIT_MS,
      tls: this.#tls,
    });
  }

  write(): void {
    this.#writers.push(...this.written.map(async (_, writer) => {
      while (!this.#isOver) {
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

  /** Restarts all nodes, one after the other, with further tables in the configuration. */
  async restartWith(tables: string): Promise<void> {
    // A node that is still to read its configuration would read the next one.
    await eventually("all nodes", LIMIT_MS, async () => (await this.#reports()).length === NODE_COUNT);
    await this.#moreWrites();
    Deno.writeTextFileSync(`${this.#folder}/cluster.toml`, `${this.#plain}\n${tables}`);
    for (const { address: { id } } of this.#cluster.nodes) {
      assertEquals(await this.#cluster.end(id, "SIGTERM"), 0);
      this.#cluster.start(id);
      await this.#untilAllFollow(id);
    }
  }

  /** Changes the files under running nodes. */
  async change(what: string, change: () => Promise<void> | void): Promise<void> {
    const before = this.#reloadCount;
    await change();
    await eventually(`all nodes to notice ${what}`, LIMIT_MS, () => this.#reloadCount >= before + NODE_COUNT);
    await this.#moreWrites();
  }

  async end(): Promise<string[]> {
    this.#isOver = true;
    await Promise.all(this.#writers);
    const values = this.written.map(async (_, writer) => {
      return new TextDecoder().decode(await this.#client.get(`writer-${writer}`));
    });
    return await Promise.all(values);
  }

  /** A node that was restarted has what was written since. */
  async #untilAllFollow(restarted: number): Promise<void> {
    let sinceIndex: number | undefined;
    await eventually(`node ${restarted} to follow`, LIMIT_MS, async () => {
      const leader = (await this.#reports()).find(({ role }) => role === "leader");
      if (leader === undefined) return false;
      sinceIndex ??= leader.commitIndex;
      if (leader.node === restarted) return true;
      const matched = leader.followers.find(({ id }) => id === restarted)?.matchIndex ?? 0;
      return matched > sinceIndex;
    });
    await this.#moreWrites();
  }

  async #reports(): Promise<StatusResponse[]> {
    const reports = this.#cluster.servers.map(async (server) => {
      using client = new RpcClient({ servers: [server], timeoutMs: 1_000, tls: this.#tls });
      return await client.status().catch(() => []);
    });
    return (await Promise.all(reports)).flat();
  }

  async #moreWrites(): Promise<void> {
    const sum = () => this.written.reduce((total, count) => total + count, 0);
    const before = sum();
    await eventually("more writes", LIMIT_MS, () => sum() >= before + WRITERS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true;
    this.#client.close();
    await this.#cluster.killAll();
    Deno.removeSync(this.#folder, { recursive: true });
  }
}

testOnLoopback("a cluster goes over to TLS, and to another authority, without a failed write", async () => {
  const folder = Deno.makeTempDirSync({ prefix: "drafty-rolling-" });
  const files = new TlsFiles(folder);
  await files.addAuthority();
  await files.certify(NODE_COUNT);
  await using rolling = new Rolling(folder, files);
  rolling.write();
  await rolling.restartWith(`${files.table}optional = true\n`);
  await rolling.restartWith(files.table);
  await rolling.change("both authorities", () => files.addAuthority());
  await rolling.change("certificates of the new one", () => files.certify(NODE_COUNT));
  await rolling.change("that only the new one is trusted", () => files.retire());
  assertEquals(await rolling.end(), rolling.written.map(String));
  assertEquals(rolling.failures, []);
});
