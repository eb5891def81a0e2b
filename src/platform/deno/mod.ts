/**
 * Nodes on this machine, with the sockets, files and clocks of Deno.
 *
 * @module
 */
export { type LineLog, lineLog } from "./line_log.ts";
export { type LogFormat, logLine } from "./log_formats.ts";
export { followFiles, readPrivateText, replacePrivateText, targetOf } from "./fs/private_files.ts";
export { followedAccess } from "./token_access.ts";
export { type DenoVersionError, requireDenoVersion, untestedDenoWarning } from "./deno_version.ts";
export { machineBytes } from "./host_info.ts";
export { isAddress } from "./net/host_names.ts";
export { DenoFileSystem } from "./fs/deno_file_system.ts";
export type { ListenError, ListenErrorCode } from "./net/listen.ts";
export type { CredentialsErrorCode } from "./tls/credentials.ts";
