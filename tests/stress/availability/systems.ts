/**
 * Three-node clusters of drafty and etcd behind one interface.
 *
 * @module
 */
import type { ServerAddress } from "../../../src/client/mod.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { PERMISSIONS } from "../../../tools/permissions.ts";
import { EtcdProcesses, kill, post } from "../../../bench/suite/etcd_cluster.ts";
import { TIMEOUT_MS } from "../../../bench/suite/measurement.ts";
import { Disk } from "../../support/processes/slow_disk.ts";
import { HOST, PROXY_HOST } from "./faults.ts";

export interface Node {
  readonly name: string;
  readonly url: string;
  readonly disk: Disk;
  /** The ports that other nodes connect to. */
  readonly ports: readonly number[];
  signal(signal: "SIGSTOP" | "SIGCONT"): void;
  kill(): Promise<void>;
  /** Undefined if the node does not respond. */
  status(): Promise<{ term: number; isLeader: boolean; hasLeader: boolean } | undefined>;
}

export interface System extends AsyncDisposable {
  readonly nodes: readonly Node[];
  /** For the native client, if there is one. */
  readonly servers?: readonly ServerAddress[];
  readonly crashes: readonly string[];
  /** Starts the nodes that are not running, and waits until all have caught up with a leader. */
  start(): Promise<void>;
  /** Retries until a write is acknowledged. */
  write(): Promise<unknown>;
  /** The elections so far that a leader asked for. */
  countTransfers(): number;
  formatLogs(): string;
}

export interface SystemOptions {
  readonly program: string;
  /** Where `buildSlowFsync` has run. */
  readonly folder: string;
  readonly isProxied: boolean;
}

export const SYSTEMS = { drafty: createDrafty, etcd: createEtcd };
export type SystemName = keyof typeof SYSTEMS;

function createDrafty({ program, folder, isProxied }: SystemOptions): System {
  const cluster = new NodeCluster({ hasHttp: true });
  const writer = cluster.client({ timeoutMs: 20_000 });
  const proxied = cluster.config.nodes.map((address) => ({ ...address, host: PROXY_HOST, listen: HOST }));
  return {
    nodes: cluster.nodes.map((node): Node => {
      const { id, peerPort, clientPort, httpPort } = node.address;
      const disk = new Disk(folder);
      if (/\.[jt]s$/.test(program)) node.program = program;
      else node.executable = program;
      node.permissions = [...PERMISSIONS];
      node.wrapper = disk.wrapper;
      if (isProxied) cluster.writeConfig(`node-${id}.toml`, proxied);
      return {
        name: `node ${id}`,
        url: `http://${HOST}:${httpPort}`,
        disk,
        ports: [peerPort, clientPort],
        signal: (signal) => Deno.kill(node.pid, signal),
        kill: () => node.kill(),
        async status() {
          const status = await cluster.status(id);
          return status &&
            { term: status.term, isLeader: status.role === "leader", hasLeader: status.leader > 0 };
        },
      };
    }),
    servers: cluster.servers,
    crashes: cluster.unexpectedExits,
    async start() {
      await cluster.startAll();
      await cluster.waitForEqualApplied();
    },
    write: () => writer.put("probe", "value"),
    countTransfers: () =>
      cluster.nodes.flatMap((node) => node.logged({ event: "role", reason: "transfer" })).length,
    formatLogs: () => cluster.nodes.flatMap(({ log }) => log).sort().join("\n"),
    async [Symbol.asyncDispose]() {
      writer.close();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

function createEtcd({ program, folder, isProxied }: SystemOptions): System {
  const disks = Array.from({ length: 3 }, () => new Disk(folder));
  const cluster = new EtcdProcesses(program, {
    advertisedHost: isProxied ? PROXY_HOST : HOST,
    wrappers: disks.map(({ wrapper }) => wrapper),
  });
  return {
    nodes: cluster.nodes.map((node, i): Node => ({
      name: `node ${i + 1}`,
      url: `http://${node.httpAddress}`,
      disk: disks[i]!,
      ports: [node.peerPort],
      signal: (signal) => node.child?.kill(signal),
      kill: () => kill(node),
      async status() {
        const { header, leader, raftTerm } =
          await post(node, "maintenance/status", {}, AbortSignal.timeout(1_000)) ?? {};
        return header &&
          { term: Number(raftTerm), isLeader: leader === header.member_id, hasLeader: !!leader };
      },
    })),
    crashes: [],
    async start() {
      await cluster.startAll();
      await cluster.findLeader();
    },
    write: () => cluster.write(),
    countTransfers: () => 0,
    formatLogs: () => "",
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

/** Waits until a quorum agrees on the leader. */
export function findLeader({ nodes }: System): Promise<Node> {
  return eventually("a leader", TIMEOUT_MS / 2, async () => {
    const statuses = await Promise.all(nodes.map((node) => node.status()));
    const hasQuorum = (term: number) =>
      statuses.filter((other) => other?.hasLeader && other.term === term).length > 1;
    return nodes[statuses.findIndex((status) => status?.isLeader && hasQuorum(status.term))];
  });
}

/** The highest term in a quorum. */
export function readTerm({ nodes }: System): Promise<number> {
  return eventually("a quorum to report its term", TIMEOUT_MS / 2, async () => {
    const terms = (await Promise.all(nodes.map((node) => node.status()))).flatMap((status) =>
      status?.term ?? []
    );
    return terms.length > 1 && Math.max(...terms);
  });
}
