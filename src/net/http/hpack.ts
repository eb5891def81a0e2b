/**
 * HPACK (RFC 7541), on the static table and Huffman code of `hpack.js`. The package's codec cannot be loaded
 * without permission to read the environment, which nodes do not have (docs/internals/design/http.md).
 *
 * @module
 */
import huffman from "hpack.js/huffman";
import staticTable from "hpack.js/static-table";
import { ByteWriter } from "../../../packraft/mod.ts";
import type { Fields } from "./message.ts";
import { decodeLatin1, FIELD_OVERHEAD_BYTES, MAX_HEADER_BYTES, writeLatin1 } from "./fields.ts";
import { ConnectionFailure } from "./http2_frames.ts";

export interface Field {
  readonly name: string;
  readonly value: string;
  /**
   * Whether the field is known to be a valid HTTP/2 field that is not a pseudo-header. The session sets it,
   * so that a field in the HPACK table is validated only once.
   */
  isRegular?: boolean;
}

/** The default of SETTINGS_HEADER_TABLE_SIZE. */
const MAX_TABLE_BYTES = 4_096;
const STATIC_TABLE: readonly Field[] = staticTable.table.map(({ name, value }: Field) => ({
  name,
  value,
  isRegular: false,
}));
const STATIC_INDEXES = new Map(STATIC_TABLE.map(({ name }, i) => [name, i + 1]));

/**
 * The leading bit of an indexed field (RFC 7541, section 6). The next constants are those of the other
 * representations, and of a Huffman-coded string (section 5.2). An integer fills the bits below the leading
 * bit.
 */
const INDEXED = 0x80;
const INCREMENTAL = 0x40;
export const SIZE_UPDATE = 0x20;
const NEVER_INDEXED = 0x10;
const HUFFMAN = 0x80;

const END_OF_STRING = 256;
export const STATUS_200 = INDEXED | 8;
/** `HUFFMAN_TREE[node + bit]` is the next node, or the complement of a symbol. The root is 0. */
const HUFFMAN_TREE = buildHuffmanTree(huffman.encode);
const symbols = new ByteWriter();

export class HpackDecoder {
  /** HPACK's dynamic table, newest field first. */
  readonly #table: Field[] = [];
  #tableBytes = 0;
  #maxTableBytes = MAX_TABLE_BYTES;

  /**
   * Decodes a field block. Fields beyond `MAX_HEADER_BYTES` are counted and update the table, but are not
   * returned.
   *
   * @throws {ConnectionFailure}
   */
  decode(block: Uint8Array): { readonly fields: readonly Field[]; readonly sizeBytes: number } {
    const fields: Field[] = [];
    let sizeBytes = 0;
    for (const reader = new BlockReader(block); !reader.isAtEnd;) {
      const first = reader.peek();
      if (first >= SIZE_UPDATE && first < INCREMENTAL) {
        this.#maxTableBytes = reader.integer(SIZE_UPDATE);
        if (sizeBytes > 0 || this.#maxTableBytes > MAX_TABLE_BYTES) throw invalid("table size update");
        this.#evict();
        continue;
      }
      const field = first >= INDEXED
        ? this.#lookUp(reader.integer(INDEXED))
        : this.#readLiteral(reader, first >= INCREMENTAL);
      sizeBytes += measureField(field);
      if (sizeBytes <= MAX_HEADER_BYTES) fields.push(field);
    }
    return { fields, sizeBytes };
  }

  #readLiteral(reader: BlockReader, isIncremental: boolean): Field {
    const index = reader.integer(isIncremental ? INCREMENTAL : NEVER_INDEXED);
    const field = {
      name: index === 0 ? reader.string() : this.#lookUp(index).name,
      value: reader.string(),
      isRegular: false,
    };
    if (isIncremental) {
      this.#table.unshift(field);
      this.#tableBytes += measureField(field);
      this.#evict();
    }
    return field;
  }

  #lookUp(index: number): Field {
    const field = index > STATIC_TABLE.length
      ? this.#table[index - 1 - STATIC_TABLE.length]
      : STATIC_TABLE[index - 1];
    if (field === undefined) throw invalid("index");
    return field;
  }

  #evict(): void {
    while (this.#tableBytes > this.#maxTableBytes) this.#tableBytes -= measureField(this.#table.pop()!);
  }
}

/** Reads HPACK's integers and strings from a field block (RFC 7541, section 5). */
class BlockReader {
  readonly #bytes: Uint8Array;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  peek(): number {
    if (this.isAtEnd) throw invalid("end of block");
    return this.#bytes[this.#offset]!;
  }

  integer(leadingBit: number): number {
    let value = this.peek() % leadingBit;
    this.#offset++;
    for (let shift = 0, hasMore = value === leadingBit - 1; hasMore; shift += 7, this.#offset++) {
      if (shift > 21) throw invalid("integer");
      value += (this.peek() & 0x7f) << shift;
      hasMore = this.peek() > 0x7f;
    }
    return value;
  }

  string(): string {
    const decode = this.peek() >= HUFFMAN ? decodeHuffman : decodeLatin1;
    const length = this.integer(HUFFMAN);
    this.#offset += length;
    if (this.#offset > this.#bytes.length) throw invalid("string length");
    return decode(this.#bytes, this.#offset - length, this.#offset);
  }
}

function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  symbols.reset();
  let paddingStart = 8 * start;
  for (let bit = paddingStart, node = 0; bit < 8 * end; bit++) {
    node = HUFFMAN_TREE[node + (bytes[bit >> 3]! >> (7 - (bit & 7)) & 1)]!;
    if (node >= 0) continue;
    if (~node === END_OF_STRING) throw invalid("Huffman symbol");
    symbols.u8(~node);
    node = 0;
    paddingStart = bit + 1;
  }
  const paddingBits = 8 * end - paddingStart;
  const ones = (1 << paddingBits) - 1;
  if (paddingBits > 7 || (bytes[end - 1]! & ones) !== ones) throw invalid("Huffman padding");
  return decodeLatin1(symbols.view());
}

function buildHuffmanTree(codes: readonly (readonly number[])[]): Int16Array {
  const tree = new Int16Array(2 * codes.length);
  let lastNode = 0;
  for (const [symbol, [bitCount = 0, code = 0]] of codes.entries()) {
    let node = 0;
    for (let shift = bitCount - 1; shift > 0; shift--) {
      const branch = node + (code >> shift & 1);
      if (tree[branch] === 0) tree[branch] = lastNode += 2;
      node = tree[branch]!;
    }
    tree[node + (code & 1)] = ~symbol;
  }
  return tree;
}

const encodedFields = new WeakMap<Fields, Uint8Array>();

export function encodeFields(output: ByteWriter, fields: Fields): void {
  const known = encodedFields.get(fields);
  if (known !== undefined) return output.raw(known);
  const start = output.length;
  for (const name in fields) encodeField(output, name, fields[name] ?? "");
  if (Object.isFrozen(fields)) encodedFields.set(fields, output.view(start).slice());
}

/**
 * Writes a literal without indexing. Responses have few fields, so compressing them is not worth any state.
 */
export function encodeField(output: ByteWriter, name: string, value: string): void {
  const index = STATIC_INDEXES.get(name) ?? 0;
  writeInteger(output, NEVER_INDEXED, index);
  if (index === 0) writeString(output, name);
  writeString(output, value);
}

function writeString(output: ByteWriter, text: string): void {
  writeInteger(output, HUFFMAN, text.length);
  writeLatin1(output, text);
}

/**
 * Writes an HPACK integer whose prefix is the bits below `leadingBit`. It leaves `leadingBit` and the bits
 * above it clear.
 */
function writeInteger(output: ByteWriter, leadingBit: number, value: number): void {
  const maxPrefix = leadingBit - 1;
  output.u8(Math.min(value, maxPrefix));
  if (value >= maxPrefix) output.varint(value - maxPrefix);
}

function measureField({ name, value }: Field): number {
  return name.length + value.length + FIELD_OVERHEAD_BYTES;
}

function invalid(part: string): ConnectionFailure {
  return new ConnectionFailure("compressionError", `invalid HPACK ${part}`);
}
