/**
 * Reads CPU time and memory usage from the kernel. Linux only.
 *
 * @module
 */

/** Total CPU time of a process's threads, excluding time in the run queue. */
export function readCpuTimeNs(pid: number): number {
  let sumNs = 0;
  for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
    try {
      sumNs += Number(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`).split(" ")[0]);
    } catch {
      // The thread has exited.
    }
  }
  return sumNs;
}

/** The current (`VmRSS`) or peak (`VmHWM`) resident memory of a process. */
export function readMemoryBytes(pid: number, field: "VmRSS" | "VmHWM" = "VmRSS"): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) * 1024;
}
