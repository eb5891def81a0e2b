/**
 * The final check of end-to-end and stress tests: the nodes converge, stop cleanly and have every acknowledged write on
 * disk.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { RpcClient } from "../../../src/client/mod.ts";
import type { NodeCluster } from "./cluster.ts";
import { type Acknowledged, checkLogs, readStoredLogs } from "./stored_logs.ts";

/** A healed cluster must converge within this time, even on a loaded host. */
export const RECOVERY_TIMEOUT_MS = 30_000;

export async function putAndRecord(
  client: RpcClient,
  acknowledged: Acknowledged[],
  key: string,
  value: string,
): Promise<void> {
  const { index } = await client.put(key, value);
  acknowledged.push({ kind: "put", key, value, index });
}

/** Stops the cluster and compares the logs on disk with each other and with what was acknowledged. */
export async function assertAllAgree(
  cluster: NodeCluster,
  acknowledged: readonly Acknowledged[],
): Promise<void> {
  assertEquals((await stopAndVerify(cluster, acknowledged)).join("\n"), "");
}

/**
 * Checks that the cluster converges, shuts down cleanly and has every acknowledged write in every log.
 * Returns the violations.
 */
export async function stopAndVerify(
  cluster: NodeCluster,
  acknowledged: readonly Acknowledged[],
): Promise<string[]> {
  const problems: string[] = [];
  await attempt("failed to stop the cluster", problems, async () => {
    const applied = await cluster.waitForEqualApplied(RECOVERY_TIMEOUT_MS);
    const codes = await cluster.terminateAll();
    if (codes.some((code) => code !== 0)) problems.push(`nodes stopped with exit codes ${codes.join(", ")}`);
    problems.push(...checkLogs(readStoredLogs(cluster), applied, acknowledged));
  });
  return problems;
}

/** Records an error of `run` as a violation. */
export async function attempt(what: string, violations: string[], run: () => Promise<void>): Promise<void> {
  try {
    await run();
  } catch (error) {
    violations.push(`${what}: ${error instanceof Error ? error.message : error}`);
  }
}
