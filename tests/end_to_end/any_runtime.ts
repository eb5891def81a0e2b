/**
 * Writes a value of each type with `openKv` and reads those written by other runtimes. Runs on Deno, Node and
 * Bun:
 *
 * ```sh
 * node any_runtime.js ADDRESS OWN_NAME OTHER_NAME...
 * ```
 */
import { deepStrictEqual } from "node:assert/strict";
import process from "node:process";
import * as v8 from "node:v8";
import { encodeV8, openKv } from "../../src/client/mod.ts";
import { storedValues } from "../support/formats/v8_values.ts";

const [address = "", own = "", ...others] = process.argv.slice(2);
// Compare serialized bytes, because runtimes disagree on deep equality (of invalid dates, for example).
const kv = await openKv(address);
for (const [name, value] of Object.entries(storedValues())) {
  await kv.set(["values", own, name], [value]); // a bare Uint8Array would bypass V8 serialization
  // Bun's `node:v8` uses a different format.
  if (process.versions.bun !== undefined) continue;
  const deserializer = new v8.Deserializer(encodeV8(value));
  deserializer.readHeader();
  deepStrictEqual(encodeV8(deserializer.readValue()), encodeV8(value), name);
}
for (const writer of [own, ...others]) {
  const values: Record<string, unknown> = {};
  for await (const { key, value } of kv.list({ prefix: ["values", writer] })) values[String(key[2])] = value;
  const expected = storedValues();
  for (const name of Object.keys(expected)) {
    deepStrictEqual(encodeV8(values[name]), encodeV8([expected[name]]), `${name} of ${writer}`);
  }
  console.log(`${own} reads what ${writer} wrote`);
}
kv.close();
