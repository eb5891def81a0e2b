/**
 * Nodes on this machine, with the sockets, files and clocks of Deno.
 *
 * @module
 */
export { type LineLog, lineLog } from "./line_log.ts";
export { formatLogRecord, type LogFormat, logLine, type LogRecord, parseLogLine } from "./log_formats.ts";
export { followFiles, readPrivateText, replacePrivateText, targetOf } from "./fs/private_files.ts";
export { followedAccess, loadSha256 } from "./token_access.ts";
export { type DenoVersionError, requireDenoVersion, untestedDenoWarning } from "./deno_version.ts";
export { hostFactsOf, machineBytes } from "./host_info.ts";
export { isAddress, systemLookup } from "./net/host_names.ts";
export { DenoFileSystem, holderOf } from "./fs/deno_file_system.ts";
export {
  closePorts,
  ListenError,
  type ListenErrorCode,
  listenErrorOf,
  type OpenPorts,
  openPorts,
  PortInUseError,
} from "./net/listen.ts";
export type { CredentialsErrorCode } from "./tls/credentials.ts";
export { freePorts } from "./net/free_ports.ts";
export { within } from "./timeout.ts";
export { type ConnectionServer, connectionServer } from "./workarounds/http_server.ts";
export { acceptAll, failureOf } from "./net/accepting_port.ts";
export { closeQuietly } from "./net/socket_stream.ts";
export { type SecureSocket, type ServerCertificate, TlsAcceptor } from "./tls/tls_acceptor.ts";
export { DenoPlatform } from "./deno_platform.ts";
export { denoTracer } from "./deno_tracer.ts";
