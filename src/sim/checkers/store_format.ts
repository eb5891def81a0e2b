/**
 * What the judges of the store compare, in words for whoever reads why a run failed.
 *
 * @module
 */
import type { Outcome } from "./store_model.ts";

export function wordsOfOutcome(outcome: Outcome): string {
  if ("done" in outcome) return outcome.done === 0 ? "done" : `done (${outcome.done} deleted)`;
  if ("failed" in outcome) return `refused (check ${outcome.failed.map((at) => at + 1).join(", ")} failed)`;
  return `refused (${outcome.refused}, at mutation ${outcome.mutation + 1})`;
}

/** Describes pairs given as "key,value,encoding,version,expiresAtMs,lease". */
export function wordsOfPairs(pairs: readonly string[]): string {
  return pairs.map((pair) => {
    const [key = "", value = "", encoding, version, expiresAtMs, lease] = pair.split(",");
    const facts = [encoding, `version ${version}`];
    if (expiresAtMs !== "0") facts.push(`until ${expiresAtMs}`);
    if (lease !== "0") facts.push(`lease ${lease}`);
    return `${shown(key)} = ${shown(value)} (${facts.join(", ")})`;
  }).join(", ") || "nothing";
}

/** Describes changes given as "kind key value, kind key value". */
export function wordsOfChanges(changes: string): string {
  return changes.split(", ").map((change) => {
    const [kind, key = "", value = ""] = change.split(" ");
    return `${kind} ${shown(key)}${value === "" ? "" : ` = ${shown(value)}`}`;
  }).join(", ");
}

/** Shows the bytes as text, if they are text. */
function shown(hex: string): string {
  const text = new TextDecoder().decode(Uint8Array.fromHex(hex));
  return /^[ -~]*$/.test(text) ? JSON.stringify(text) : `0x${hex}`;
}
