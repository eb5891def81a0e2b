/**
 * Normalizes host names without a DNS lookup.
 *
 * @module
 */

/**
 * Converts a host to lower case, and `localhost` to `127.0.0.1`. The result is for comparison only, such as
 * detecting a port conflict between two spellings of one host.
 */
export function normalizeHost(host: string): string {
  const lower = host.toLowerCase();
  return lower === "localhost" ? "127.0.0.1" : lower;
}

/** Puts an IPv6 address in brackets, so that a port can follow. */
export function formatHost(host: string): string {
  return host.includes(":") ? `[${host}]` : host;
}
