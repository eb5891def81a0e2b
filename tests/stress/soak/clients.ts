/**
 * The clients that keep retrying while a fault lasts: an application process, and requests on every HTTP API.
 *
 * @module
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { Connections, readEvents } from "./connections.ts";
import type { Credentials, Deployment } from "./deployment.ts";
import { UsageSampler } from "./usage.ts";
import { Workload } from "./workload.ts";

/** The outcomes of one kind of operation. */
export type Progress = Pick<Workload, "name" | "operations" | "errors" | "lastError">;

const ACTIVITIES = ["write", "read", "enqueue", "watch", "consume", "lead"];

/** Runs `application.ts`. */
export class Application implements AsyncDisposable {
  readonly usage = new UsageSampler(this);
  readonly progress: readonly Progress[] = ACTIVITIES.map((name) => ({
    name,
    operations: 0,
    errors: 0,
    lastError: "",
  }));
  readonly pid: number;
  /** What the library or the runtime has printed. */
  logLineCount = 0;
  lastLine = "";
  readonly #credentialsPath: string;
  readonly #child;
  readonly #closed: Promise<unknown>;

  constructor(
    deployment: Deployment,
    cluster: NodeCluster,
    runtime: "Deno" | "Node",
    credentials: Credentials,
  ) {
    this.#credentialsPath = `${cluster.directory}/${crypto.randomUUID()}.json`;
    this.setCredentials(credentials);
    const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
    const args = [this.usage.flag, `${deployment.directory}/application.mjs`, servers, this.#credentialsPath];
    this.#child = runtime === "Node"
      ? spawn("node", args)
      : spawn(Deno.execPath(), ["run", "--no-config", "--allow-net", "--allow-read", ...args]);
    this.pid = this.#child.pid!;
    this.#closed = once(this.#child, "close");
    for (const input of [this.#child.stdout, this.#child.stderr]) {
      createInterface({ input }).on("line", (line) => this.#record(line));
    }
  }

  setCredentials(credentials: Credentials): void {
    Deno.writeTextFileSync(`${this.#credentialsPath}.new`, JSON.stringify(credentials));
    Deno.renameSync(`${this.#credentialsPath}.new`, this.#credentialsPath);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#closed;
  }

  #record(line: string): void {
    const [, outcome, activity, error = ""] = /^(ok|failed) (\w+)(?:: (.*))?$/.exec(line) ?? [];
    if (line.startsWith("Debugger ")) return; // caused by the measurement
    const progress = this.progress.find(({ name }) => name === activity);
    if (progress === undefined) {
      this.logLineCount++;
      this.lastLine = line;
    } else if (outcome === "ok") progress.operations++;
    else Object.assign(progress, { errors: progress.errors + 1, lastError: error });
  }
}

const PER_SECOND = 0.5;
const CHURN_RATIO = 0.1;
/** Long enough for a handshake between two processes on an overloaded host. */
const TIMEOUT_MS = 20_000;

/** Calls every node over every HTTP API, and reconnects after every failure and some successes. */
export function createHttpWorkloads(
  cluster: NodeCluster,
  getCredentials: () => Credentials,
  stopped: AbortSignal,
): Workload[] {
  const calls: Record<string, (node: Connections, key: string) => Promise<unknown>> = {
    "JSON API": (node, key) => {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      return node.text(`/v1/kv/keys/${key}?ttl=2s`, { method: "PUT", body: "value", signal });
    },
    "JSON watch": async (node) => {
      const response = node.fetch("/v1/watch?prefix=keys/", { signal: AbortSignal.timeout(TIMEOUT_MS) });
      for await (const _ of readEvents(response, '"kind"')) return;
      throw new Error("the watch ended");
    },
    "etcd gRPC": (node) => node.etcdGrpc("lease/grant", { TTL: 2 }),
    "KV Connect": async (node) => {
      // The metadata exchange, which makes the node probe its peers. Deno's own client cannot change its credentials.
      const body = JSON.stringify({ supportedVersions: [3] });
      await node.text("/", { method: "POST", body, signal: AbortSignal.timeout(TIMEOUT_MS) });
    },
  };
  return cluster.nodes.flatMap(({ id, address }) =>
    Object.entries(calls).map(([api, operation]) => {
      let node: Connections | undefined;
      const disconnect = async () => {
        const old = node;
        node = undefined;
        await old?.[Symbol.asyncDispose]();
      };
      stopped.addEventListener("abort", disconnect);
      return new Workload(`${api} at node ${id}`, PER_SECOND, async () => {
        if (node !== undefined && Math.random() < CHURN_RATIO) await disconnect();
        if (stopped.aborted) return;
        try {
          await operation(node ??= new Connections(address, getCredentials()), crypto.randomUUID());
        } catch (error) {
          await disconnect();
          throw error;
        }
      });
    })
  );
}
