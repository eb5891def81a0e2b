/**
 * The Deno permissions shared by the tasks and the executable: network, files, free disk space and
 * subprocesses. A node drops those it does not need, and `drafty permissions` prints a minimal set.
 *
 * @module
 */

/** Every environment variable that the program reads or sets. */
export const VARIABLES = [
  "DRAFTY_*",
  "HOME",
  "JOURNAL_STREAM",
  "XDG_STATE_HOME",
];

export const PERMISSIONS = [
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-run",
  `--allow-env=${VARIABLES.join(",")}`,
  "--allow-sys=hostname,statfs,systemMemoryInfo",
] as const;
