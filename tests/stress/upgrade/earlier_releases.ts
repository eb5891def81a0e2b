/**
 * Checks that the working tree opens what a release has stored, without sharing a cluster with its nodes.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { NodeCluster } from "../../support/processes/cluster.ts";
import type { Build } from "./builds.ts";
import { type SavedFiles, saveFiles, verifySavedFiles, verifyStore } from "./saved_files.ts";
import { storeWaitingJobs } from "./waiting_jobs.ts";
import { TIMEOUT_MS } from "./workload.ts";

/** Runs a node of `release`, and lets `current` open its directory, its backup and its export. */
export async function verifyEarlierRelease(release: Build, current: Build): Promise<void> {
  await using cluster = new NodeCluster({ nodeCount: 1 });
  const node = cluster.node(1);
  const connect = ({ library }: Build) =>
    library.connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
  const run = (...args: string[]) =>
    release.run(...args, "--config", `${cluster.directory}/node-1.toml`, "--timeout", `${TIMEOUT_MS}ms`);
  node.program = release.program;
  await node.start();
  let files: SavedFiles;
  {
    await using oldClient = await connect(release);
    await using _claim = await storeWaitingJobs(oldClient);
    // The directory then has the jobs in a snapshot, and the keys in its log.
    await run("snapshot", "--node", "1");
    files = await saveFiles(cluster.directory, oldClient, run);
    await oldClient.close(); // leaves the claim unsettled
  }
  assertEquals(await node.terminate(), 0);
  node.program = current.program;
  await node.start();
  await using client = await connect(current);
  await verifyStore(client, files, "directory");
  await verifySavedFiles(current, files);
  assertEquals(cluster.unexpectedExits, []);
}
