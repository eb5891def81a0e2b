/**
 * Platforms and streams with a bug.
 *
 * @module
 */

/** The same as `original`, but for the members of `other`. Its own methods still run on the original. */
export function withOther<Original extends object>(original: Original, other: Partial<Original>): Original {
  return new Proxy(original, {
    get(_, name) {
      const member: unknown = Reflect.get(name in other ? other : original, name);
      return typeof member === "function" ? member.bind(original) : member;
    },
  });
}
