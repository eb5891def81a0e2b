/**
 * Process and host information for status reports.
 *
 * @module
 */
import type { HostInfo } from "../../replica/mod.ts";
import { VERSION } from "../../version.ts";

/**
 * Returns a function that samples the host information. Uptime counts from this call, and free space is
 * measured on the file system of `directory`.
 */
export async function createHostInfoProvider(
  directory: string,
  warnings: () => readonly string[],
): Promise<() => HostInfo> {
  const startMs = performance.now();
  const { statfsSync } = await import("node:fs");
  // Without --allow-sys=statfs, report 0 rather than fail or prompt.
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "statfs" }).state === "granted";
  const freeBytes = () => {
    try {
      const { bavail, bsize } = statfsSync(directory);
      return bavail * bsize;
    } catch {
      return 0; // the directory or its disk is gone
    }
  };
  return () => ({
    version: VERSION,
    uptimeMs: performance.now() - startMs,
    freeBytes: isAllowed ? freeBytes() : 0,
    warnings: warnings(),
  });
}

/**
 * The memory available to this process: its cgroup limit or the host's RAM, whichever is smaller. Returns 0
 * without --allow-sys=systemMemoryInfo.
 */
export function getHostMemoryBytes(): number {
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "systemMemoryInfo" }).state === "granted";
  if (!isAllowed) return 0;
  // Reading /sys/fs/cgroup directly would require --allow-all.
  const process: { constrainedMemory?(): number } | undefined = Reflect.get(globalThis, "process");
  return Math.min(Deno.systemMemoryInfo().total, process?.constrainedMemory?.() || Infinity);
}
