/**
 * Processes fight for one lock while they and the nodes are killed and stopped.
 *
 * @module
 */
import type { TestCluster } from "./cluster.ts";
import { Contenders } from "./contenders.ts";
import { PROCESS_FAULTS } from "./faults.ts";
import { FencedResource } from "./fenced_resource.ts";
import { Nemesis } from "./nemesis.ts";
import { eventually, sleep } from "./waiting.ts";

const CLIENTS = 16;
const PROGRESS_MS = 10_000;
/** The time in which somebody must get the lock once all is well, on a busy machine. */
const RECOVERY_LIMIT_MS = 60_000;

export interface LockFightOptions {
  readonly cluster: TestCluster;
  readonly seed: number;
  readonly durationMs: number;
  /** Told every few seconds how it goes. */
  readonly onProgress?: (soFar: LockFightResult) => void;
}

export interface LockFightResult {
  readonly grants: number;
  /** Tokens that came after a greater one. */
  readonly refusedTokens: number;
  /** The longest time from one grant to the next. */
  readonly longestGapMs: number;
  readonly faults: ReadonlyMap<string, number>;
  /** What must not be, a sentence each. */
  readonly violations: readonly string[];
}

/** Ends early when something is wrong. */
export async function fightForLock(options: LockFightOptions): Promise<LockFightResult> {
  const { cluster, seed, durationMs, onProgress } = options;
  const resource = new FencedResource();
  const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  await using contenders = new Contenders(CLIENTS, servers, resource);
  const problems: string[] = [];
  const isAnybodyServed = () => {
    const { grants } = resource;
    return eventually("somebody to get the lock", RECOVERY_LIMIT_MS, () => resource.grants > grants);
  };
  await isAnybodyServed();
  const nemesis = new Nemesis({
    cluster,
    seed,
    hands: { nodes: PROCESS_FAULTS, clients: contenders.faults },
  });
  const result = (): LockFightResult => ({
    grants: resource.grants,
    refusedTokens: resource.refusedTokens,
    longestGapMs: resource.longestGapMs,
    faults: nemesis.counts,
    violations: [...resource.violations, ...cluster.surprises, ...contenders.surprises, ...problems],
  });
  const endMs = performance.now() + durationMs;
  for (let leftMs = durationMs; leftMs > 0 && result().violations.length === 0;) {
    await sleep(Math.min(PROGRESS_MS, leftMs));
    onProgress?.(result());
    leftMs = endMs - performance.now();
  }
  try {
    await nemesis.stop();
    await isAnybodyServed();
  } catch (error) {
    problems.push(`the healed cluster does not recover: ${error instanceof Error ? error.message : error}`);
  }
  return result();
}
