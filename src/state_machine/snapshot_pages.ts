/**
 * What stands around a machine's state in a snapshot. Equal states have equal pages on every node, so that a transfer
 * between nodes can go on with another sender. Numbers are big-endian; varints and texts are encoded as packraft does.
 *
 * ```
 * the head, the first page
 *   0      varint content version (7), lastApplied, history digest, digest of the whole state, number of sessions, the
 *          time of day and how much time has passed, as logged; text name of the machine; then the members as of
 *          lastApplied: CONFIGURATION of packraft
 *
 * session pages, until all sessions are there: grouped by owner, each group least recently used first
 *   0   4  number of sessions in this page, from 1
 *   4      each: 16 bytes client id, text owner, varint forgottenUpTo, varint number of results, then each,
 *          by sequence: varint sequence, varint index, 4 bytes digest of the command, bytes result
 *
 * all other pages are the machine's own
 * ```
 *
 * A session page is closed when it has {@linkcode PAGE_BYTES}; what is in it then may make it longer.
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
  PackraftError,
} from "../../packraft/mod.ts";
import { nameOfBytes, writeName } from "./byte_strings.ts";
import { KeptResults } from "./result_cache.ts";
import { bytesOf, type Kept, keptOf, type Session, type Sessions } from "./sessions.ts";
import type { LoggedTime } from "./state_machine.ts";

const PAGE_BYTES = 64 * 1024;
const CONTENT_VERSION = 7;

/**
 * Stored in place of a result that exceeds the limit. It is itself one byte too long, so a retry fails just like the
 * first attempt, also after a snapshot, and the command is not applied again.
 */
export const OVERSIZED_RESULT: Uint8Array = new Uint8Array(MAX_RESULT_BYTES + 1);

/** What the head says. */
export interface SnapshotHead {
  readonly lastApplied: number;
  readonly historyDigest: number;
  /** That of the history and the machine together, as nodes compare it. */
  readonly digest: number;
  readonly sessionCount: number;
  readonly time: LoggedTime;
  readonly machineName: string;
  /** The members as of lastApplied. */
  readonly configuration: Configuration;
}

export function headPage(head: SnapshotHead): Uint8Array {
  const writer = new ByteWriter(64);
  const { lastApplied, historyDigest, digest, sessionCount, time, machineName, configuration } = head;
  for (const number of [CONTENT_VERSION, lastApplied, historyDigest, digest, sessionCount]) {
    writer.varint(number);
  }
  writer.varint(time.timeMs);
  writer.varint(time.elapsedMs);
  writer.text(machineName, MAX_MACHINE_NAME_BYTES);
  CONFIGURATION.write(writer, configuration);
  return writer.finish();
}

/** @throws PackraftError */
export function readHead(page: Uint8Array): SnapshotHead {
  const reader = new ByteReader(page);
  const head = {
    lastApplied: readLastApplied(reader),
    historyDigest: reader.varint(),
    digest: reader.varint(),
    sessionCount: reader.varint(),
    time: { timeMs: reader.varint(), elapsedMs: reader.varint() },
    machineName: reader.text(MAX_MACHINE_NAME_BYTES),
    configuration: CONFIGURATION.read(reader),
  };
  requireEnd(reader);
  return head;
}

/** The entry that a snapshot ends with, from the first bytes of its first page. @throws PackraftError */
export function lastAppliedIn(firstPage: Uint8Array): number {
  return readLastApplied(new ByteReader(firstPage));
}

function readLastApplied(reader: ByteReader): number {
  const version = reader.varint();
  if (version !== CONTENT_VERSION) {
    throw malformed(`content version ${version}, this build reads ${CONTENT_VERSION}`);
  }
  return reader.varint();
}

/** The pages of sessions, by name, in the order of their last write. */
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

/** Loads the sessions of a page. Returns their number. @throws PackraftError */
export function readSessions(page: Uint8Array, sessions: Sessions): number {
  const reader = new ByteReader(page);
  const count = reader.u32();
  // A page without anything in it is never made: equal states would not have equal pages.
  if (count === 0) throw malformed("a page with nothing in it");
  for (let i = 0; i < count; i++) {
    const name = nameOfBytes(reader.raw(CLIENT_ID_BYTES));
    if (!sessions.restore(name, readSession(reader))) throw malformed("two sessions of one client");
  }
  requireEnd(reader);
  return count;
}

function writeSession(writer: ByteWriter, name: string, { owner, forgottenUpTo, results }: Session): void {
  writeName(writer, name);
  writer.text(owner, MAX_IDENTITY_NAME_BYTES);
  writer.varint(forgottenUpTo);
  writer.varint(results.size);
  results.forEach((sequence, { index, digest, result }) => {
    writer.varint(sequence);
    writer.varint(index);
    writer.u32(digest >>> 0);
    writer.varint(result.length);
    writeName(writer, result);
  });
}

function readSession(reader: ByteReader): Session {
  const owner = reader.text(MAX_IDENTITY_NAME_BYTES);
  const forgottenUpTo = reader.varint();
  const results = new KeptResults<Kept>();
  const count = reader.varint();
  let bytes = 0;
  for (let i = 0; i < count; i++) {
    const sequence = reader.varint();
    const result = readResult(reader);
    if (results.get(sequence) !== undefined) throw malformed("two results of one sequence");
    results.add(sequence, result);
    bytes += bytesOf(result);
  }
  return { owner, forgottenUpTo, results, bytes, epoch: 0 };
}

function readResult(reader: ByteReader): Kept {
  const index = reader.varint();
  const digest = reader.u32() | 0;
  return keptOf({ index, digest, result: reader.bytes(OVERSIZED_RESULT.length) });
}

function requireEnd(reader: ByteReader): void {
  if (reader.remaining > 0) throw malformed(`${reader.remaining} B after the content of a page`);
}

/** The error for pages that cannot be loaded. */
export function malformed(problem: string, cause?: unknown): PackraftError {
  const error = new PackraftError("invalidValue", `not a snapshot of this state: ${problem}`);
  if (cause !== undefined) error.cause = cause;
  return error;
}
