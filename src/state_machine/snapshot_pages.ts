/**
 * The snapshot pages that precede the state machine's own. Equal states produce equal pages on every node, so
 * a transfer can resume from another sender. Fixed-width numbers are big-endian; varints and text use
 * packraft's encoding.
 *
 * ```
 * header page
 *   0      varint content version (7), lastApplied, log digest, state digest, session count,
 *          wall-clock time, elapsed time; text state machine name; packraft CONFIGURATION as of lastApplied;
 *          to the end of the page, for each member with a storage quota: varint id, varint quota
 *
 * session pages: grouped by owner, each group least recently used first
 *   0   4  number of sessions in this page, at least 1
 *   4      each: 16 bytes client id, text owner, varint evictedUpTo, varint result count, then per result,
 *          in sequence order: varint sequence, varint index, 4 bytes command digest, bytes result;
 *          if the session has applied an ordered write, the count includes a first item that is no result:
 *          varint 0, varint orderedUpTo
 *
 * state machine pages
 * ```
 *
 * A session page ends with the session that brings it to {@linkcode PAGE_BYTES} or more.
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  CLIENT_ID_BYTES,
  CONFIGURATION,
  type Configuration,
  MAX_IDENTITY_NAME_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_RESULT_BYTES,
  type MemberQuota,
  PackraftError,
} from "../../packraft/mod.ts";
import { toByteString, writeByteString } from "./byte_strings.ts";
import { ResultCache } from "./result_cache.ts";
import {
  type CachedResult,
  cachedResultBytes,
  type Session,
  type Sessions,
  toCachedResult,
} from "./sessions.ts";
import type { LoggedTime } from "./state_machine.ts";

const PAGE_BYTES = 64 * 1024;
const CONTENT_VERSION = 7;

/**
 * Stored in place of a result that exceeds the limit. It is itself one byte too long, so a retry fails just
 * like the first attempt, also after a snapshot, and the command is not applied again.
 */
export const OVERSIZED_RESULT: Uint8Array = new Uint8Array(MAX_RESULT_BYTES + 1);

export interface StateHeader {
  readonly lastApplied: number;
  readonly logDigest: number;
  /** The combined log and state machine digest that nodes compare. */
  readonly digest: number;
  readonly sessionCount: number;
  readonly time: LoggedTime;
  readonly machineName: string;
  /** The members as of lastApplied. */
  readonly configuration: Configuration;
  readonly quotas?: readonly MemberQuota[];
}

export function encodeHeaderPage(header: StateHeader): Uint8Array {
  const writer = new ByteWriter(64);
  const { lastApplied, logDigest, digest, sessionCount, time, machineName, configuration } = header;
  for (const number of [CONTENT_VERSION, lastApplied, logDigest, digest, sessionCount]) {
    writer.varint(number);
  }
  writer.varint(time.timeMs);
  writer.varint(time.elapsedMs);
  writer.text(machineName, MAX_MACHINE_NAME_BYTES);
  CONFIGURATION.write(writer, configuration);
  for (const { node, quotaBytes } of header.quotas ?? []) {
    writer.varint(node);
    writer.varint(quotaBytes);
  }
  return writer.finish();
}

/** @throws PackraftError */
export function decodeHeaderPage(page: Uint8Array): StateHeader {
  const reader = new ByteReader(page);
  const header = {
    lastApplied: readLastApplied(reader),
    logDigest: reader.varint(),
    digest: reader.varint(),
    sessionCount: reader.varint(),
    time: { timeMs: reader.varint(), elapsedMs: reader.varint() },
    machineName: reader.text(MAX_MACHINE_NAME_BYTES),
    configuration: CONFIGURATION.read(reader),
  };
  const quotas: MemberQuota[] = [];
  while (reader.remaining > 0) quotas.push({ node: reader.varint(), quotaBytes: reader.varint() });
  return { ...header, quotas };
}

/** Reads a snapshot's last included index from the start of its first page. @throws PackraftError */
export function decodeLastApplied(firstPage: Uint8Array): number {
  return readLastApplied(new ByteReader(firstPage));
}

function readLastApplied(reader: ByteReader): number {
  const version = reader.varint();
  if (version !== CONTENT_VERSION) {
    throw malformed(`unsupported content version ${version}, expected ${CONTENT_VERSION}`);
  }
  return reader.varint();
}

/** Encodes `[client id, session]` tuples in the order given. */
export function* sessionPages(sessions: Iterable<readonly [string, Session]>): Generator<Uint8Array> {
  let writer: ByteWriter | undefined;
  let count = 0;
  const finished = (page: ByteWriter) => {
    page.patchU32(0, count);
    return page.finish();
  };
  for (const [name, session] of sessions) {
    if (writer === undefined) {
      writer = new ByteWriter();
      writer.u32(0);
      count = 0;
    }
    writeSession(writer, name, session);
    count++;
    if (writer.length < PAGE_BYTES) continue;
    yield finished(writer);
    writer = undefined;
  }
  if (writer !== undefined) yield finished(writer);
}

/** Loads one page and returns its session count. @throws PackraftError */
export function readSessions(page: Uint8Array, sessions: Sessions): number {
  const reader = new ByteReader(page);
  const count = reader.u32();
  // Reject an empty page: `sessionPages` never writes one, so the snapshot must be corrupt.
  if (count === 0) throw malformed("empty session page");
  for (let i = 0; i < count; i++) {
    const name = toByteString(reader.raw(CLIENT_ID_BYTES));
    if (!sessions.restore(name, readSession(reader))) throw malformed("duplicate client session");
  }
  requireEnd(reader);
  return count;
}

function writeSession(writer: ByteWriter, name: string, session: Session): void {
  const { owner, evictedUpTo, orderedUpTo, results } = session;
  writeByteString(writer, name);
  writer.text(owner, MAX_IDENTITY_NAME_BYTES);
  writer.varint(evictedUpTo);
  // Below the feature level of ordered writes no session has this item, so older builds can read the page.
  writer.varint(results.size + (orderedUpTo > 0 ? 1 : 0));
  if (orderedUpTo > 0) {
    writer.varint(0);
    writer.varint(orderedUpTo);
  }
  results.forEach((sequence, { index, digest, result }) => {
    writer.varint(sequence);
    writer.varint(index);
    writer.u32(digest >>> 0);
    writer.varint(result.length);
    writeByteString(writer, result);
  });
}

function readSession(reader: ByteReader): Session {
  const owner = reader.text(MAX_IDENTITY_NAME_BYTES);
  const evictedUpTo = reader.varint();
  const results = new ResultCache<CachedResult>();
  const count = reader.varint();
  let orderedUpTo = 0;
  let bytes = 0;
  for (let i = 0; i < count; i++) {
    const sequence = reader.varint();
    if (sequence === 0) {
      orderedUpTo = reader.varint();
      continue;
    }
    const result = readResult(reader);
    if (results.get(sequence) !== undefined) throw malformed("duplicate sequence number in a session");
    results.add(sequence, result);
    bytes += cachedResultBytes(result);
  }
  return { owner, evictedUpTo, orderedUpTo, results, bytes, epoch: 0 };
}

function readResult(reader: ByteReader): CachedResult {
  const index = reader.varint();
  const digest = reader.u32() | 0;
  return toCachedResult({ index, digest, result: reader.bytes(OVERSIZED_RESULT.length) });
}

function requireEnd(reader: ByteReader): void {
  if (reader.remaining > 0) throw malformed(`${reader.remaining} trailing bytes in a page`);
}

export function malformed(problem: string, cause?: unknown): PackraftError {
  const error = new PackraftError("invalidValue", `invalid snapshot: ${problem}`);
  if (cause !== undefined) error.cause = cause;
  return error;
}
