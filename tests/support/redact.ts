/**
 * Makes the output of real nodes deterministic, for golden files. Replaces each of `values` with `<its name>`, so the
 * golden file still shows which value appeared where. Then replaces loopback ports, dates and 128-bit ids.
 */
export function redact(
  text: string,
  values: Readonly<Record<string, string | number | RegExp>> = {},
): string {
  for (const [name, value] of Object.entries(values)) {
    text = text.replaceAll(
      typeof value === "number" ? new RegExp(`\\b${value}\\b`, "g") : value,
      `<${name}>`,
    );
  }
  return text
    .replaceAll(/(?<=(127\.0\.0\.1|localhost):)\d+/g, "<port>")
    .replaceAll(/\d{4}-\d\d-\d\d([T ]\d\d[\d:.-]*\dZ?)?|\w{3} +\d+ [\d:]{8} \d{4} GMT/g, "<date>")
    .replaceAll(/\b[0-9a-f]{32}\b/g, "<id>");
}

/** For messages whose log indexes, sizes or durations depend on timing. */
export const NUMBERS = { n: /\b\d+\b/g };
