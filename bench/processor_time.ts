/**
 * What the kernel says of how long processes have run. Linux only.
 *
 * @module
 */

/** What all threads of a process have run, in nanoseconds. Waiting for a processor does not count. */
export function processorNsOf(pid: number): number {
  let sumNs = 0;
  for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
    try {
      sumNs += Number(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`).split(" ")[0]);
    } catch {
      // The thread has ended meanwhile.
    }
  }
  return sumNs;
}

const CLOCK_THREAD_CPUTIME_ID = 3;

/**
 * Returns a clock that shows how many ms this thread has run. Neither `schedstat` nor `process.threadCpuUsage()` can
 * time a turn: while a thread runs, they move in steps of up to 10 ms.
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
