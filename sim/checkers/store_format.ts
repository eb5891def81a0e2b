/**
 * Formats store results for violation messages.
 *
 * @module
 */
import type { Outcome } from "./store_model.ts";

export function formatOutcome(outcome: Outcome): string {
  if ("done" in outcome) return outcome.done === 0 ? "done" : `done (${outcome.done} deleted)`;
  if ("lock" in outcome) return `done (${outcome.lock})`;
  if ("failed" in outcome) return `rejected (check ${outcome.failed.map((at) => at + 1).join(", ")} failed)`;
  return `rejected (${outcome.rejected}, at mutation ${outcome.mutation + 1})`;
}

/** Formats entries given as "key,value,encoding,version,expiresAtMs,lease". */
export function formatEntries(entries: readonly string[]): string {
  return entries.map((entry) => {
    const [key = "", value = "", encoding, version, expiresAtMs, lease] = entry.split(",");
    const details = [encoding, `version ${version}`];
    if (expiresAtMs !== "0") details.push(`expires at ${expiresAtMs}`);
    if (lease !== "0") details.push(`lease ${lease}`);
    return `${formatHex(key)} = ${formatHex(value)} (${details.join(", ")})`;
  }).join(", ") || "nothing";
}

/** Formats changes given as "kind key value, kind key value". */
export function formatChanges(changes: string): string {
  return changes.split(", ").map((change) => {
    const [kind, key = "", value = ""] = change.split(" ");
    return `${kind} ${formatHex(key)}${value === "" ? "" : ` = ${formatHex(value)}`}`;
  }).join(", ");
}

/** Quoted text if the bytes are printable ASCII, otherwise hex. */
function formatHex(hex: string): string {
  const text = new TextDecoder().decode(Uint8Array.fromHex(hex));
  return /^[ -~]*$/.test(text) ? JSON.stringify(text) : `0x${hex}`;
}
