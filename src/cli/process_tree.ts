/**
 * Finds a process and everything that it has started. If only a shell is killed, its commands keep running.
 *
 * @module
 */

/** The processes and their present descendants. If the system does not list them, only the processes themselves. */
export async function processTree(...pids: readonly number[]): Promise<number[]> {
  return [...new Set([...pids, ...await survivorsOf(pids)])];
}

/** Those of the processes that still run, and their present descendants. None if the system does not list them. */
export async function survivorsOf(pids: readonly number[]): Promise<number[]> {
  const running = (await processList()).split("\n").map((line) => line.trim().split(/\s+/))
    .filter(([, , state]) => state !== undefined && !state.startsWith("Z")) // a zombie has ended
    .map(([pid, parent]) => ({ pid: Number(pid), parent: Number(parent) }));
  const children = Map.groupBy(running, ({ parent }) => parent);
  const found = new Set(running.map(({ pid }) => pid).filter((pid) => pids.includes(pid)));
  for (const one of found) for (const { pid } of children.get(one) ?? []) found.add(pid);
  return [...found];
}

async function processList(): Promise<string> {
  try {
    const { stdout } = await new Deno.Command("ps", {
      args: ["-e", "-o", "pid=", "-o", "ppid=", "-o", "stat="],
      stderr: "null",
    })
      .output();
    return new TextDecoder().decode(stdout);
  } catch {
    return ""; // a small container has no ps
  }
}

/** Sends a signal to those processes that still run. */
export function killAll(pids: readonly number[], signal: Deno.Signal): void {
  for (const pid of pids) {
    try {
      Deno.kill(pid, signal);
    } catch {
      // The process has ended already.
    }
  }
}
