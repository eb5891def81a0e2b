/**
 * What drafty may do: the sockets it listens on and connects to, its files and the room on their disk, and (for the demo,
 * which starts nodes) other processes. One list for the tasks, the build and the artefact. A node gives up what it does
 * not need, and `drafty permissions` says with how much less it can begin.
 *
 * @module
 */

/** Each variable that the program reads or sets. */
export const VARIABLES = [
  "DENO_KV_ACCESS_TOKEN",
  "DRAFTY_HISTORY",
  "DRAFTY_PORTS",
  "DRAFTY_TLS_CA",
  "DRAFTY_TLS_CERT",
  "DRAFTY_TLS_KEY",
  "DRAFTY_TOKEN",
  "DRAFTY_TOKEN_FILE",
  "HOME",
  "XDG_STATE_HOME",
];

export const PERMISSIONS = [
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-run",
  `--allow-env=${VARIABLES.join(",")}`,
  "--allow-sys=statfs,systemMemoryInfo",
] as const;
