/**
 * How `update()` reads a stored value and writes the changed one.
 *
 * The bytes `1.10` may be a version or a number, and nothing in them says which. So the caller's options and
 * the stored encoding decide how a value is read, and its content never does.
 *
 * @module
 */
import { hasPlainKeys } from "../../../packraft/mod.ts";
import {
  defaultEncoding,
  describeKind,
  encodeData,
  type EncodedValue,
  encodeText,
  type Entry,
  type ExpiryOptions,
  isBytes,
  KeyExpiredError,
  RequestError,
} from "../../calls/mod.ts";
import { decodeV8String, describeChangedNumber, formatV8AsJson } from "../../encodings/mod.ts";

const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const USE_TEXT = "pass { text: true } to update it as text";
const USE_PUT = "use get(), and put() with ifVersion";

/**
 * Throws if `update()` would create a key without an expiry in place of one that had one.
 *
 * @param expiring the entry with an expiry that an earlier attempt has read, if any
 */
export function checkLifetime(
  expiring: Entry | undefined,
  current: Entry | undefined,
  options: ExpiryOptions,
): void {
  if (expiring === undefined || current !== undefined) return;
  if ((options.ttlMs ?? options.expiresAt ?? options.lease) !== undefined) return;
  throw new KeyExpiredError({
    problem: `${JSON.stringify(expiring.keyText)} expired or was deleted during the update`,
    denial: "nothingWritten",
    advice: "to create it again, pass ttlMs, expiresAt or lease",
  });
}

/**
 * Computes the value that `update()` writes.
 *
 * @throws {RequestError} if writing the value back would change more than `change` did
 */
export async function applyChange<T>(
  database: string,
  entry: Entry<T> | undefined,
  change: (value: T | undefined) => T | Promise<T>,
  options: { readonly text?: boolean | undefined; readonly json?: boolean | undefined },
): Promise<EncodedValue> {
  if (entry?.encoding === "u64") refuse(entry, "is a 64-bit counter; use increment(), or atomic().sum()");
  // A value stored as raw bytes is written back as raw bytes, even in a database whose default is V8's
  // format, because its other readers expect a Uint8Array.
  const encoding = entry?.encoding === "bytes" ? "bytes" : defaultEncoding(database);

  if (options.text) {
    const changed = await change(entry && readText(entry) as T);
    if (typeof changed === "string") return encodeText(encoding, changed);
    throw new RequestError(
      `with { text: true }, the function must return a string, got ${describeKind(changed)}`,
    );
  }

  if (encoding === "v8") {
    const changed = await change(entry?.json());
    // Reject bytes, since neither way of storing them works. In V8's format, HTTP clients such as curl could
    // not read them. Stored as raw bytes, they would make the next update() fail.
    if (isBytes(changed)) throw new RequestError(`the function returned bytes; ${USE_PUT}`, "notJson");
    return encodeData(encoding, changed);
  }

  if (entry !== undefined && !hasPlainKeys(database) && !options.json) {
    refuse(entry, `is stored as bytes; pass { text: true } or { json: true }, or ${USE_PUT}`);
  }
  const changed = await change(entry && readJson(entry));
  if (typeof changed === "string" && !options.json) {
    throw new RequestError(
      "the function returned a string; pass { text: true } to read and write text, or { json: true } to store it in quotes",
      "notJson",
    );
  }
  return encodeData(encoding, changed);
}

/**
 * Returns an entry's value as a string, or throws a `RequestError` if it is not text. Unlike `entry.text`,
 * this neither replaces invalid UTF-8 nor turns an object into text.
 */
function readText(entry: Entry): string {
  if (entry.encoding === "v8") {
    return decodeV8String(entry.value) ?? refuse(entry, "is not a string; omit { text: true }");
  }
  try {
    return strictDecoder.decode(entry.value);
  } catch {
    refuse(entry, `is not valid UTF-8; ${USE_PUT}`);
  }
}

/**
 * Parses an entry's value as JSON. Unlike `entry.json()`, this throws a `RequestError` for a value that would
 * not survive being written back as JSON.
 */
function readJson<T>(entry: Entry<T>): T {
  // Plain keys (those outside any database) normally hold bytes, but one can hold a V8-serialized value, such
  // as an undelivered queue message.
  const json = entry.encoding === "v8" ? formatV8AsJson(entry.value) : readText(entry);
  if (json === undefined) refuse(entry, `is a JavaScript value that has no JSON form; ${USE_PUT}`);
  let parsed: T;
  try {
    parsed = JSON.parse(json);
  } catch {
    refuse(entry, `is not JSON; ${USE_TEXT}`);
  }
  const problem = describeChangedNumber(json);
  if (problem !== undefined) refuse(entry, `cannot be updated as JSON: ${problem}; ${USE_TEXT}`);
  return parsed;
}

function refuse(entry: Entry, problem: string): never {
  throw new RequestError(`the value of ${JSON.stringify(entry.keyText)} ${problem}`, "notJson");
}
