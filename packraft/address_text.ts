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

/**
 * Whether a host is certain to be loopback: a literal loopback address or "localhost". Any other name, such
 * as 127.example.com, may resolve to another host.
 */
export function isLoopbackHost(host: string): boolean {
  return /^(localhost|::1|(0:){7}1|(::ffff:)?127(\.(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3})$/i.test(host);
}
