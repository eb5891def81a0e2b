/**
 * Splits the work on a large response, so that it does not block the event loop.
 *
 * @module
 */
import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Sliced } from "../../encodings/mod.ts";
import { runInBudget } from "../limits/slicing.ts";
import type { ConnectionHandle } from "../message.ts";

export type Bytes = Uint8Array<ArrayBuffer>;
/** The fields of a message, as `create` takes them. */
export type Init = Record<string, unknown>;

/** Each is less than a millisecond of work. */
const SLICE_BYTES = 32 * 1024;
const SLICE_ITEMS = 128;
/** Covers the numbers and field names of a message. */
const OBJECT_BYTES = 128;

export async function mapInSlices<Item, Result>(
  connection: ConnectionHandle,
  items: readonly Item[],
  convert: (item: Item) => Result,
): Promise<Result[]> {
  const results = items.slice(0, SLICE_ITEMS).map(convert);
  for (let at = SLICE_ITEMS; at < items.length; at += SLICE_ITEMS) {
    await runInBudget(connection, () => results.push(...items.slice(at, at + SLICE_ITEMS).map(convert)));
  }
  return results;
}

/** The approximate encoded size. Stops counting once it exceeds `maxBytes`. */
export function estimateBytes(value: unknown, maxBytes = Infinity): number {
  if (typeof value !== "object" || value === null) return 0;
  if (value instanceof Uint8Array) return value.length + 8;
  let sizeBytes = OBJECT_BYTES;
  for (const child of Array.isArray(value) ? value : Object.values(value)) {
    if ((sizeBytes += estimateBytes(child, maxBytes)) > maxBytes) break;
  }
  return sizeBytes;
}

export function isLarge(value: unknown): boolean {
  return estimateBytes(value, SLICE_BYTES) > SLICE_BYTES;
}

/** Groups consecutive items. An item above `maxBytes` is a group of its own. */
export function* groupBySize<Item>(items: readonly Item[], maxBytes = SLICE_BYTES): Generator<Item[]> {
  let group: Item[] = [];
  let groupBytes = 0;
  for (const item of items) {
    const itemBytes = estimateBytes(item, maxBytes);
    if (group.length > 0 && groupBytes + itemBytes > maxBytes) {
      yield group;
      [group, groupBytes] = [[], 0];
    }
    group.push(item);
    groupBytes += itemBytes;
  }
  if (group.length > 0) yield group;
}

/** Separates the large lists and child messages from the fields that can be encoded in one step. */
export function splitMessage(schema: DescMessage, message: Init) {
  const rest = { ...message };
  const large: { field: DescField; items: Init[] }[] = [];
  for (const field of schema.fields) {
    const value = message[field.localName];
    if (field.fieldKind === "scalar" || !isLarge(value)) continue;
    delete rest[field.localName];
    large.push({ field, items: Array.isArray(value) ? value : [value as Init] });
  }
  return { rest, large };
}

export function countBytes(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

export function* joinParts(parts: readonly Uint8Array[]): Sliced<Bytes> {
  const whole = new Uint8Array(countBytes(parts));
  let offset = 0;
  for (const part of parts) {
    whole.set(part, offset);
    offset += part.length;
    yield;
  }
  return whole;
}
