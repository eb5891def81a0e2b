/** Normalizes results so that two stores can be compared. */
const INSPECT = { depth: 20, iterableLimit: 1_000, strAbbreviateSize: 10_000, sorted: true } as const;

/** Replaces each versionstamp with its rank, because the actual values differ between stores. */
export function normalizeVersions(value: unknown): unknown {
  const stamps = [
    ...new Set([...Deno.inspect(value, INSPECT).matchAll(/\b0000[0-9a-f]{16}\b/g)].map(([stamp]) => stamp)),
  ];
  return stamps.toSorted().reduce(
    (text, stamp, i) => text.replaceAll(stamp, `version ${i}`),
    Deno.inspect(value, INSPECT),
  );
}
