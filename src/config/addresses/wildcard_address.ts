/**
 * Detects wildcard addresses. A node can bind to one but must not advertise it, because peers would connect
 * to themselves.
 *
 * @module
 */

/** Matches `0.0.0.0`, `::` and their alternative spellings. `host` has no brackets. */
export function isWildcardAddress(host: string): boolean {
  return host.includes(":") ? /^[0:]+(ffff:)?[0:.]*$/i.test(host) : /^0+(\.0+){0,3}$/.test(host);
}
