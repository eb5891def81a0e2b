/**
 * Decodes the enqueues of a transaction, and checks their form and feature level.
 *
 * @module
 */
import {
  ByteReader,
  compareBytes,
  decodeQueueMessage,
  type EnqueuedMessage,
  LEVEL,
  MAX_DEDUPLICATED_ENQUEUES,
  MAX_QUEUE_KEY_BYTES,
  MAX_TRANSACTION_AFTER_KEYS,
  MAX_USER_KEY_BYTES,
  type MessageControls,
  type MessageId,
  type Mutation,
  QUEUE_MESSAGE,
  type QueueMessage,
  type Replacement,
} from "../../../../packraft/mod.ts";
import { isSubqueued } from "../records.ts";
import { defined } from "../invariants.ts";

/** A decoded `enqueue` mutation. */
export interface Enqueue {
  /** The id of the job that it adds, if it adds one. */
  readonly id: MessageId;
  readonly mutation: Mutation;
  readonly message: QueueMessage;
  /** The encoded `message`. */
  readonly body: Uint8Array;
  /** The size of `body` with the job's controls. */
  readonly sizeBytes: number;
  readonly controls: MessageControls | undefined;
  readonly after: readonly Uint8Array[] | undefined;
  readonly replacement: Replacement | undefined;
}

let lastEncoded: Uint8Array | undefined;
let lastMessage: EnqueuedMessage | undefined;

/**
 * Decodes an enqueue's value, or returns the last result. Most transactions have one enqueue, and the checks
 * of its form and of its level and the plan all need it. Without this cache, a job takes 3 % more CPU time.
 */
function decodeMessage({ value }: Mutation): EnqueuedMessage | undefined {
  if (value !== lastEncoded) lastMessage = decodeQueueMessage(lastEncoded = value);
  return lastMessage;
}

/** Whether a transaction's enqueues are well-formed, and its result has space for all possible duplicates. */
export function areValidEnqueues(mutations: readonly Mutation[]): boolean {
  let deduplicatedCount = 0;
  let incrementCount = 0;
  let afterKeyCount = 0;
  for (const mutation of mutations) {
    const { kind, key, lease } = mutation;
    if (kind === "increment") incrementCount++;
    if (kind !== "enqueue") continue;
    const message = decodeMessage(mutation);
    if (message === undefined || key.length > MAX_QUEUE_KEY_BYTES || lease !== 0) return false;
    const { controls, after, replacement } = message;
    if (controls === undefined) continue;
    if (after !== undefined && !isValidAfter(mutation, message, after)) return false;
    if ((afterKeyCount += after?.length ?? 0) > MAX_TRANSACTION_AFTER_KEYS) return false;
    const hasId = controls.deduplicationId.length > 0;
    if (hasId || replacement !== undefined) deduplicatedCount++;
    const hasOptions = hasId || isSubqueued(controls) || controls.outcome !== undefined ||
      after !== undefined;
    if (controls.sequence !== 0 || controls.outcome?.ttlMs === 0) return false;
    if (controls.outcome?.isPrefix && controls.outcome.key.length > MAX_USER_KEY_BYTES) return false;
    // A change by id has no options, and any other replacement is of a job that has not started.
    if (replacement?.ids.length ? hasOptions : !hasOptions) return false;
    if (replacement?.ids.length === 0 && !(hasId && controls.until === "started")) return false;
  }
  return deduplicatedCount === 0 || deduplicatedCount + incrementCount <= MAX_DEDUPLICATED_ENQUEUES;
}

/** Whether a job that waits has a timeout, replaces nothing, and waits for other keys than its own. */
function isValidAfter(
  { ttlMs }: Mutation,
  { controls, replacement }: EnqueuedMessage,
  after: readonly Uint8Array[],
): boolean {
  const own = controls?.outcome?.isPrefix ? undefined : controls?.outcome?.key;
  return after.length > 0 && ttlMs > 0 && replacement === undefined &&
    !after.some((key) => own && compareBytes(key, own) === 0);
}

/** The feature level that the enqueues among a transaction's mutations need. */
export function findEnqueueLevel(mutations: readonly Mutation[]): number {
  let level = 0;
  for (const mutation of mutations) {
    const message = mutation.kind === "enqueue" ? decodeMessage(mutation) : undefined;
    if (message?.controls === undefined) continue;
    const { controls: { outcome, tenant }, after, replacement } = message;
    level = Math.max(
      level,
      replacement || tenant.length > 0 ? LEVEL.tenants : LEVEL.queueControls,
      replacement?.checksum === undefined ? 0 : LEVEL.conditionalUpdates,
      outcome === undefined ? 0 : outcome.isPrefix ? LEVEL.outcomePrefixes : LEVEL.outcomes,
      after === undefined ? 0 : LEVEL.after,
    );
  }
  return level;
}

/** How many outcome keys the enqueues among a transaction's mutations wait for. Each takes a read. */
export function countAfterKeys(mutations: readonly Mutation[]): number {
  let count = 0;
  for (const each of mutations) {
    // A job that waits has a timeout, so the others need not be decoded.
    if (each.kind === "enqueue" && each.ttlMs > 0) count += decodeMessage(each)?.after?.length ?? 0;
  }
  return count;
}

export function decodeEnqueue(mutation: Mutation, id: MessageId): Enqueue {
  const message = defined(decodeMessage(mutation), "only a valid command is applied");
  const { controls, after, replacement } = message;
  const reader = new ByteReader(mutation.value);
  if (controls !== undefined) QUEUE_MESSAGE.read(reader);
  const body = controls ? mutation.value.subarray(0, reader.offset) : mutation.value;
  return { id, mutation, message, body, sizeBytes: mutation.value.length, controls, after, replacement };
}
