/**
 * The state of the key-value store as pages, for snapshots. Numbers are big-endian. Varints, texts and pairs have the
 * encoding of packraft.
 *
 * ```
 * the first page
 *   0      varint version (2), time and elapsed time up to which what is past is gone, number of leases, number of spaces,
 *          version offset; then, to the end of the page, each expiry cutoff: varint beforeVersion, wall-clock time
 *
 * pages of leases, in the order in which they were granted, until all leases are there
 *   0   4  number of leases in this page, from 1
 *   4      each: varint id, varint ttl, varint elapsed time at which it ends (0 if it was revoked), text owner
 *
 * for each space with something in it, in the order of their names, the native one first: a page
 *   0      text name, varint digest of its pairs, varint number of its pairs
 *
 * and then those pairs, in the order of the keys' bytes
 *   0   4  number of pairs in this page, from 1
 *   4      each: varint version, a byte with the encoding and 4 times the kind of its end, varint end if there is one,
 *          then PAIR of packraft
 * ```
 *
 * A page is closed when it has at least {@linkcode PAGE_BYTES}; its last item may make it longer.
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  MAX_IDENTITY_NAME_BYTES,
  MAX_KEY_BYTES,
  MAX_SPACE_NAME_BYTES,
  MAX_VALUE_BYTES,
  MIN_KEY_BYTES,
  PackraftError,
  PAIR,
} from "../../../packraft/mod.ts";
import { type ExpiryCutoff, Lease, type Leases } from "../expiry/leases.ts";
import { ELAPSED, type EndSpec, LEASE, WALL_CLOCK } from "../expiry/key_expiry.ts";
import type { PairStore, SeenPair } from "./entry_store.ts";
import type { KeyValueState } from "../state.ts";

const PAGE_BYTES = 64 * 1024;
const VERSION = 2;
const ENCODING_BITS = 2;

/** The pages of a state, as it is when the first page is taken. */
export function* pagesOf({ spaces, leases, now, versionOffset }: KeyValueState): Generator<Uint8Array> {
  const captured = spaces.inUse().map(({ name, pairs }) => {
    const { digest, size } = pairs;
    return { name, digest, size, pairs: pairs.capture() };
  });
  try {
    const all = leases.all();
    const dueMs = all.map((lease) => lease.dueMs); // the other fields cannot change meanwhile
    const cutoffs = now.cutoffs.flatMap(({ beforeVersion, timeMs }) => [beforeVersion, timeMs]);
    yield pageOf([
      VERSION,
      now.timeMs,
      now.elapsedMs,
      all.length,
      captured.length,
      versionOffset,
      ...cutoffs,
    ]);
    yield* itemPages(all.entries(), (writer, [place, { id, owner, ttlMs }]) => {
      writer.varint(id);
      writer.varint(ttlMs);
      writer.varint(dueMs[place] ?? 0);
      writer.text(owner, MAX_IDENTITY_NAME_BYTES);
    });
    for (const { name, digest, size, pairs } of captured) {
      yield pageOf([digest, size], name);
      yield* itemPages(pairs, writePair);
    }
  } finally {
    for (const { pairs } of captured) pairs.return(undefined);
  }
}

function pageOf(numbers: readonly number[], name?: string): Uint8Array {
  const writer = new ByteWriter(64);
  if (name !== undefined) writer.text(name, MAX_SPACE_NAME_BYTES);
  for (const number of numbers) writer.varint(number);
  return writer.finish();
}

function* itemPages<Item>(
  items: Iterable<Item>,
  write: (writer: ByteWriter, item: Item) => void,
): Generator<Uint8Array> {
  const writer = new ByteWriter();
  let count = 0;
  const finished = () => {
    writer.patchU32(0, count);
    const page = writer.finish();
    writer.reset();
    count = 0;
    return page;
  };
  for (const item of items) {
    if (count++ === 0) writer.u32(0); // how many they are, known later
    write(writer, item);
    if (writer.length >= PAGE_BYTES) yield finished();
  }
  if (count > 0) yield finished();
}

function writePair(writer: ByteWriter, { bytes, version, encoding, end }: SeenPair): void {
  writer.varint(version);
  writer.u8(encoding | ((end?.kind ?? 0) << ENCODING_BITS));
  if (end !== undefined) writer.varint(end.lease?.id ?? end.atMs);
  writer.raw(bytes);
}

/**
 * Loads pages into an empty state, which keeps their memory.
 *
 * @throws PackraftError if the pages are not those of a store, or if some are missing
 */
export function loadPages(pages: Iterable<Uint8Array>, state: KeyValueState): void {
  const source = pages[Symbol.iterator]();
  const next = () => {
    const { value, done } = source.next();
    if (done === true) throw malformed("pages are missing");
    return value;
  };
  const first = source.next();
  if (first.done === true) return;
  const head = new ByteReader(first.value);
  const version = head.varint();
  if (version !== VERSION) throw malformed(`version ${version}, this build reads ${VERSION}`);
  state.advance({ timeMs: head.varint(), elapsedMs: head.varint(), index: 0 });
  const [leaseCount, spaceCount] = [head.varint(), head.varint()];
  state.versionOffset = head.varint();
  const cutoffs: ExpiryCutoff[] = [];
  while (head.remaining > 0) cutoffs.push({ beforeVersion: head.varint(), timeMs: head.varint() });
  state.setCutoffs(cutoffs);
  loadItems(leaseCount, next, (reader) => loadLease(reader, state.leases));
  for (let i = 0; i < spaceCount; i++) loadSpace(next, state);
}

function loadLease(reader: ByteReader, leases: Leases): void {
  const [id, ttlMs, endsAtMs] = [reader.varint(), reader.varint(), reader.varint()];
  if (leases.get(id) !== undefined) throw malformed("two leases of one number");
  const lease = new Lease(id, reader.text(MAX_IDENTITY_NAME_BYTES), ttlMs, endsAtMs);
  if (endsAtMs === 0) lease.endedBy = 0;
  leases.add(lease);
}

function loadSpace(next: () => Uint8Array, { spaces, leases, now }: KeyValueState): void {
  const head = new ByteReader(next());
  const name = head.text(MAX_SPACE_NAME_BYTES);
  const [digest, size] = [head.varint(), head.varint()];
  requireEnd(head);
  const space = spaces.open(name);
  if (space === undefined || space.pairs.size > 0 || size === 0) throw malformed(`a wrong space "${name}"`);
  const { pairs } = space;
  pairs.ends.cutoffs = now.cutoffs;
  loadItems(size, next, (reader, page) => loadPair(reader, page, pairs, leases), (page, count) => {
    pairs.beginPage(page, count);
  });
  pairs.endLoading(digest);
  spaces.recount(space);
}

function loadPair(reader: ByteReader, page: Uint8Array, pairs: PairStore, leases: Leases): void {
  const version = reader.varint();
  const marks = reader.u8();
  const kind = marks >>> ENCODING_BITS;
  const end = kind === 0 ? undefined : endOf(kind, reader.varint(), leases);
  const { offset } = reader;
  if (reader.skipBytes(MAX_KEY_BYTES) < MIN_KEY_BYTES) throw malformed("a key of 0 B");
  reader.skipBytes(MAX_VALUE_BYTES);
  const encoding = marks & ((1 << ENCODING_BITS) - 1);
  if (!pairs.load(page, offset, reader.offset - offset, version, encoding, end)) {
    throw malformed("its keys are not in order");
  }
}

function endOf(kind: number, number: number, leases: Leases): EndSpec {
  if (kind === WALL_CLOCK || kind === ELAPSED) return { kind, atMs: number, lease: undefined };
  const lease = leases.get(number);
  if (kind !== LEASE || lease === undefined) throw malformed("a pair whose end is unknown");
  return { kind, atMs: 0, lease };
}

/** Reads pages that hold `count` items together. */
function loadItems(
  wanted: number,
  next: () => Uint8Array,
  load: (reader: ByteReader, page: Uint8Array) => void,
  begin?: (page: Uint8Array, count: number) => void,
): void {
  for (let left = wanted; left > 0;) {
    const page = next();
    const reader = new ByteReader(page);
    const count = reader.u32();
    // No store writes an empty page: otherwise equal states could have different pages.
    if (count === 0 || count > left) throw malformed(`a page with ${count} where ${left} are missing`);
    if (count * PAIR.minBytes > reader.remaining) throw malformed(`${count} in ${reader.remaining} B`);
    begin?.(page, count);
    for (let i = 0; i < count; i++) load(reader, page);
    requireEnd(reader);
    left -= count;
  }
}

function requireEnd(reader: ByteReader): void {
  if (reader.remaining > 0) throw malformed(`${reader.remaining} B after the content of a page`);
}

function malformed(problem: string): PackraftError {
  return new PackraftError("invalidValue", `not the pages of a key-value store: ${problem}`);
}
