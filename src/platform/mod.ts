/**
 * The Deno platform: real sockets, files and clocks.
 *
 * @module
 */
export { createLineLog, type LineLog } from "./line_log.ts";
export {
  formatLogLine,
  formatLogRecord,
  type LogFormat,
  type LogRecord,
  parseLogLine,
} from "./log_formats.ts";
export { readPrivateText, replacePrivateText, resolveSymlinks } from "./fs/private_files.ts";
export { watchAccessPolicy } from "./token_access.ts";
export { type DenoVersionError, requireDenoVersion, untestedDenoWarning } from "./deno_version.ts";
export { getProcessLimits, type HostMonitor, startHostMonitor } from "./host_info.ts";
export { isIpAddress, systemLookup } from "./net/host_names.ts";
export { DenoFileSystem, findLockHolder } from "./fs/deno_file_system.ts";
export {
  closePorts,
  ListenError,
  type ListenErrorCode,
  openHttpPort,
  type OpenPorts,
  openPorts,
  PortInUseError,
} from "./net/listen.ts";
export type { CredentialsErrorCode } from "./tls/credentials.ts";
export { freePorts } from "./net/free_ports.ts";
export { DenoPlatform } from "./deno_platform.ts";
export { createDenoTracer } from "./deno_tracer.ts";
export { probeHttp } from "./net/http_probe.ts";
export { loadBuiltIn } from "./built_in_modules.ts";
export { CAN_SEND_SIGNALS, DEVELOPMENT_ONLY_WARNING, IS_WINDOWS, onSignal } from "./operating_system.ts";
export { LOOPBACK_HOSTS } from "./net/proxies.ts";
