/**
 * Helpers that write directly to an EntryStore.
 *
 * @module
 */
import { ByteWriter, KEY_VALUE_PAIR } from "../../../packraft/mod.ts";
import type { EntryStore } from "../../../src/kv/engine/entry_store.ts";
import { hashBytes } from "../../../src/state_machine/mod.ts";
import { bytes } from "../../support/kv/commands.ts";

export const NOW = { timeMs: 0, elapsedMs: 0, index: 0, cutoffs: [] };

export function encodeKeyValue(key: string, value: Uint8Array): Uint8Array {
  const writer = new ByteWriter();
  KEY_VALUE_PAIR.write(writer, { key: bytes(key), value });
  return writer.finish();
}

export function put(store: EntryStore, key: string, value: Uint8Array | string): void {
  const encoded = encodeKeyValue(key, typeof value === "string" ? bytes(value) : value);
  store.put(encoded, hashBytes(encoded), 1);
}

export function remove(store: EntryStore, key: string): boolean {
  return store.delete(bytes(key), NOW);
}

export function putAll(store: EntryStore, count: number, valueBytes: number): void {
  for (let key = 0; key < count; key++) put(store, `${key}`, new Uint8Array(valueBytes));
}
