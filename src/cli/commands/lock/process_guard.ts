/**
 * A guard process that kills a program and its descendants when this process dies, even by SIGKILL.
 *
 * The guard reads a pipe whose write end only this process holds, so the kernel reports our death as end of
 * file. It is a shell script rather than a second drafty: it starts in a millisecond, may read /proc, and is
 * the same from source, bundled or compiled. A process group would be simpler, but would take the terminal
 * away from the program.
 *
 * @module
 */
import type { DescendantMarker } from "./descendant_marker.ts";
import { formatMarks, formatProcessIds, type ProcessId, shellCommand, WALK_SCRIPT } from "./process_tree.ts";

/**
 * The guard's shell script, which kills the tracked processes and their descendants when its input closes,
 * unless it has read the line "dismiss". Any other line, `LIMIT,PROCESSES`, replaces the marked limit and the
 * tracked processes. All processes are stopped before any is killed: otherwise they could fork during the
 * walk of the process tree, or be reparented out of its reach. The variable named by $1, the limit in $2 and
 * the pipe in $3 find processes that are already orphaned, and the program itself if drafty died before
 * reporting its pid.
 */
const GUARD_SCRIPT = `
${WALK_SCRIPT}
limit=$2 roots=
while read -r line; do
  [ "$line" = dismiss ] && exit
  limit=\${line%,*} roots=\${line#*,}
done
visit() { kill -s STOP "$1"; }
for pass in 1 2 3 4 5 6 7 8; do
  found=
  walk $roots
  walk_marked "$1" "$limit" "$3"
  [ "$found" = "$roots" ] && break
  roots=$found
done
kill -s KILL $found
`;

export class ProcessGuard {
  /** How the guard finds the program and its orphans. Start the program with it. */
  readonly marker: DescendantMarker;
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;

  /**
   * Starts the guard process. Create the guard before starting the program, so that the program never runs
   * unguarded.
   */
  constructor(marker: DescendantMarker) {
    this.marker = marker;
    this.#process = shellCommand(GUARD_SCRIPT, formatMarks(marker), {
      stdin: "piped",
      stdout: "null",
      detached: true, // survives signals to our process group
    }).spawn();
    this.#input = this.#process.stdin.getWriter();
  }

  /** Sets the processes to kill, along with their descendants. */
  track(processes: readonly ProcessId[]): void {
    this.#send(`${this.marker.limit ?? ""},${formatProcessIds(processes)}`);
  }

  /** Kills the tracked processes now. */
  kill(): Promise<void> {
    return this.#close();
  }

  /** Stops the guard without killing anything. */
  dismiss(): Promise<void> {
    this.#send("dismiss");
    return this.#close();
  }

  #send(line: string): void {
    // Ignore a failed write: the guard process may have been killed.
    this.#input.write(new TextEncoder().encode(`${line}\n`)).catch(() => {});
  }

  async #close(): Promise<void> {
    await this.#input.close().catch(() => {});
    await this.#process.status;
  }
}
