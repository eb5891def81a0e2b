/**
 * A helper for injecting bugs into platforms and streams.
 *
 * @module
 */

/** Returns a proxy of `original` with some members overridden. Methods stay bound to `original`. */
export function withOverrides<Original extends object>(
  original: Original,
  overrides: Partial<Original>,
): Original {
  return new Proxy(original, {
    get(_, name) {
      const member: unknown = Reflect.get(name in overrides ? overrides : original, name);
      return typeof member === "function" ? member.bind(original) : member;
    },
  });
}
