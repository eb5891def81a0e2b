/**
 * Room for what later versions add to log entries and to envelopes: fields that are known by numbers. A reader skips a
 * field whose number it does not know. If the field belongs to an entry, the reader hands it on unchanged: an entry
 * must be the same on every disk.
 *
 * ```
 * each field: varint number, bytes value
 * ```
 *
 * @module
 */
import { ByteArena } from "./bytes/byte_arena.ts";
import { ByteReader } from "./bytes/byte_reader.ts";
import { ByteWriter } from "./bytes/byte_writer.ts";
import { PackraftError } from "./errors.ts";
import { MAX_HEADERS_BYTES, MAX_MACHINE_NAME_BYTES } from "./limits.ts";
import { bytes, record } from "./schema.ts";

export const HEADERS = bytes({ max: MAX_HEADERS_BYTES });
/** Behind an envelope, if a flag of the frame says so. They are never empty: a packet has one form in bytes. */
export const ENVELOPE_HEADERS = record({ headers: bytes({ min: 1, max: MAX_HEADERS_BYTES }) });

/** The numbers that have a meaning. */
const TIME = 1;
const TRACE = 2;
const MACHINE = 3;
const LEVEL_MARKS = 4;

/** What the leader of a batch of entries says of time, in the headers of the first of them. */
export interface TimeStamp {
  /** What the clocks of a majority show, in ms since 1970; 0 if that is not known. */
  readonly timeMs: number;
  /** How much time has passed since the stamp before this one while somebody led. */
  readonly passedMs: number;
}

const stampWriter = new ByteWriter(32);
/** Nearly every batch has a stamp. Separate memory for each would cost more than all the rest. */
const stamps = new ByteArena();

/** The headers that tell this time. */
export function encodeTimeStamp({ timeMs, passedMs }: TimeStamp): Uint8Array {
  stampWriter.reset();
  stampWriter.varint(timeMs);
  stampWriter.varint(passedMs);
  const valueBytes = stampWriter.length; // two integers take 16 at most, so their length takes one
  const headers = stamps.take(2 + valueBytes);
  headers[0] = TIME;
  headers[1] = valueBytes;
  headers.set(stampWriter.view(), 2);
  return headers;
}

/** The time in the headers, if any. Unreadable headers tell none, on every node alike: they are in the log. */
export function timeStampIn(headers: Uint8Array): TimeStamp | undefined {
  return fieldIn(headers, TIME, (reader) => ({ timeMs: reader.varint(), passedMs: reader.varint() }));
}

/**
 * The work that a message belongs to, for tools that follow it through several nodes. In hex, as W3C's Trace Context
 * has it.
 */
export interface TraceParent {
  /** 32 digits, the same for all that is done for one request. */
  readonly traceId: string;
  /** 16 digits: the step that sent the message. */
  readonly spanId: string;
}

const TRACE_ID_BYTES = 16;
const SPAN_ID_BYTES = 8;

/** The headers of an envelope that say to which work its message belongs. */
export function encodeTraceParent({ traceId, spanId }: TraceParent): Uint8Array {
  return Uint8Array.of(
    TRACE,
    TRACE_ID_BYTES + SPAN_ID_BYTES,
    ...Uint8Array.fromHex(traceId),
    ...Uint8Array.fromHex(spanId),
  );
}

/** The trace parent in the headers of an envelope, if there is one. */
export function traceParentIn(headers: Uint8Array): TraceParent | undefined {
  return fieldIn(headers, TRACE, (reader) => ({
    traceId: reader.raw(TRACE_ID_BYTES).toHex(),
    spanId: reader.raw(SPAN_ID_BYTES).toHex(),
  }));
}

/** The headers of an envelope that say which state machine its sender runs. Headers can be joined end to end. */
export function encodeMachineName(name: string): Uint8Array {
  const value = new ByteWriter();
  value.text(name, MAX_MACHINE_NAME_BYTES);
  return Uint8Array.of(MACHINE, value.length, ...value.view());
}

/** The name of a state machine in the headers of an envelope, if there is one. */
export function machineNameIn(headers: Uint8Array): string | undefined {
  return fieldIn(headers, MACHINE, (reader) => reader.text(MAX_MACHINE_NAME_BYTES));
}

/** For how many of its last feature levels a sender gives a checksum. */
export const MAX_LEVEL_MARKS = 4;

/** The headers of an envelope that have the last of these checksums, one for each feature level of its sender. */
export function encodeLevelMarks(marks: readonly number[]): Uint8Array {
  const value = new ByteWriter();
  for (const mark of marks.slice(-MAX_LEVEL_MARKS)) value.u32(mark);
  return Uint8Array.of(LEVEL_MARKS, value.length, ...value.view());
}

/** So many checksums of feature levels in the headers of an envelope, if they are there. */
export function levelMarksIn(headers: Uint8Array, count: number): number[] | undefined {
  return fieldIn(headers, LEVEL_MARKS, (reader) => Array.from({ length: count }, () => reader.u32()));
}

/** Two runs of headers as one. If there is only one, it is not copied. */
export function joinedHeaders(
  headers: Uint8Array | undefined,
  more: Uint8Array | undefined,
): Uint8Array | undefined {
  return headers === undefined || more === undefined ? headers ?? more : Uint8Array.of(...headers, ...more);
}

/** What `read` makes of a field; undefined if it is not there, or is shorter than what is read. */
function fieldIn<Value>(
  headers: Uint8Array,
  wanted: number,
  read: (reader: ByteReader) => Value,
): Value | undefined {
  try {
    const reader = new ByteReader(headers);
    while (reader.remaining > 0) {
      const number = reader.varint();
      const valueBytes = reader.varint();
      if (number === wanted) {
        const end = reader.offset + valueBytes;
        const value = read(reader);
        return reader.offset <= end ? value : undefined;
      }
      reader.raw(valueBytes);
    }
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
  }
  return undefined;
}
