/**
 * What a node reports about its process and its machine.
 *
 * @module
 */
import type { HostFacts } from "../../replica/mod.ts";
import { VERSION } from "../../version.ts";

/**
 * Returns a function that gives the present facts. `directory` holds the data; the start of the node is now. `warnings`
 * gives what people should see to.
 */
export async function hostFactsOf(
  directory: string,
  warnings: () => readonly string[],
): Promise<() => HostFacts> {
  const startMs = performance.now();
  const { statfsSync } = await import("node:fs");
  // Without --allow-sys=statfs the figure is left out: it is not worth an error, nor a question at the terminal.
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "statfs" }).state === "granted";
  const freeBytes = () => {
    try {
      const { bavail, bsize } = statfsSync(directory);
      return bavail * bsize;
    } catch {
      return 0; // the directory is gone, or its disk
    }
  };
  return () => ({
    version: VERSION,
    uptimeMs: performance.now() - startMs,
    freeBytes: isAllowed ? freeBytes() : 0,
    warnings: warnings(),
  });
}

/** The memory of the machine in bytes; 0 without --allow-sys=systemMemoryInfo. */
export function machineBytes(): number {
  const isAllowed = Deno.permissions.querySync({ name: "sys", kind: "systemMemoryInfo" }).state === "granted";
  return isAllowed ? Deno.systemMemoryInfo().total : 0;
}
