/**
 * Nodes on this machine, with the sockets, files and clocks of Deno.
 *
 * @module
 */
export { startNode } from "./starting.ts";
export {
  freeNameBeside,
  lockForRecovery,
  nameOfDirectory,
  recoverDirectory,
  type Recovery,
  type RecoveryOptions,
  writeBeside,
} from "./recovering.ts";
export { type LineLog, lineLog } from "./line_log.ts";
export { type LogFormat, logLine } from "./log_formats.ts";
export { followFiles, readPrivateText, replacePrivateText, targetOf } from "./private_files.ts";
export { followedAccess } from "./token_access.ts";
export { type DenoVersionError, requireDenoVersion } from "./deno_version.ts";
export { machineBytes } from "./host_facts.ts";
export { isAddress } from "./host_names.ts";
export { DenoFileSystem } from "./deno_file_system.ts";
export type { ListenError, ListenErrorCode } from "./listen.ts";
export type { CredentialsErrorCode } from "./credentials.ts";
