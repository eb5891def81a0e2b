/**
 * Checks that the working tree restores a release's backups, and imports its exports.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { Client } from "../../../src/client/public.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import type { Build } from "./builds.ts";
import { verifyWaitingJobs } from "./waiting_jobs.ts";
import { TIMEOUT_MS } from "./workload.ts";

/** The files of a store at rest, and its keys and values at that time. */
export interface SavedFiles {
  readonly backupPath: string;
  readonly exportPath: string;
  readonly contents: readonly unknown[];
}

/** @param run runs a command of a release against its cluster */
export async function saveFiles(
  folder: string,
  client: Client,
  run: (...args: string[]) => Promise<string>,
): Promise<SavedFiles> {
  await client.put("text", "été");
  await client.put("bytes", Uint8Array.of(0, 255));
  await client.put("expiring", "value", { ttlMs: 86_400_000 });
  await client.database("shop").put(["users", 1], { name: "Ada", born: new Date(0) });
  const [backupPath, exportPath] = [`${folder}/old.backup`, `${folder}/old.ndjson`];
  await run("backup", backupPath);
  Deno.writeTextFileSync(exportPath, await run("export", "--all"));
  return { backupPath, exportPath, contents: await readContents(client) };
}

/** @param verifyRestored makes further checks of the restored store */
export async function verifySavedFiles(
  build: Build,
  files: SavedFiles,
  verifyRestored?: (client: Client) => Promise<void>,
): Promise<void> {
  await openFile(build, "restore", files.backupPath, async (client) => {
    await verifyStore(client, files, "restore");
    await verifyRestored?.(client);
  });
  await openFile(build, "import", files.exportPath, (client) => verifyStore(client, files, "import"));
}

/** Starts a node of `build` with the contents of a backup or an export, and passes its client to `verify`. */
export async function openFile(
  build: Build,
  command: "restore" | "import",
  path: string,
  verify: (client: Client) => Promise<void>,
): Promise<void> {
  await using cluster = new NodeCluster({ nodeCount: 1 });
  const config = ["--config", `${cluster.directory}/node-1.toml`];
  if (command === "restore") await build.run("restore", path, `${cluster.dataDirectory}/1`, ...config);
  cluster.node(1).program = build.program;
  await cluster.startAll();
  if (command === "import") await build.run("import", path, ...config, "--timeout", `${TIMEOUT_MS}ms`);
  await using client = await build.library.connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
  await verify(client);
}

/** Checks that a store has the keys of the files, and the waiting jobs, which only an export omits. */
export async function verifyStore(
  client: Client,
  { contents }: SavedFiles,
  source: "directory" | "restore" | "import",
): Promise<void> {
  assertEquals(await readContents(client), contents, source);
  if (source !== "import") await verifyWaitingJobs(client, { isClaimHeld: false });
}

async function readContents(client: Client): Promise<unknown[]> {
  const lists = await Promise.all([client, client.database("shop")].map((store) => store.list().toArray()));
  return lists.flat().map(({ key, value, expiresAt }) => [key, value, expiresAt !== undefined]);
}
