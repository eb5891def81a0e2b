/**
 * Finds a process's descendants. Killing only a shell would leave its commands running.
 *
 * @module
 */
import type { DescendantMarker } from "../../../platform/mod.ts";

export const SHELL = "/bin/sh";

/**
 * Defines `walk PID...`, which calls `visit PID` for each live process and its descendants, parents first,
 * and collects them in `$found`. It is a shell script because Deno only allows reading /proc with
 * --allow-all. On Linux it uses only builtins. The `children` files are a kernel option; without them it
 * scans all processes.
 *
 * `walk_marked NAME` walks the processes that have that environment variable, which needs `grep`, or the file
 * of the `DescendantMarker`. It looks for the file repeatedly, because a process may fork and exit between
 * being listed and being checked.
 */
export const WALK_SCRIPT = `
found=
inspect() {
  children=
  if [ ! -e /proc/self/stat ]; then
    children=$(pgrep -P "$1")
    state=$(ps -o stat= -p "$1")
    return
  fi
  read -r state < "/proc/$1/stat" || return
  state=\${state##*) }
  if [ -e "/proc/$$/task/$$/children" ]; then
    for entry in /proc/"$1"/task/*/children; do
      fields=
      read -r fields < "$entry"
      children="$children $fields"
    done
  else
    for entry in /proc/[0-9]*/stat; do
      read -r fields < "$entry" || continue
      case \${fields##*) } in ?" $1 "*) children="$children \${fields%% *}" ;; esac
    done
  fi
  return 0
}
walk() {
  for pid in "$@"; do
    case "$found " in *" $pid "*) continue ;; esac
    inspect "$pid" || continue
    case $state in Z*) continue ;; esac
    found="$found $pid"
    visit "$pid"
    walk $children
  done
}
walk_marked() {
  for file in $(grep -lF "$1" /proc/[0-9]*/environ); do
    file=\${file#/proc/}
    walk "\${file%/environ}"
  done
  for attempt in 1 2 3 4; do
    for file in /proc/[0-9]*; do
      [ "$file/fd/3" -ef /proc/$$/fd/4 ] && walk "\${file#/proc/}"
    done
  done
}`;

/** Returns `pids` and their descendants, or just `pids` if processes cannot be listed. */
export async function processTree(...pids: readonly number[]): Promise<number[]> {
  return [...new Set([...pids, ...await findLiveProcesses(pids)])];
}

/** Returns the live `pids` and their descendants, or nothing if processes cannot be listed. */
export async function findLiveProcesses(
  pids: readonly number[],
  marker?: DescendantMarker,
): Promise<number[]> {
  const walkMarked = marker === undefined ? "" : `walk_marked ${marker.variable}`;
  try {
    const { stdout } = await new Deno.Command(SHELL, {
      args: ["-c", `${WALK_SCRIPT}\nvisit() { echo "$1"; }; walk ${pids.join(" ")}; ${walkMarked}`],
      stdin: "null",
      stdout: "piped",
      stderr: "null",
      ...marker?.searchOptions,
    }).spawn().output(); // only `spawn` passes the descriptor
    return new TextDecoder().decode(stdout).match(/\d+/g)?.map(Number) ?? [];
  } catch {
    return []; // no shell, or the process limit is reached
  }
}

/**
 * Sends `signal` to each process. Returns the processes that this user may not signal, such as those that
 * `sudo` has started.
 */
export function killAll(pids: readonly number[], signal: Deno.Signal): number[] {
  const denied = [];
  for (const pid of pids) {
    try {
      Deno.kill(pid, signal);
    } catch (error) {
      // Ignore errors other than PermissionDenied: they mean that the process has already exited.
      if (error instanceof Deno.errors.PermissionDenied) denied.push(pid);
    }
  }
  return denied;
}
