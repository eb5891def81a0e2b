/**
 * Numbered extension fields for log entries and envelopes. Readers skip unknown fields. Those in a log entry
 * are forwarded unchanged, because an entry must be identical on every disk.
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
import { bytes, list, record, varint } from "./schema.ts";

export const HEADERS = bytes({ max: MAX_HEADERS_BYTES });
/**
 * Schema for the extension headers that follow the envelope if the frame's headers flag is set. They are
 * never empty, so that the encoding is canonical.
 */
export const ENVELOPE_HEADERS = record({ headers: bytes({ min: 1, max: MAX_HEADERS_BYTES }) });

/** The field number of a timestamp. The constants below it are the other assigned field numbers. */
const TIME = 1;
const TRACE = 2;
const MACHINE = 3;
const QUOTA = 5;
const MEMBER_QUOTAS = 6;
const TOKEN_CHECKSUM = 7;
const REVOKED_COUNT = 8;
const AFTER = 10;

/** The time that a leader records in the headers of the first of the entries it appends together. */
export interface Timestamp {
  /** The Unix time in ms that a quorum's clocks have reached, or 0 if unknown. */
  readonly timeMs: number;
  /** Time elapsed since the previous timestamp, excluding periods without a leader. */
  readonly passedMs: number;
  /**
   * How much later than `timeMs` it may be, in ms: no quorum's clocks have passed their sum. Absent if 0. It
   * applies to this entry only.
   */
  readonly uncertaintyMs?: number;
  /** Set in the first entry after a start from copies, which may have lost the entries that came next. */
  readonly isResumed?: boolean;
}

const numberWriter = new ByteWriter(32);
/**
 * The arena for the headers that almost every batch or write has. A separate allocation would dominate the
 * cost of encoding them.
 */
const arena = new ByteArena();

/** Returns headers with one field, whose value is the varints in `numberWriter`. */
function takeNumbers(field: number): Uint8Array {
  const valueBytes = numberWriter.length; // at most 25, so its varint takes one byte
  const headers = arena.allocate(2 + valueBytes);
  headers[0] = field;
  headers[1] = valueBytes;
  headers.set(numberWriter.view(), 2);
  return headers;
}

/** Encodes a timestamp as entry headers. */
export function encodeTimestamp({ timeMs, passedMs, uncertaintyMs = 0, isResumed }: Timestamp): Uint8Array {
  numberWriter.reset();
  numberWriter.varint(timeMs);
  numberWriter.varint(passedMs);
  if (uncertaintyMs > 0 || isResumed) numberWriter.varint(uncertaintyMs);
  if (isResumed) numberWriter.varint(1);
  return takeNumbers(TIME);
}

/** Returns the timestamp in `headers`, if any. Malformed headers deterministically yield `undefined`. */
export function decodeTimestamp(headers: Uint8Array): Timestamp | undefined {
  return readField(headers, TIME, (reader, end) => {
    const stamp = { timeMs: reader.varint(), passedMs: reader.varint() };
    if (reader.offset >= end) return stamp;
    const uncertaintyMs = reader.varint();
    const isResumed = reader.offset < end && reader.varint() === 1;
    return { ...stamp, ...uncertaintyMs > 0 && { uncertaintyMs }, ...isResumed && { isResumed } };
  });
}

/** A distributed tracing context, hex-encoded as in W3C Trace Context. */
export interface TraceParent {
  /** 32 hex digits, shared by all spans of a request. */
  readonly traceId: string;
  /** 16 hex digits identifying the span that sent the message. */
  readonly spanId: string;
}

const TRACE_ID_BYTES = 16;
const SPAN_ID_BYTES = 8;

/** Encodes a trace context as envelope headers. */
export function encodeTraceParent({ traceId, spanId }: TraceParent): Uint8Array {
  return Uint8Array.of(
    TRACE,
    TRACE_ID_BYTES + SPAN_ID_BYTES,
    ...Uint8Array.fromHex(traceId),
    ...Uint8Array.fromHex(spanId),
  );
}

/** The trace parent in the headers of an envelope, if there is one. */
export function decodeTraceParent(headers: Uint8Array): TraceParent | undefined {
  return readField(headers, TRACE, (reader) => ({
    traceId: reader.raw(TRACE_ID_BYTES).toHex(),
    spanId: reader.raw(SPAN_ID_BYTES).toHex(),
  }));
}

/** Encodes the name of the sender's state machine as envelope headers. */
export function encodeMachineName(name: string): Uint8Array {
  const value = new ByteWriter();
  value.text(name, MAX_MACHINE_NAME_BYTES);
  return Uint8Array.of(MACHINE, value.length, ...value.view());
}

/** The name of a state machine in the headers of an envelope, if there is one. */
export function decodeMachineName(headers: Uint8Array): string | undefined {
  return readField(headers, MACHINE, (reader) => reader.text(MAX_MACHINE_NAME_BYTES));
}

/** Encodes the sender's storage quota as envelope headers. */
export function encodeQuota(quotaBytes: number): Uint8Array {
  const value = new ByteWriter(8);
  value.varint(quotaBytes);
  return Uint8Array.of(QUOTA, value.length, ...value.view());
}

/** The sender's storage quota in the headers of an envelope, if there is one. */
export function decodeQuota(headers: Uint8Array): number | undefined {
  return readField(headers, QUOTA, (reader) => reader.varint());
}

/** The storage quota that a member has advertised. */
export type MemberQuota = {
  /** The member's id. */
  readonly node: number;
  /** The member's `storage.quota_bytes` setting, or its default. */
  readonly quotaBytes: number;
};

/** The maximum number of member quotas in one entry's headers. This many always fit next to a timestamp. */
const MAX_MEMBER_QUOTAS = 6;
const MEMBER_QUOTA_LIST = list(record({ node: varint, quotaBytes: varint }), { max: MAX_MEMBER_QUOTAS });

/** Encodes the first six quotas as entry headers. The rest need another entry. */
export function encodeMemberQuotas(quotas: readonly MemberQuota[]): Uint8Array {
  const value = new ByteWriter();
  MEMBER_QUOTA_LIST.write(value, quotas.slice(0, MAX_MEMBER_QUOTAS));
  return Uint8Array.of(MEMBER_QUOTAS, value.length, ...value.view());
}

/** The storage quotas in the headers of an entry, if there are any. */
export function decodeMemberQuotas(headers: Uint8Array): readonly MemberQuota[] | undefined {
  return readField(headers, MEMBER_QUOTAS, (reader) => MEMBER_QUOTA_LIST.read(reader));
}

/** Encodes the checksum of the sender's token file as envelope headers. */
export function encodeTokenChecksum(checksum: number): Uint8Array {
  const value = new ByteWriter();
  value.u32(checksum);
  return Uint8Array.of(TOKEN_CHECKSUM, value.length, ...value.view());
}

/** Returns the token file checksum from envelope headers, if present. */
export function decodeTokenChecksum(headers: Uint8Array): number | undefined {
  return readField(headers, TOKEN_CHECKSUM, (reader) => reader.u32());
}

/** Encodes how many revoked credentials the sender knows of as envelope headers. Undefined for none. */
export function encodeRevokedCount(count: number): Uint8Array | undefined {
  if (count === 0) return undefined;
  const value = new ByteWriter(8);
  value.varint(count);
  return Uint8Array.of(REVOKED_COUNT, value.length, ...value.view());
}

/** How many revoked credentials the sender of an envelope knows of. */
export function decodeRevokedCount(headers: Uint8Array | undefined): number {
  return (headers && readField(headers, REVOKED_COUNT, (reader) => reader.varint())) ?? 0;
}

/**
 * Encodes the envelope headers of an ordered write. `after` is the sequence number of the write that it must
 * follow, or 0 for none.
 */
export function encodeAfter(after: number): Uint8Array {
  numberWriter.reset();
  numberWriter.varint(after);
  return takeNumbers(AFTER);
}

/** Returns the sequence number that an ordered write must follow. Undefined if the write is unordered. */
export function decodeAfter(headers: Uint8Array): number | undefined {
  return readField(headers, AFTER, (reader) => reader.varint());
}

/** Concatenates encoded headers. Does not copy if only one argument is defined. */
export function concatHeaders(
  headers: Uint8Array | undefined,
  more: Uint8Array | undefined,
): Uint8Array | undefined {
  return headers === undefined || more === undefined ? headers ?? more : Uint8Array.of(...headers, ...more);
}

/** Decodes one field, which ends at the offset `end`. Returns `undefined` if it is missing or too short. */
function readField<Value>(
  headers: Uint8Array,
  wanted: number,
  read: (reader: ByteReader, end: number) => Value,
): Value | undefined {
  try {
    const reader = new ByteReader(headers);
    while (reader.remaining > 0) {
      const number = reader.varint();
      const valueBytes = reader.varint();
      if (number === wanted) {
        const end = reader.offset + valueBytes;
        const value = read(reader, end);
        return reader.offset <= end ? value : undefined;
      }
      reader.raw(valueBytes);
    }
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
  }
  return undefined;
}
