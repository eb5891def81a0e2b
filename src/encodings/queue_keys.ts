/**
 * The keys of the internal queue database. `queue` is the queue's name, encoded as a key of its database.
 *
 * ```
 * [database, queue]                                        exists while a message is ready
 * [database, queue, "ready",   ready time,    ...id]
 * [database, queue, "delayed", due time,      ...id]       expires when it is due
 * [database, queue, "claimed", claim version, ...id]       expires unless it is renewed
 * ```
 *
 * A message's id is two numbers: the version of its transaction and its position among that transaction's messages.
 *
 * @module
 */
import { hasPlainKeys, RECEIPT_BYTES } from "../../packraft/mod.ts";
import { decodeTupleKey, encodeTupleKey, tryDecodeTupleKey, tuplePrefixRange } from "./tuple_key.ts";

export const QUEUE_STATES = ["ready", "delayed", "claimed"] as const;
export type QueueState = typeof QUEUE_STATES[number];

const STATE_PARTS = {
  ready: encodeTupleKey(["ready"]),
  delayed: encodeTupleKey(["delayed"]),
  claimed: encodeTupleKey(["claimed"]),
};
const ID_BYTES = 18;

/** A queue is named by a key, so that a token's scopes apply to it. */
export function encodeQueueName(database: string, name: string): Uint8Array {
  return hasPlainKeys(database) ? new TextEncoder().encode(name) : encodeTupleKey([name]);
}

/** The common prefix of the keys of all queues whose encoded name starts with `prefix`. */
export function queueKeyPrefix(database: string, prefix: Uint8Array = new Uint8Array()): Uint8Array {
  return encodeTupleKey([database, prefix]).slice(0, -1);
}

/** Builds the keys of one queue. */
export class QueueKeys {
  readonly database: string;
  readonly queue: Uint8Array;
  /** The key that consumers watch, and the prefix of all others. */
  readonly marker: Uint8Array;

  constructor(database: string, queue: Uint8Array) {
    this.database = database;
    this.queue = queue;
    this.marker = encodeTupleKey([database, queue]);
  }

  /** The queue that a stored key belongs to. */
  static parse(key: Uint8Array): QueueKeys {
    const [database, queue] = decodeTupleKey(key);
    return new QueueKeys(database as string, queue as Uint8Array);
  }

  static parseReadyTimeMs(key: Uint8Array): number {
    return decodeTupleKey(key.subarray(-RECEIPT_BYTES))[0] as number;
  }

  /** For display. A key that no name encodes to is shown in hexadecimal. */
  get name(): string {
    if (hasPlainKeys(this.database)) return new TextDecoder().decode(this.queue);
    const [name, ...rest] = tryDecodeTupleKey(this.queue) ?? [];
    if (typeof name === "string" && rest.length === 0) return name;
    return Array.from(this.queue, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  /** The exclusive upper bound of this queue's keys. */
  get end(): Uint8Array {
    return tuplePrefixRange(this.marker).before;
  }

  range(state: QueueState, ...order: number[]): { readonly from: Uint8Array; readonly before: Uint8Array } {
    return tuplePrefixRange(concat(this.marker, STATE_PARTS[state], encodeTupleKey(order)));
  }

  /** @param id the message's encoded id, or its previous key, which ends with it */
  message(state: QueueState, order: number, id: Uint8Array): Uint8Array {
    return concat(this.marker, STATE_PARTS[state], encodeTupleKey([order]), id.subarray(-ID_BYTES));
  }

  claim(receipt: Uint8Array): Uint8Array {
    return concat(this.marker, STATE_PARTS.claimed, receipt);
  }
}

function concat(...parts: Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}
