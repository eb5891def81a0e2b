/**
 * Reads a state machine's size estimates defensively. They do not affect the state and any reader can request
 * them, so a bad value must not crash the node.
 *
 * @module
 */

/**
 * Returns a non-negative integer, as the wire format requires; 0 if the property is missing, is NaN or
 * throws.
 */
export function readEstimate<Name extends string>(
  source: { readonly [name in Name]?: number },
  name: Name,
): number {
  try {
    const value = Math.round(Number(source[name]));
    return value > 0 ? Math.min(value, Number.MAX_SAFE_INTEGER) : 0;
  } catch {
    return 0;
  }
}
