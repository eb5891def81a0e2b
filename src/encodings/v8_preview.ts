/**
 * Formats untrusted V8-serialized values without deserializing them.
 *
 * Any writer can store any bytes, and deserializing them is unsafe: resizable buffers exhaust the process's
 * memory mappings, regular expressions take seconds to compile, and map keys can be chosen to collide. This
 * module translates the bytes directly to text, creates none of the objects that they describe, and stops at
 * a length limit.
 *
 * @module
 */
import { runToEnd, type Sliced } from "./sliced.ts";
import { V8Input } from "./v8_input.ts";
import { decodeV8Number } from "./v8_numbers.ts";
import {
  ERROR_CLASS_TAGS,
  ERROR_TAG,
  REG_EXP_FLAGS,
  TAG,
  VIEW_FLAGS_VERSION,
  VIEW_TAGS,
  VIEW_TRACKS_LENGTH,
} from "./v8_tags.ts";
import { MAX_V8_DEPTH } from "./v8_writer.ts";

const MAX_PREVIEW_DEPTH = 100;
/**
 * The allowance of JSON characters per byte of a V8 value. It is more than any value needs, unless the value
 * refers to the same object several times.
 */
export const JSON_CHARACTERS_PER_BYTE = 8;
/**
 * The additional JSON characters that are allowed for repeated references to the same object. Without a
 * limit, 300 bytes could expand to terabytes.
 */
const MAX_REPEATED_CHARACTERS = 200_000;
/**
 * The largest BigInt that a preview shows in decimal. Conversion to decimal takes superlinear time, so larger
 * ones are shown by their size.
 */
const MAX_BIGINT_BYTES = 256;
/**
 * How many bytes of each byte array a preview shows by default. In a short preview, one array must leave
 * space for the fields after it.
 */
const SHORT_BUFFER_BYTES = 64;
const BUFFER_BYTES_PER_SLICE = 2 * 1024;
const MAX_BYTES_PER_CHARACTER = 4;
const CHARACTERS_PER_SLICE = 8 * 1024;
const OMITTED_FIELDS_PER_SLICE = 1024;
const PAGE_LENGTH = 512;
const JSON_LITERALS = new Map<number, string>([[TAG.null, "null"], [TAG.true, "true"], [TAG.false, "false"]]);

/**
 * The value in JavaScript-like notation, truncated with "…" after `maxLength` characters. Accepts any bytes.
 */
export function previewV8(bytes: Uint8Array, maxLength: number): string {
  return runToEnd(previewV8InSlices(bytes, maxLength));
}

/** The interruptible form of {@linkcode previewV8}. It shows up to `maxBufferBytes` of each byte array. */
export function* previewV8InSlices(
  bytes: Uint8Array,
  maxLength: number,
  maxBufferBytes = SHORT_BUFFER_BYTES,
): Sliced<string> {
  const output = new Output();
  try {
    yield* new Formatter(bytes, output, maxLength, "preview", maxBufferBytes).run();
    return output.slice();
  } catch (error) {
    if (error instanceof LimitError) return `${output.slice().toWellFormed()}…`;
    return `(${bytes.length} bytes, no preview available)`;
  }
}

/**
 * The value as JSON text; undefined if it is malformed, or JSON cannot represent it in `maxLength`
 * characters. Like `JSON.stringify`, it omits a field that is `undefined`, and writes null for such an array
 * item.
 */
export function formatV8AsJson(bytes: Uint8Array, maxLength = maxJsonLength(bytes)): string | undefined {
  return runToEnd(formatV8AsJsonInSlices(bytes, maxLength))?.json;
}

/**
 * The interruptible form of {@linkcode formatV8AsJson}, which also tells whether the JSON is exact.
 *
 * `isLossy` means that writing the JSON back would store a different value. That is so if the value has a
 * Date, an `undefined`, one object in two places, or -0, which `JSON.stringify` turns into 0.
 *
 * @param isoDates writes a valid Date as its ISO string
 */
export function* formatV8AsJsonInSlices(
  bytes: Uint8Array,
  maxLength: number,
  isoDates = false,
): Sliced<{ json: string; isLossy: boolean } | undefined> {
  const output = new Output();
  try {
    const formatter = new Formatter(bytes, output, maxLength, isoDates ? "jsonWithDates" : "json");
    yield* formatter.run();
    return { json: output.slice(), isLossy: formatter.isLossy };
  } catch {
    return undefined;
  }
}

/**
 * The whole value as text: a string as it is, a number or bigint in decimal, and anything else as JSON.
 * Returns undefined if there is no such form, as for a Map.
 */
export function formatV8AsText(bytes: Uint8Array): string | undefined {
  return decodeV8String(bytes) ??
    formatV8AsJson(bytes) ??
    decodeV8Number(bytes)?.toString();
}

/**
 * The most characters of JSON that a V8 value may expand to, including an allowance for repeated references.
 * `formatWithValue` omits that allowance by default, to keep a page of many values small.
 */
export function maxJsonLength(bytes: Uint8Array): number {
  return JSON_CHARACTERS_PER_BYTE * bytes.length + MAX_REPEATED_CHARACTERS;
}

/** Returns undefined unless the bytes encode a string. */
export function decodeV8String(bytes: Uint8Array): string | undefined {
  try {
    const input = new V8Input(bytes);
    return input.text(input.tag());
  } catch {
    return undefined;
  }
}

class LimitError extends Error {}

/**
 * The formatted text so far. It is kept in pages of equal length, so that the cost of `slice` does not depend
 * on how many appends produced the text.
 */
class Output {
  length = 0;
  readonly #pages: string[] = [];
  #tail = "";

  append(text: string): void {
    this.length += text.length;
    // Use > and not >=, so that a page is always shorter than `#tail`. V8 concatenates strings lazily.
    // Slicing off a part makes it join (flatten) the pieces now, but slicing the whole string does not, and
    // flattening all pages at the end would be slow.
    for (this.#tail += text; this.#tail.length > PAGE_LENGTH; this.#tail = this.#tail.slice(PAGE_LENGTH)) {
      this.#pages.push(this.#tail.slice(0, PAGE_LENGTH));
    }
  }

  slice(start = 0, end = this.length): string {
    let text = "";
    for (let at = start - start % PAGE_LENGTH; at < end; at += PAGE_LENGTH) {
      text += (this.#pages[at / PAGE_LENGTH] ?? this.#tail).slice(Math.max(0, start - at), end - at);
    }
    return text;
  }
}

/**
 * The target of a V8 back-reference. For an object, it is the range of the output that shows the object,
 * without `end` while that is incomplete. For a buffer, it is the contents.
 */
type Referent = { readonly start: number; end?: number } | Uint8Array;

/**
 * A piece of formatting work. It yields undefined where it may be interrupted, or a nested task that must
 * finish before it continues.
 */
type Task = Generator<Task | undefined, void, void>;

class Formatter {
  isLossy = false;
  readonly #input: V8Input;
  readonly #output: Output;
  readonly #json: boolean;
  readonly #isoDates: boolean;
  readonly #maxBufferBytes: number;
  /** The space inside brackets and after separators. */
  readonly #space: string;
  /** The targets of back-references, indexed by V8's object id. */
  readonly #referents: Referent[] = [];
  #remaining: number;
  #depth = 0;
  #sliceStart = 0;
  #omittedFields = 0;

  constructor(
    bytes: Uint8Array,
    output: Output,
    maxLength: number,
    notation: "json" | "jsonWithDates" | "preview",
    maxBufferBytes = 0,
  ) {
    this.#input = new V8Input(bytes);
    this.#output = output;
    this.#remaining = maxLength;
    this.#maxBufferBytes = maxBufferBytes;
    this.#json = notation !== "preview";
    this.#isoDates = notation === "jsonWithDates";
    this.#space = this.#json ? "" : " ";
  }

  /**
   * Formats the whole value. It keeps its own stack of tasks, because nested generators for a deeply nested
   * value would overflow the call stack.
   */
  *run(): Sliced {
    const stack = [this.value()];
    for (let task = stack.at(-1); task !== undefined; task = stack.at(-1)) {
      const step = task.next();
      if (step.done) stack.pop();
      else if (step.value === undefined) yield;
      else stack.push(step.value);
    }
  }

  /**
   * Formats the next value of the input. Every value writes at least one character, so the length limit
   * bounds the work, apart from omitted fields.
   */
  *value(tag = this.#input.tag()): Task {
    if (this.#output.length - this.#sliceStart >= CHARACTERS_PER_SLICE) {
      this.#sliceStart = this.#output.length;
      yield;
    }
    const input = this.#input;
    switch (tag) {
      case TAG.undefined:
        this.isLossy = true;
        return this.#json && this.#depth > 0 ? this.#write("null") : this.#writeNonJson("undefined");
      case TAG.hole:
        return this.#writeNonJson("<empty>");
      case TAG.bigint:
        return this.#writeNonJson(this.#readBigInt());
      case TAG.reference:
        this.isLossy = true;
        return yield* this.#reference();
      case TAG.buffer:
      case TAG.resizableBuffer: {
        const byteLength = input.varint();
        if (tag === TAG.resizableBuffer) input.varint();
        const contents = input.view(byteLength);
        this.#referents.push(contents);
        return yield* this.#buffer(contents);
      }
    }
    const literal = JSON_LITERALS.get(tag);
    if (literal !== undefined) return this.#write(literal);
    const scalar = this.#readScalar(tag);
    if (scalar === undefined) {
      if (this.#depth++ > (this.#json ? MAX_V8_DEPTH : MAX_PREVIEW_DEPTH)) throw new LimitError();
      const referent = this.#addReferent();
      yield this.#object(tag);
      referent.end = this.#output.length;
      this.#depth--;
    } else if (Object.is(scalar, -0)) {
      this.isLossy = true;
      this.#write("-0");
    } else if (typeof scalar === "number" && !Number.isFinite(scalar)) this.#writeNonJson(`${scalar}`);
    else this.#write(JSON.stringify(scalar));
  }

  #addReferent(): { end?: number } {
    const referent: Referent = { start: this.#output.length, end: undefined };
    this.#referents.push(referent);
    return referent;
  }

  *#reference(): Task {
    const referent = this.#referents[this.#input.varint()];
    if (referent === undefined) throw this.#input.malformed("dangling reference");
    if (referent instanceof Uint8Array) yield* this.#buffer(referent);
    else if (referent.end === undefined) this.#writeNonJson("[Circular]");
    else this.#write(this.#output.slice(referent.start, referent.end));
  }

  *#object(tag: number): Task {
    const input = this.#input;
    switch (tag) {
      case TAG.object:
        return yield* this.#items("{", "}", TAG.objectEnd, (tag) => {
          const name = this.#readName(tag);
          if (!this.#json || !input.skipTag(TAG.undefined)) return this.#property(name);
          this.isLossy = true;
          return undefined;
        });
      case TAG.denseArray:
      case TAG.sparseArray:
        return yield* this.#array(tag === TAG.denseArray);
      case TAG.map:
        this.#writeNonJson("Map ");
        return yield* this.#items("{", "}", TAG.mapEnd, (tag) => this.#mapEntry(tag));
      case TAG.set:
        this.#writeNonJson("Set ");
        return yield* this.#items("{", "}", TAG.setEnd, (tag) => this.value(tag));
      case TAG.date: {
        const iso: string | null = new Date(input.double()).toJSON();
        if (iso === null || !this.#isoDates) return this.#writeNonJson(iso ?? "Invalid Date");
        this.isLossy = true;
        return this.#write(`"${iso}"`);
      }
      case TAG.trueObject:
      case TAG.falseObject:
        return this.#writeNonJson(`[Boolean: ${tag === TAG.trueObject}]`);
      case TAG.numberObject:
        return this.#writeNonJson(`[Number: ${input.double()}]`);
      case TAG.bigintObject:
        return this.#writeNonJson(`[BigInt: ${this.#readBigInt()}]`);
      case TAG.stringObject:
        return this.#writeNonJson(`[String: ${JSON.stringify(this.#readName())}]`);
      case TAG.regExp: {
        const source = this.#readName();
        const flags = input.varint();
        return this.#writeNonJson(
          `/${source}/${REG_EXP_FLAGS.filter((_, bit) => flags >> bit & 1).join("")}`,
        );
      }
      case TAG.error:
        return yield* this.#error();
    }
    throw input.malformed(`unsupported tag ${tag}`);
  }

  *#mapEntry(tag: number): Task {
    yield* this.value(tag);
    this.#write(" => ");
    yield* this.value();
  }

  /** @param formatItem returns the work that writes an item, or undefined to omit it */
  *#items(
    open: string,
    close: string,
    endTag: number,
    formatItem: (tag: number) => Task | undefined,
  ): Task {
    let separator = "";
    this.#write(open);
    for (let tag = this.#input.tag(); tag !== endTag; tag = this.#input.tag()) {
      const item = formatItem(tag);
      if (item === undefined) {
        // The formatter normally yields after a certain amount of output. Omitted fields take time but
        // produce no output, so count them and yield here too.
        if (++this.#omittedFields % OMITTED_FIELDS_PER_SLICE === 0) yield;
        continue;
      }
      this.#write(separator + this.#space);
      yield* item;
      separator = ",";
    }
    this.#input.varint(); // skip the item count
    this.#write(separator === "" ? close : this.#space + close);
  }

  /**
   * Formats an array in V8's dense or sparse format. V8 also uses the sparse format, index-value pairs, for
   * arrays that no longer have holes.
   */
  *#array(dense: boolean): Task {
    const length = this.#input.varint();
    let count = 0;
    yield* this.#items("[", "]", dense ? TAG.denseArrayEnd : TAG.sparseArrayEnd, (tag) => {
      const name = dense && count < length ? undefined : this.#readName(tag);
      if (name !== undefined && name !== `${count}`) {
        this.#writeNonJson("");
        return this.#property(name);
      }
      count++;
      return name === undefined ? this.value(tag) : this.value();
    });
    if (this.#input.varint() !== count) this.#writeNonJson(` (length ${length})`);
  }

  *#property(name: string): Task {
    this.#write(`${!this.#json && /^\w+$/.test(name) ? name : JSON.stringify(name)}:${this.#space}`);
    yield* this.value();
  }

  /**
   * Formats an ArrayBuffer or, if a view follows it in the input, that view. A typed array is serialized as
   * its buffer followed by a view.
   */
  *#buffer(contents: Uint8Array): Task {
    const input = this.#input;
    if (!input.skipTag(TAG.view)) return yield* this.#bytes("ArrayBuffer", contents);
    const tag = input.byte();
    const offset = input.varint();
    const length = input.varint();
    const flags = input.version >= VIEW_FLAGS_VERSION ? input.varint() : 0;
    const end = flags & VIEW_TRACKS_LENGTH ? undefined : offset + length;
    const referent = this.#addReferent();
    yield* this.#bytes(findName(VIEW_TAGS, tag) ?? "TypedArray", contents.subarray(offset, end));
    referent.end = this.#output.length;
  }

  *#bytes(typeName: string, bytes: Uint8Array): Task {
    this.#writeNonJson(`${typeName} <`);
    const shown = bytes.subarray(0, this.#maxBufferBytes);
    for (let start = 0; start < shown.length; start += BUFFER_BYTES_PER_SLICE) {
      if (start > 0) {
        this.#write(" ");
        yield;
      }
      const part = shown.subarray(start, start + BUFFER_BYTES_PER_SLICE);
      this.#write(part.toHex().replaceAll(/..(?!$)/g, "$& "));
    }
    this.#write(shown.length < bytes.length ? ` … ${bytes.length} B>` : ">");
  }

  *#error(): Task {
    const input = this.#input;
    let tag = input.tag();
    const name = findName(ERROR_CLASS_TAGS, tag);
    if (name !== undefined) tag = input.tag();
    this.#writeNonJson(`[${name ?? "Error"}`);
    for (let hasStack = false; tag !== ERROR_TAG.end; tag = input.tag()) {
      if (tag === ERROR_TAG.message) this.#write(`: ${this.#readName()}`);
      else if (tag === ERROR_TAG.cause) {
        this.#write(", cause: ");
        yield* this.value();
      } else if (tag === ERROR_TAG.stack && !hasStack) {
        // Allow only one stack. Stacks are skipped without output, so the limit on output would not stop an
        // input that repeats them.
        hasStack = true;
        input.text(input.tag(), 0);
      } else throw input.malformed(`unexpected tag ${tag} in an error`);
    }
    this.#write("]");
  }

  /** A number, or enough of a string to reach the length limit; undefined for any other tag. */
  #readScalar(tag: number): string | number | bigint | undefined {
    if (tag === TAG.bigint) return undefined;
    return this.#input.number(tag) ?? this.#input.text(tag, MAX_BYTES_PER_CHARACTER * (this.#remaining + 1));
  }

  #readName(tag = this.#input.tag()): string {
    const name = this.#readScalar(tag);
    if (name === undefined) throw this.#input.malformed("expected a string or a number");
    return `${name}`;
  }

  #readBigInt(): string {
    const header = this.#input.varint();
    const byteLength = Math.floor(header / 2);
    if (byteLength <= MAX_BIGINT_BYTES) return `${this.#input.bigint(header)}n`;
    return `BigInt <${this.#input.view(byteLength).length} B>`;
  }

  #writeNonJson(text: string): void {
    if (this.#json) throw new TypeError("not representable as JSON");
    this.#write(text);
  }

  #write(text: string): void {
    this.#output.append(text.slice(0, this.#remaining));
    this.#remaining -= text.length;
    if (this.#remaining < 0) throw new LimitError();
  }
}

function findName(tags: Readonly<Record<string, number>>, tag: number): string | undefined {
  return Object.keys(tags).find((name) => tags[name] === tag);
}
