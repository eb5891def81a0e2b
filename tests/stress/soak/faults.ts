/**
 * The faults that the soak leaves in place. Node 1 is the leader when each begins.
 *
 * @module
 */
import { assert } from "@std/assert";
import { type Client, QuotaExceededError } from "../../../src/client/public.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import type { SupervisedNode } from "../../support/processes/supervised_node.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

export interface Fault {
  /** Whether applications can write while it lasts. */
  readonly isWritable: boolean;
  /** The clients have wrong credentials until it ends. */
  readonly hasWrongCredentials?: boolean;
  /** Adds an application on Node. */
  readonly usesNode?: boolean;
  /** Called before the nodes start. */
  prepare?(cluster: NodeCluster): void;
  begin?(cluster: NodeCluster, admin: Client): Promise<unknown> | void;
  /** Called several times a second while it lasts. */
  sustain?(admin: Client): Promise<void>;
  /** Removes the cause, and nothing else: recovery is up to the nodes and clients. */
  end?(cluster: NodeCluster, admin: Client): Promise<unknown> | void;
}

const DISK_BYTES = 128 * 2 ** 20;
const QUOTA_BYTES = 4_000_000;
/** Deleted to end the fault. */
const RESERVE_KEYS = 20;

export const FAULTS: Readonly<Record<string, Fault>> = {
  "refusing-peer": stopNodes([3], { isWritable: true }),
  "silent-peer": {
    isWritable: true,
    begin: (cluster) => cluster.node(3).pause(),
    end: (cluster) => cluster.node(3).resume(),
  },
  "no-quorum": stopNodes([2, 3], { isWritable: false }),
  "full-disk": fillDisks([1], { isWritable: true }),
  "all-disks-full": fillDisks([1, 2, 3], { isWritable: false }),
  "full-quota": {
    isWritable: false,
    prepare(cluster) {
      for (const node of cluster.nodes) node.wrapper = ["env", `DRAFTY_STORAGE_QUOTA_BYTES=${QUOTA_BYTES}`];
    },
    async begin(_, admin) {
      for (let i = 0; i < RESERVE_KEYS; i++) await admin.put(`reserve/${i}`, new Uint8Array(50_000));
      for (const bytes of [50_000, 1_000, 0]) await fillQuota(admin, bytes);
    },
    // Takes the space that expiring keys and leases free, which the clients would otherwise keep reusing.
    sustain: (admin) => fillQuota(admin, 0),
    async end(_, admin) {
      for (let i = 0; i < RESERVE_KEYS; i++) await admin.delete(`reserve/${i}`);
    },
  },
  "wrong-credentials": { isWritable: false, hasWrongCredentials: true },
  "cluster-down": stopNodes([1, 2, 3], { isWritable: false, usesNode: true }),
};

function stopNodes(ids: readonly number[], traits: Fault): Fault {
  return {
    ...traits,
    begin: (cluster) => Promise.all(ids.map((id) => cluster.node(id).kill())),
    end: (cluster) => cluster.startAll(),
  };
}

/** Each disk is a tmpfs in its node's own mount namespace, which needs neither root nor cleaning up. */
function fillDisks(ids: readonly number[], traits: Fault): Fault {
  const ballastPath = (cluster: NodeCluster, { pid }: SupervisedNode) =>
    `/proc/${pid}/root${cluster.dataDirectory}/ballast`;
  return {
    ...traits,
    prepare(cluster) {
      Deno.mkdirSync(cluster.dataDirectory, { mode: 0o700 });
      const script = `mount -t tmpfs -o size=${DISK_BYTES},mode=700 disk "$0" && exec "$@"`;
      for (const id of ids) {
        cluster.node(id).wrapper = ["unshare", "-rm", "sh", "-c", script, cluster.dataDirectory];
      }
    },
    async begin(cluster, admin) {
      // A node may have set space aside, or free some, so keep filling and writing until it reports a full disk.
      await eventually("the disks to be full", 2 * WAIT_TIMEOUT_MS, async () => {
        for (const id of ids) await fillDisk(ballastPath(cluster, cluster.node(id)));
        await admin.put("ballast", new Uint8Array(60_000), { timeoutMs: 2_000 }).catch(() => {});
        const blocked = (await cluster.statuses()).filter(({ writeBlock }) => writeBlock !== "none");
        return blocked.length >= Math.min(ids.length, 2); // without a quorum, the third may have nothing to write
      });
    },
    end(cluster) {
      for (const id of ids) Deno.removeSync(ballastPath(cluster, cluster.node(id)));
    },
  };
}

async function fillQuota(admin: Client, valueBytes: number): Promise<void> {
  try {
    for (;;) await admin.put(`ballast/${crypto.randomUUID().slice(0, 8)}`, new Uint8Array(valueBytes));
  } catch (error) {
    if (!(error instanceof QuotaExceededError)) throw error;
  }
}

async function fillDisk(path: string): Promise<void> {
  const command = new Deno.Command("sh", {
    args: ["-c", 'cat /dev/zero >>"$0"', path],
    env: { LC_ALL: "C" },
  });
  const error = new TextDecoder().decode((await command.output()).stderr);
  assert(error.includes("No space left"), error);
}
