/**
 * Reads CPU time from the kernel. Linux only.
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

const CLOCK_THREAD_CPUTIME_ID = 3;

/**
 * Returns a clock of this thread's CPU time in ms. `schedstat` and `process.threadCpuUsage()` advance in
 * steps of up to 10 ms, too coarse to time an event loop iteration.
 */
export function openThreadClock(): () => number {
  const { symbols } = Deno.dlopen("libc.so.6", {
    clock_gettime: { parameters: ["i32", "buffer"], result: "i32" },
  });
  const time = new BigInt64Array(2); // seconds and nanoseconds
  return () => {
    symbols.clock_gettime(CLOCK_THREAD_CPUTIME_ID, time);
    return Number(time[0]) * 1e3 + Number(time[1]) / 1e6;
  };
}
