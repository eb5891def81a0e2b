/**
 * Checks on the JSON text of requests, for what `JSON.parse` would misread or report badly.
 *
 * @module
 */
import { jsonExcerpt, UsageError } from "./input.ts";
import { stripUtf8Mark, tryDecodeUtf8 } from "../text/mod.ts";

/** The fields that hold a user's own value, in which the last of two fields with one name wins. */
const USER_VALUE_FIELDS = ["json", "result"];

/**
 * Decodes JSON or a number from UTF-8, with or without a byte order mark.
 *
 * @throws {UsageError} that names the encoding, if it is another
 */
export function decodeJsonText(bytes: Uint8Array, location: string): string {
  const encoding = detectWideEncoding(bytes);
  const text = encoding === undefined ? tryDecodeUtf8(stripUtf8Mark(bytes)) : undefined;
  if (text !== undefined) return text;
  throw new UsageError(`${location} is ${encoding ?? "not valid UTF-8"}; convert it to UTF-8`);
}

/**
 * Names the encoding of JSON in UTF-16 or UTF-32. JSON starts with an ASCII character, so the zero bytes at
 * its start tell even without a byte order mark (RFC 4627, section 3).
 */
function detectWideEncoding(bytes: Uint8Array): string | undefined {
  const start = bytes.subarray(0, 4).toHex();
  if (/^(0000feff|fffe0000|000000(?!00)..|(?!00)..000000)/.test(start)) return "UTF-32";
  return /^(feff|fffe|00(?!00)..|(?!00)..00)/.test(start) ? "UTF-16" : undefined;
}

/**
 * Throws if an object of a request has the same field twice. `JSON.parse` would drop the first, which may be
 * a transaction's checks.
 *
 * @param json valid JSON
 */
export function checkRepeatedFields(json: string, location: string): void {
  // For each depth, where the object that last had each name starts. A set per object would be slower.
  const lastObjects: Map<string, number>[] = [];
  const enclosing: number[] = [];
  let userValueDepth = Infinity;
  for (let at = 0, stringAt = 0, stringEnd = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '"') {
      for (stringAt = at++; json[at] !== '"'; at++) if (json[at] === "\\") at++;
      stringEnd = at + 1;
    } else if (character === "{") enclosing.push(at);
    else if (character === "}") {
      if (enclosing.length === userValueDepth) userValueDepth = Infinity;
      enclosing.pop();
    } else if (character === ":" && enclosing.length <= userValueDepth) {
      const quoted = json.slice(stringAt, stringEnd);
      const name = quoted.includes("\\") ? JSON.parse(quoted) : quoted.slice(1, -1);
      const [objects, object] = [lastObjects[enclosing.length] ??= new Map(), enclosing.at(-1)!];
      if (objects.get(name) === object) {
        throw new UsageError(`${location}: the field ${jsonExcerpt(name)} is repeated; specify it once`);
      }
      objects.set(name, object);
      userValueDepth = USER_VALUE_FIELDS.includes(name) ? enclosing.length : Infinity;
    }
  }
}
