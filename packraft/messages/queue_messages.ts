/**
 * Queue messages and their limits.
 *
 * @module
 */
import { ByteReader } from "../bytes/byte_reader.ts";
import { ByteWriter } from "../bytes/byte_writer.ts";
import { PackraftError } from "../errors.ts";
import { bytes, list, record, type Schema, varint, varintUpTo } from "../schema.ts";
import { KEY } from "./records.ts";
import { ENCODING, type Encoding } from "./store_fields.ts";

/** The internal database that stores the queues of all others. */
export const QUEUE_DATABASE = "drafty.queues";
/** The queue that the Deno KV API uses. */
export const DEFAULT_QUEUE = "default";
/** The longest delivery delay: 30 days. */
export const MAX_QUEUE_DELAY_MS = 2_592_000_000;
/** The maximum size of a message's payload. */
export const MAX_QUEUE_PAYLOAD_BYTES = 65_536;
/** The maximum length of a backoff schedule. */
export const MAX_BACKOFF_INTERVALS = 10;
/** The longest interval in a backoff schedule. */
export const MAX_BACKOFF_INTERVAL_MS = 3_600_000;
/** The maximum number of dead-letter keys of a message. */
export const MAX_UNDELIVERED_KEYS = 10;
/** Deno's default backoff schedule. */
export const DEFAULT_BACKOFF_SCHEDULE_MS: readonly number[] = [100, 1_000, 5_000, 30_000, 60_000];

/** The value of an `enqueue` mutation, and of a message in {@linkcode QUEUE_DATABASE}. */
export type QueueMessage = {
  readonly value: Uint8Array;
  readonly encoding: Encoding;
  /** The number of failed deliveries, and so the position in the backoff schedule. */
  readonly failureCount: number;
  readonly backoffScheduleMs: readonly number[];
  /** Set to the payload when the last delivery fails. */
  readonly keysIfUndelivered: readonly Uint8Array[];
};
/** Schema for {@linkcode QueueMessage}. */
export const QUEUE_MESSAGE: Schema<QueueMessage> = record({
  value: bytes({ max: MAX_QUEUE_PAYLOAD_BYTES }),
  encoding: ENCODING,
  failureCount: varint,
  backoffScheduleMs: list(varintUpTo(MAX_BACKOFF_INTERVAL_MS), { max: MAX_BACKOFF_INTERVALS }),
  keysIfUndelivered: list(KEY, { max: MAX_UNDELIVERED_KEYS }),
});

/** Encodes a message. @throws PackraftError if it exceeds a limit */
export function encodeQueueMessage(message: QueueMessage): Uint8Array {
  const writer = new ByteWriter(message.value.length + 32);
  QUEUE_MESSAGE.write(writer, message);
  return writer.finish();
}

/** Decodes a message into views of `encoded`. Returns undefined if it is malformed. */
export function decodeQueueMessage(encoded: Uint8Array): QueueMessage | undefined {
  try {
    const reader = new ByteReader(encoded);
    const message = QUEUE_MESSAGE.read(reader);
    const isValid = reader.remaining === 0 && (message.encoding !== "u64" || message.value.length === 8);
    return isValid ? message : undefined;
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}
