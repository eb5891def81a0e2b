/**
 * What a state machine says about its size. No state depends on these figures, so a wrong one must not end a node:
 * anyone who may read can ask for them.
 *
 * @module
 */

/** One figure as a whole number from 0, which is what the wire carries; 0 if it is missing, no number, or throws. */
export function estimateOf<Name extends string>(
  teller: { readonly [name in Name]?: number },
  name: Name,
): number {
  try {
    const figure = Math.round(Number(teller[name]));
    return figure > 0 ? Math.min(figure, Number.MAX_SAFE_INTEGER) : 0;
  } catch {
    return 0;
  }
}
