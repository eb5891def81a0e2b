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
  /** The name of its program. Empty without /proc. */
  readonly name: string;
  /** Whether a search for `Marks.pipeInode` found that it has the pipe, or could not see its descriptors. */
  readonly mayHavePipe: boolean;
  /** Whether it is in another session than this process. Always false without /proc. */
  readonly isDaemon: boolean;
}

/** What identifies the descendants of one program, even after their parent has exited. */
export interface Marks {
  /** The name of an environment variable. */
  readonly variable: string;
  /** The value of a soft resource limit, if one could be set. */
  readonly limit: string | undefined;
  /** The inode number of a pipe whose write end they have, if any process still has it. */
  readonly pipeInode: string | undefined;
}

/**
 * Defines `walk PID[@START_TIME]...`, which calls `visit PID` for each live process and its descendants,
 * parents first, and collects them in `$found`. It is a shell script because Deno only allows reading /proc
 * with --allow-all. On Linux it uses only builtins. The `children` files are a kernel option; without them it
 * scans all processes. The /proc of another PID namespace is ignored, since its numbers mean other processes.
 *
 * `walk_marked VARIABLE LIMIT INODE` walks the processes that have one of the `Marks`, and collects those
 * that have the pipe in `$writers`. It needs `grep` and `ls`, which only reads the links to open files:
 * following them could hang on a network file system. It looks for the limit twice, because a process may
 * fork and exit between being listed and being checked. A process that is older than drafty cannot be a
 * descendant, whatever its marks.
 */
export const WALK_SCRIPT = `
found= writers= source=ps own_session= parent_started=0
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
walk_newer() {
  read_stat "$1" && [ "$started" -ge "$parent_started" ] && walk "$1"
}
walk_matching() {
  for file in $(grep -lF "$2" /proc/[0-9]*/"$1"); do
    file=\${file#/proc/}
    walk_newer "\${file%/*}"
  done
}
walk_writers() {
  # ls prints each folder's heading, reduced here to the pid, and then its links, reduced to "l" per write end.
  for word in $(ls -n /proc/[0-9]*/fd | grep -oE "^/proc/[0-9]+|^l.w.* -> pipe:.$1.$" | grep -oE "[0-9]+$|^l"); do
    case $word in
      l) writers="$writers $owner"; walk_newer "$owner" ;;
      *) owner=$word ;;
    esac
  done
}
walk_marked() {
  [ $source = proc ] || return
  walk_matching environ "$1="
  [ -z "$2" ] || for attempt in 1 2; do walk_matching limits " $2 "; done
  [ -z "$3" ] || walk_writers "$3"
}`;

/**
 * Returns the command that runs a helper script. The script ignores the signals that are meant for a program
 * in the same process group, and finds the system's tools whatever the caller's PATH. Their output does not
 * depend on the caller's language or preferences.
 */
export function shellCommand(
  script: string,
  args: readonly string[],
  options?: Deno.CommandOptions,
): Deno.Command {
  const preamble = "trap '' HUP INT QUIT TERM USR1 USR2 ALRM; PATH=/usr/bin:/bin:$PATH";
  return new Deno.Command(SHELL, {
    args: ["-c", `${preamble}\n${script}`, "lock-guard", ...args],
    // With this style, a newline in the name of an open file cannot forge a line of `ls`.
    env: { LC_ALL: "C", QUOTING_STYLE: "escape" },
    stdin: "null",
    stdout: "piped",
    stderr: "null",
    ...options,
  });
}

/** Runs a helper script. Returns its output, or undefined if it fails. */
export function runShellSync(script: string, args: readonly string[]): string | undefined {
  try {
    const { success, stdout } = shellCommand(script, args).outputSync();
    return success ? new TextDecoder().decode(stdout) : undefined;
  } catch {
    return undefined; // no shell, or the process limit is reached
  }
}

/** Formats marks as the arguments of `walk_marked`. */
export function formatMarks({ variable, limit = "", pipeInode = "" }: Marks): string[] {
  return [variable, limit, pipeInode];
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
visit() {
  name= daemon=0
  [ $source = proc ] && read -r name < "/proc/$1/comm"
  [ "$session" = "$own_session" ] || daemon=1
  printf '%s\\n' "process $1 $started $daemon $name"
}
walk $1
[ -z "$2" ] || walk_marked "$2" "$3" "$4"
# The link to a process's root is hidden from the same users as its descriptors.
[ -z "$4" ] || for pid in $found; do [ -e "/proc/$pid/root" ] || writers="$writers $pid"; done
for pid in $writers; do echo "writer $pid"; done`;
  try {
    const args = [formatProcessIds(roots), ...marks ? formatMarks(marks) : []];
    const lines = new TextDecoder().decode((await shellCommand(script, args).output()).stdout).split("\n");
    const writers = new Set(lines.filter((line) => line.startsWith("writer ")));
    return lines.flatMap((line) => {
      const [, pid, startTime = "", daemon, name = ""] = /^process (\d+) (\S*) ([01]) (.*)$/s.exec(line) ??
        [];
      if (pid === undefined) return [];
      const mayHavePipe = writers.has(`writer ${pid}`);
      return { pid: Number(pid), startTime, name, mayHavePipe, isDaemon: daemon === "1" };
    });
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
