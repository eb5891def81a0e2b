/**
 * Finds a process's descendants. Killing only a shell would leave its commands running.
 *
 * @module
 */
export const SHELL = "/bin/sh";

/** Identifies a process. With `startTime`, a later process that reuses the pid is not mistaken for it. */
export interface ProcessId {
  readonly pid: number;
  /** In the system's own format. */
  readonly startTime?: string;
}

export interface LiveProcess extends ProcessId {
  /** Whether it is in another session than this process. Always false without /proc. */
  readonly isDaemon: boolean;
}

/** What identifies the descendants of one program, even after their parent has exited. */
export interface Marks {
  /** The name of an environment variable. */
  readonly variable: string;
  /** The value of a soft resource limit, if one could be set. */
  readonly limit: string | undefined;
}

/**
 * Defines `walk PID[@START_TIME]...`, which calls `visit PID` for each live process and its descendants,
 * parents first, and collects them in `$found`. It is a shell script because Deno only allows reading /proc
 * with --allow-all. On Linux it uses only builtins. The `children` files are a kernel option; without them it
 * scans all processes. The /proc of another PID namespace is ignored, since its numbers mean other processes.
 *
 * `walk_marked VARIABLE [LIMIT]` walks the processes that have either of the `Marks`, and needs `grep`. It
 * looks for the limit twice, because a process may fork and exit between being listed and being checked. A
 * process that is older than drafty cannot be a descendant, whatever its marks.
 */
export const WALK_SCRIPT = `
found= source=ps own_session= parent_started=0
read_stat() {
  stat=
  # The name may contain newlines, so the fields are on the last line.
  while read -r line; do stat=$line; done < "/proc/$1/stat"
  [ -n "$stat" ] || return
  set -- \${stat##*) }
  state=$1 session=$4 started=\${20}
}
if [ -e /proc/1/stat ] || [ -e /proc/self/stat ]; then
  source=none
  read -r self fields < /proc/self/stat && [ "$self" = $$ ] && read_stat $$ && source=proc own_session=$session
  read_stat $PPID && parent_started=$started
fi
inspect() {
  children= state= session= started=
  case $source in
    none) kill -s 0 "$1"; return ;;
    ps)
      children=$(pgrep -P "$1")
      set -- $(ps -o stat= -o lstart= -p "$1")
      state=$1 started=$2$3$4$5$6
      [ -n "$state" ]; return ;;
  esac
  read_stat "$1" || return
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
  for id in "$@"; do
    pid=\${id%@*}
    case "$found " in *" $pid "*) continue ;; esac
    inspect "$pid" || continue
    case $id in "$pid" | "$pid@$started") ;; *) continue ;; esac
    case $state in Z*) continue ;; esac
    found="$found $pid"
    visit "$pid"
    walk $children
  done
}
walk_matching() {
  for file in $(grep -lF "$2" /proc/[0-9]*/"$1"); do
    file=\${file#/proc/}
    file=\${file%/*}
    read_stat "$file" && [ "$started" -ge "$parent_started" ] && walk "$file"
  done
}
walk_marked() {
  [ $source = proc ] || return
  walk_matching environ "$1="
  [ -z "$2" ] || for attempt in 1 2; do walk_matching limits " $2 "; done
}`;

/**
 * Returns the command that runs a helper script. The script ignores the signals that are meant for a program
 * in the same process group, and finds the system's tools whatever the caller's PATH.
 */
export function shellCommand(
  script: string,
  args: readonly string[],
  options?: Deno.CommandOptions,
): Deno.Command {
  const preamble = "trap '' HUP INT QUIT TERM USR1 USR2 ALRM; PATH=/usr/bin:/bin:$PATH";
  return new Deno.Command(SHELL, {
    args: ["-c", `${preamble}\n${script}`, "lock-guard", ...args],
    stdin: "null",
    stdout: "piped",
    stderr: "null",
    ...options,
  });
}

/** Formats processes as the arguments of `walk`. */
export function formatProcessIds(processes: readonly ProcessId[]): string {
  return processes.map(({ pid, startTime }) => startTime ? `${pid}@${startTime}` : pid).join(" ");
}

/** Returns `pids` and their descendants, or just `pids` if processes cannot be listed. */
export async function processTree(...pids: readonly number[]): Promise<number[]> {
  const live = await findLiveProcesses(pids.map((pid) => ({ pid })));
  return [...new Set([...pids, ...live.map(({ pid }) => pid)])];
}

/**
 * Returns the live `roots`, the processes that have one of the `marks`, and the descendants of both. Returns
 * nothing if processes cannot be listed.
 */
export async function findLiveProcesses(roots: readonly ProcessId[], marks?: Marks): Promise<LiveProcess[]> {
  if (roots.length === 0 && marks === undefined) return [];
  const script = `${WALK_SCRIPT}
visit() { [ "$session" = "$own_session" ] && echo "$1 $started same" || echo "$1 $started other"; }
walk $1
[ -z "$2" ] || walk_marked "$2" "$3"`;
  try {
    const args = [formatProcessIds(roots), marks?.variable ?? "", marks?.limit ?? ""];
    const { stdout } = await shellCommand(script, args).output();
    return [...new TextDecoder().decode(stdout).matchAll(/^(\d+) (\S*) (same|other)$/gm)]
      .map(([, pid, startTime = "", session]) => ({
        pid: Number(pid),
        startTime,
        isDaemon: session === "other",
      }));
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
