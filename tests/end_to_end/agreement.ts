/**
 * The final check of end-to-end tests: the nodes converge, stop cleanly and have every acknowledged write on
 * disk.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { RpcClient } from "../../src/client/mod.ts";
import type { TestCluster } from "../support/processes/cluster.ts";
import { stopAndVerify } from "../stress/chaos/round.ts";
import type { Acknowledged } from "../support/processes/stored_logs.ts";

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
  cluster: TestCluster,
  acknowledged: readonly Acknowledged[],
): Promise<void> {
  assertEquals((await stopAndVerify(cluster, acknowledged)).join("\n"), "");
}
