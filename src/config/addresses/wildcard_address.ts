/**
 * The address that stands for all interfaces of a machine. A node may listen there, but a node that connects there
 * finds itself.
 *
 * @module
 */

/**
 * Whether a host, without brackets, is such an address: `0.0.0.0`, `::`, or another spelling that systems accept for
 * it.
 */
export function isAnyAddress(host: string): boolean {
  return host.includes(":") ? /^[0:]+(ffff:)?[0:.]*$/i.test(host) : /^0+(\.0+){0,3}$/.test(host);
}
