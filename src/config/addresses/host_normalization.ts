/**
 * One spelling for the names of a host, as far as that is known without asking a name server.
 *
 * @module
 */

/** For comparing only. Two nodes at `localhost` and `127.0.0.1` cannot have the same port. */
export function plainHostOf(host: string): string {
  const lower = host.toLowerCase();
  return lower === "localhost" ? "127.0.0.1" : lower;
}
