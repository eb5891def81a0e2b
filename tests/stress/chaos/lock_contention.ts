/**
 * Client processes contend for one lock while both clients and nodes are killed and paused.
 *
 * @module
 */
import { type Client, createClient } from "../../../src/client/mod.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { Contenders } from "./contenders.ts";
import { type Fault, PROCESS_FAULTS } from "./faults.ts";
import { FENCED_PREFIX, FencedResource } from "./fenced_resource.ts";
import { Nemesis } from "./nemesis.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const CLIENTS = 16;
const PROGRESS_MS = 10_000;
/** A healthy cluster must grant the lock within this time, even on a loaded host. */
const RECOVERY_TIMEOUT_MS = 60_000;

export interface LockContentionOptions {
  readonly cluster: NodeCluster;
  readonly seed: number;
  readonly durationMs: number;
  /** Called every few seconds with the results so far. */
  readonly onProgress?: (soFar: LockContentionResult) => void;
}

export interface LockContentionResult {
  readonly grants: number;
  /** Number of stale fencing tokens. */
  readonly rejectedTokens: number;
  /** The fenced writes that the cluster has applied. They are counted and checked at the end. */
  readonly appliedWrites: number;
  /** The fenced writes that the cluster has rejected. */
  readonly rejectedWrites: number;
  /** The longest time from one grant to the next. */
  readonly longestGapMs: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly violations: readonly string[];
}

/** Stops early on a violation. */
export async function runLockContention(options: LockContentionOptions): Promise<LockContentionResult> {
  const { cluster, seed, durationMs, onProgress } = options;
  const resource = new FencedResource();
  const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  await using contenders = new Contenders(CLIENTS, servers, resource);
  await using client = createClient(servers, { timeoutMs: RECOVERY_TIMEOUT_MS });
  const problems: string[] = [];
  let writtenTokens: string[] = [];
  const waitForGrant = () => {
    const { grants } = resource;
    return eventually("a client to acquire the lock", RECOVERY_TIMEOUT_MS, () => resource.grants > grants);
  };
  await waitForGrant();
  const nemesis = new Nemesis({
    cluster,
    seed,
    faultGroups: { nodes: PROCESS_FAULTS, clients: [...contenders.faults, forceRelease(client, resource)] },
  });
  const result = (): LockContentionResult => ({
    grants: resource.grants,
    rejectedTokens: resource.rejectedTokens,
    appliedWrites: writtenTokens.length,
    rejectedWrites: contenders.rejectedWrites,
    longestGapMs: resource.longestGapMs,
    faults: nemesis.counts,
    violations: [
      ...resource.violations,
      ...findStaleWrites(writtenTokens),
      ...cluster.unexpectedExits,
      ...contenders.unexpectedExits,
      ...problems,
    ],
  });
  const endMs = performance.now() + durationMs;
  for (let leftMs = durationMs; leftMs > 0 && result().violations.length === 0;) {
    await sleep(Math.min(PROGRESS_MS, leftMs));
    onProgress?.(result());
    leftMs = endMs - performance.now();
  }
  try {
    await nemesis.stop();
    await waitForGrant();
    const writes = await client.list({ prefix: FENCED_PREFIX }).toArray();
    writtenTokens = writes.map(({ text }) => text);
  } catch (error) {
    problems.push(`cluster did not recover after healing: ${error instanceof Error ? error.message : error}`);
  }
  return result();
}

/** @param tokens those of the fenced writes, in commit order */
function findStaleWrites(tokens: readonly string[]): string[] {
  return tokens.flatMap((token, at) => {
    const previous = tokens[at - 1] ?? "";
    return token < previous ? [`a write fenced by ${token} was applied after one fenced by ${previous}`] : [];
  });
}

function forceRelease(client: Client, resource: FencedResource): Fault {
  return {
    name: "revoke the holder's lease",
    weight: 3,
    async inject() {
      const [lock] = await client.admin.locks();
      if (lock === undefined) return;
      resource.revokedTokens.add(lock.holder.fencingToken);
      await client.admin.revokeLease(lock.holder.leaseId);
    },
  };
}
