/**
 * Writes to a store of pairs, without a state machine around it.
 *
 * @module
 */
import { ByteWriter, PAIR } from "../../packraft/mod.ts";
import type { PairStore } from "../../src/kv/engine/entry_store.ts";
import { digestOf } from "../../src/state_machine/mod.ts";
import { bytes } from "./commands.ts";

export const NOW = { timeMs: 0, elapsedMs: 0, index: 0, cutoffs: [] };

export function pairOf(key: string, value: Uint8Array): Uint8Array {
  const writer = new ByteWriter();
  PAIR.write(writer, { key: bytes(key), value });
  return writer.finish();
}

export function put(store: PairStore, key: string, value: Uint8Array | string): void {
  const pair = pairOf(key, typeof value === "string" ? bytes(value) : value);
  store.put(pair, digestOf(pair), 1);
}

export function remove(store: PairStore, key: string): boolean {
  return store.delete(bytes(key), NOW);
}

export function putAll(store: PairStore, count: number, valueBytes: number): void {
  for (let key = 0; key < count; key++) put(store, `${key}`, new Uint8Array(valueBytes));
}
