/**
 * What the suite asks Linux about the nodes' processes and their disk.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { basename } from "node:path";
import { eventually, sleep } from "../../tests/support/waiting.ts";
import { run, TIMEOUT_MS } from "./measurement.ts";

const CLOCK_TICK_MS = 10;
/** A node notices that writes have paused after two of its one-second intervals. */
const PAUSE_MS = 2_100;
const QUIET = { intervalMs: 200, maxCpuMs: 20 };

export interface FileSystem {
  readonly type: string;
  /** Only recognized on ext3, ext4 and XFS. */
  readonly journaled: boolean;
}

async function findMount(folder: string): Promise<{ type: string; device: string }> {
  const output = await run("findmnt", ["--json", "--output", "FSTYPE,MAJ:MIN", "--target", folder]);
  const mount = JSON.parse(output).filesystems.at(-1);
  return { type: mount.fstype, device: `/sys/dev/block/${mount["maj:min"]}` };
}

export async function findFileSystem(folder: string): Promise<FileSystem> {
  const { type, device } = await findMount(folder);
  if (!type.startsWith("ext")) return { type, journaled: type === "xfs" };
  const task = Deno.readTextFileSync(`/sys/fs/ext4/${basename(Deno.realPathSync(device))}/journal_task`);
  return { type, journaled: task.trim() !== "<none>" };
}

/** Cache flushes of the folder's device so far. Zero if Linux does not count them, as for a partition. */
export async function countFlushes(folder: string): Promise<number> {
  const path = `${(await findMount(folder)).device}/stat`;
  return existsSync(path) ? Number(Deno.readTextFileSync(path).trim().split(/\s+/)[15]) : 0;
}

/** User and system time of all threads, including those that have exited, as Deno's disk threads do. */
export function readCpuMs(...pids: number[]): number {
  return pids.reduce((sumMs, pid) => {
    const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ").at(-1)!.split(" ");
    return sumMs + (Number(fields[11]) + Number(fields[12])) * CLOCK_TICK_MS;
  }, 0);
}

/** drafty may take a snapshot after a burst of writes, which would slow down the side that is measured next. */
export async function waitForSnapshots(pids: readonly number[]): Promise<void> {
  await sleep(PAUSE_MS);
  await eventually("the nodes to become idle", TIMEOUT_MS, async () => {
    const beforeMs = readCpuMs(...pids);
    await sleep(QUIET.intervalMs);
    return readCpuMs(...pids) - beforeMs <= QUIET.maxCpuMs || undefined;
  });
}
