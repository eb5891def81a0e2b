/**
 * Faults that can be injected into a cluster. None of them may lose an acknowledged write or break
 * linearizability.
 *
 * @module
 */
import type { Random } from "../../../sim/platform/random.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import type { LinkState } from "../../support/processes/link.ts";
import { SystemCallTrace } from "../../support/processes/strace.ts";

/** Sleeps for `ms`, or until the nemesis is stopped. */
export type Wait = (ms: number) => Promise<void>;

export interface Fault {
  readonly name: string;
  /** Relative probability of being chosen. */
  readonly weight: number;
  /** Injects the fault, waits, then heals it. */
  readonly inject: (cluster: NodeCluster, random: Random, wait: Wait) => Promise<void>;
}

const MAX_PAUSE_MS = 3_000;

/** At most one of these is active at a time. */
export const PROCESS_FAULTS: readonly Fault[] = [
  {
    name: "kill a node",
    weight: 3,
    inject: (cluster, random, wait) => killAndRestart(cluster, [pickNode(cluster, random)], random, wait),
  },
  {
    name: "kill the leader",
    weight: 3,
    inject: async (cluster, random, wait) =>
      await killAndRestart(cluster, [await pickLeader(cluster, random)], random, wait),
  },
  {
    name: "kill all",
    weight: 1,
    inject: (cluster, random, wait) =>
      killAndRestart(cluster, cluster.nodes.map(({ id }) => id), random, wait),
  },
  {
    name: "pause a node",
    weight: 2,
    inject: (cluster, random, wait) => pause(cluster, pickNode(cluster, random), random, wait),
  },
  {
    name: "pause the leader",
    weight: 3,
    inject: async (cluster, random, wait) =>
      await pause(cluster, await pickLeader(cluster, random), random, wait),
  },
];

/** At most one of these is active at a time, possibly together with a process fault. */
export const LINK_FAULTS: readonly Fault[] = [
  {
    name: "cut one way",
    weight: 2,
    inject: (cluster, random, wait) =>
      disruptLinks([random.pick(cluster.links)], { kind: "cut" }, random, wait),
  },
  {
    name: "cut both ways",
    weight: 2,
    inject: (cluster, random, wait) => {
      const link = random.pick(cluster.links);
      return disruptLinks([link, cluster.link(link.to, link.from)], { kind: "cut" }, random, wait);
    },
  },
  {
    name: "isolate the leader",
    weight: 3,
    inject: async (cluster, random, wait) => {
      const leader = await pickLeader(cluster, random);
      const links = cluster.links.filter(({ from, to }) => from === leader || to === leader);
      await disruptLinks(links, { kind: "cut" }, random, wait);
    },
  },
  {
    name: "cut links to the leader",
    weight: 1,
    inject: async (cluster, random, wait) => {
      const leader = await pickLeader(cluster, random);
      await disruptLinks(cluster.links.filter(({ to }) => to === leader), { kind: "cut" }, random, wait);
    },
  },
  {
    name: "cut links from the leader",
    weight: 1,
    inject: async (cluster, random, wait) => {
      const leader = await pickLeader(cluster, random);
      await disruptLinks(cluster.links.filter(({ from }) => from === leader), { kind: "cut" }, random, wait);
    },
  },
  {
    name: "half-open links",
    weight: 2,
    inject: (cluster, random, wait) => {
      const node = pickNode(cluster, random);
      return disruptLinks(cluster.links.filter(({ to }) => to === node), { kind: "halfOpen" }, random, wait);
    },
  },
  {
    name: "slow links",
    weight: 2,
    inject: (cluster, random, wait) => {
      const node = pickNode(cluster, random);
      const slow = { kind: "slow", delayMs: random.between(5, 150) } as const;
      return disruptLinks(cluster.links.filter(({ from }) => from === node), slow, random, wait);
    },
  },
];

/** These require strace, and are scheduled as process faults. */
export const SYSTEM_CALL_FAULTS: readonly Fault[] = [
  {
    name: "fail an fsync",
    weight: 1,
    inject: (cluster, random, wait) => failDisk(cluster, { call: "fdatasync", error: "EIO" }, random, wait),
  },
  {
    name: "fill the disk",
    weight: 1,
    inject: (cluster, random, wait) => failDisk(cluster, { call: "write", error: "ENOSPC" }, random, wait),
  },
  {
    name: "stall fsyncs",
    weight: 1,
    inject: async (cluster, random, wait) => {
      const node = await pickLeader(cluster, random);
      const delayMs = Math.round(random.between(100, 1_500));
      await using _trace = await SystemCallTrace.attach(cluster, node, { call: "fdatasync", delayMs });
      await wait(random.between(500, MAX_PAUSE_MS));
    },
  },
];

const ROLES = ["follower", "candidate", "leader"];

/** Operators requesting random role changes through the console. */
export const CONSOLE_FAULTS: readonly Fault[] = [
  {
    name: "request role changes",
    weight: 1,
    inject: async (cluster, random, wait) => {
      for (let left = 1 + random.below(10); left > 0; left--) {
        const { address } = random.pick(cluster.nodes);
        const servers = [{ host: address.host, port: address.clientPort }];
        using client = new RpcClient({ servers, timeoutMs: 100 });
        // Ignore errors: the node may be down.
        await client.console(`new-state ${random.pick(ROLES)}`).then(() => cluster.roleRequests++, () => {});
        await wait(random.between(0, 100));
      }
    },
  },
];

/** The exit code of a node whose disk failed. */
const EXIT_IO = 6;

async function killAndRestart(
  cluster: NodeCluster,
  ids: readonly number[],
  random: Random,
  wait: Wait,
): Promise<void> {
  await Promise.all(ids.map((id) => cluster.node(id).kill()));
  await wait(random.between(0, 2_000));
  await Promise.all(ids.map((id) => cluster.node(id).start()));
}

async function pause(cluster: NodeCluster, id: number, random: Random, wait: Wait): Promise<void> {
  cluster.node(id).pause();
  await wait(random.between(100, MAX_PAUSE_MS));
  cluster.node(id).resume();
}

async function disruptLinks(
  links: readonly { set(state: LinkState): void; open(): void }[],
  state: LinkState,
  random: Random,
  wait: Wait,
): Promise<void> {
  for (const link of links) link.set(state);
  await wait(random.between(300, 4_000));
  for (const link of links) link.open();
}

/** Checks that the node exits with `EXIT_IO`, then restarts it. */
async function failDisk(
  cluster: NodeCluster,
  fault: { readonly call: "fdatasync" | "write"; readonly error: "EIO" | "ENOSPC" },
  random: Random,
  wait: Wait,
): Promise<void> {
  const node = cluster.node(await pickLeader(cluster, random));
  const exited = node.waitForExit();
  const when = 1 + random.below(15); // per thread, and a node writes from several
  const trace = await SystemCallTrace.attach(cluster, node.id, { ...fault, when });
  let code: number | undefined;
  void exited.then((exitCode) => code = exitCode);
  await Promise.race([exited, wait(3_000)]);
  await trace[Symbol.asyncDispose]();
  // The node may not have written enough to trigger the fault.
  if (node.isRunning && code === undefined) return await killAndRestart(cluster, [node.id], random, wait);
  code ??= await exited;
  if (code !== EXIT_IO) {
    cluster.unexpectedExits.push(`node ${node.id} exited with code ${code} after ${fault.error}`);
  }
  await wait(random.between(0, 1_000));
  await node.start();
}

function pickNode(cluster: NodeCluster, random: Random): number {
  return random.pick(cluster.nodes).id;
}

/** Returns the leader, or a random node if there is none. */
async function pickLeader(cluster: NodeCluster, random: Random): Promise<number> {
  const fallback = pickNode(cluster, random); // always drawn, to keep the random sequence stable
  return await cluster.leader() ?? fallback;
}
