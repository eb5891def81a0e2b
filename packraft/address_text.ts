/**
 * The text form of addresses, shared by the configuration, the client and the CLI.
 *
 * @module
 */

/** The client port to use if an address does not specify one. */
export const DEFAULT_CLIENT_PORT = 9_001;

/**
 * Splits `HOST[:PORT...]`, where an IPv6 address needs brackets. Returns undefined for any other syntax. The
 * caller checks the number of ports and their range.
 */
export function splitAddress(text: string): { host: string; ports: number[] } | undefined {
  const [, bracketed, plain, ports = ""] = /^(?:\[([^\]]+)\]|([^:=@\s]+))((?::\d+)*)$/.exec(text.trim()) ??
    [];
  const host = bracketed ?? plain;
  return host === undefined ? undefined : { host, ports: ports.split(":").slice(1).map(Number) };
}
