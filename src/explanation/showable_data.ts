/**
 * The data in a value of V8, for whoever wants to show it. Any writer can store any bytes as such a value, and one
 * value must not end a listing or hold it up.
 *
 * Deno also writes objects of its own there, such as a `DOMException`, which nobody else can read. And a value holds an
 * object once, however often it names it, while its text repeats the object each time: 10 KB can make a text of 100 MB.
 *
 * @module
 */
import { decodeV8 } from "../client/mod.ts";

const DATE_CHARACTERS = 24;
/** An error is slow to make, and a writer can choose items that all have the same hash in a map or set. */
const SLOW_PART_WEIGHT = 16;

/** How much of the data its text shows. */
export interface TextLimits {
  /** About how long the whole text may be. */
  readonly characters: number;
  /** The text shows so much of each string or buffer. */
  readonly partCharacters: number;
  /** It shows nothing of what is in the parts at this depth. */
  readonly depth: number;
  /** How many parts are read at most; by default all. A megabyte of them can take ten seconds. */
  readonly parts?: number;
}

/** Stands for a regular expression. To compile one of 5 KB can take seconds, and 400 MB. */
class RegExpText {
  readonly text: string;

  constructor(source: string, flags: string) {
    this.text = `/${source}/${flags}`;
  }

  [Symbol.for("Deno.customInspect")](): string {
    return this.text;
  }
}

/** The data; undefined if the bytes cannot be read here. */
export function readableData(
  value: Uint8Array,
  onPart?: (part: unknown, isItem: boolean) => void,
): { readonly data: unknown } | undefined {
  try {
    return {
      data: decodeV8(value, { makeRegExp: (source, flags) => new RegExpText(source, flags), onPart }),
    };
  } catch {
    return undefined; // also where the data is nested more deeply than the stack allows
  }
}

/** The data, or what to show in its place. */
export function showableData(
  value: Uint8Array,
  limits: TextLimits,
): { readonly data: unknown } | { readonly instead: string } {
  let partsLeft = limits.parts ?? Infinity;
  const read = readableData(value, (part, isItem) => {
    partsLeft -= isItem || part instanceof Error ? SLOW_PART_WEIGHT : 1;
    if (partsLeft < 0) throw new RangeError("too many parts");
  });
  if (partsLeft < 0) return { instead: `(${value.length} bytes, with too many parts to show)` };
  if (read === undefined) return { instead: `(${value.length} bytes, which only their writer can read)` };
  if (isTextWithin(limits, read.data)) return read;
  return { instead: `(${value.length} bytes, with too many repeated parts to show)` };
}

/** A part counts each time that it is named, except within itself: there the text only refers to it. */
function isTextWithin(limits: TextLimits, data: unknown): boolean {
  let left = limits.characters;
  const around = new Set<object>();
  const walk = (part: unknown): boolean => {
    left -= 1 + charactersOf(part, limits);
    if (left < 0) return false;
    if (typeof part !== "object" || part === null) return true;
    if (around.size > limits.depth || around.has(part)) return true;
    around.add(part);
    const isWithin = partsOf(part).every(walk);
    around.delete(part);
    return isWithin;
  };
  return walk(data);
}

/** About how long the text of a part is, without the parts in it. */
function charactersOf(part: unknown, { partCharacters }: TextLimits): number {
  // Decimal digits are slow to make, and none is left out.
  if (typeof part === "bigint" || part instanceof BigInt) return 4 * part.toString(16).length;
  if (typeof part === "string") return Math.min(part.length, partCharacters);
  if (part instanceof String) return part.length; // Deno goes through all its indexes
  if (part instanceof Error) return part.message.length + (part.stack?.length ?? 0);
  if (part instanceof RegExpText) return part.text.length;
  if (ArrayBuffer.isView(part) || part instanceof ArrayBuffer) {
    return Math.min(part.byteLength, partCharacters);
  }
  return part instanceof Date ? DATE_CHARACTERS : 0;
}

function partsOf(data: object): unknown[] {
  if (data instanceof Map) return [...data].flat();
  if (data instanceof Set) return [...data];
  if (data instanceof Error) return [data.cause];
  if (ArrayBuffer.isView(data) || data instanceof String) return [];
  return Array.isArray(data) ? Object.values(data) : Object.entries(data).flat();
}
