/**
 * Decides what the enqueues of a transaction do to one queue, without writing anything. An enqueue adds a
 * job, unless it meets one that it updates, duplicates or debounces.
 *
 * @module
 */
import {
  type Atomic,
  compareBytes,
  computePayloadChecksum,
  type Duplicate,
  ETCD_DATABASE,
  isBetween,
  LEVEL,
  type MessageControls,
  type MessageId,
  type QueueMessage,
  type Replacement,
} from "../../../../packraft/mod.ts";
import { isSameId, type JobLocation, type QueueKeys, resolveOutcomeKey } from "../../../encodings/mod.ts";
import type { EntryStore } from "../../engine/entry_store.ts";
import { encodeKeyRejection, encodeResult } from "../../results.ts";
import { findCompletions } from "../claims.ts";
import type { Enqueue } from "./forms.ts";
import { findStoredQueue } from "../reads.ts";
import type { State } from "../space.ts";
import type { StoredQueue } from "../stored_queue.ts";
import { QueueTransitions } from "../transitions.ts";

/** The job that an enqueue meets, which is in the queue or earlier in the transaction. */
interface Original {
  readonly id: MessageId;
  readonly controls: MessageControls | undefined;
  readonly isClaimed: boolean;
  /** Returns its payload and options, which are valid until the next write. */
  read(): QueueMessage;
}

/** An enqueue that adds its job, or that gives its payload to the `target`. */
export type Write = Enqueue & { readonly target?: MessageId };

export class QueuePlan {
  readonly keys: QueueKeys;
  /** In the order of the transaction. */
  readonly writes: Write[] = [];
  /** The writes that add a job. */
  readonly added: Enqueue[] = [];
  readonly duplicates: Duplicate[] = [];
  /** The claimed jobs that get a successor. */
  readonly superseded: MessageId[] = [];
  /** An upper bound for the quota usage that the writes add. */
  bytes = 0;
  /** The transaction's result, if an enqueue would make a change that is not allowed. */
  rejection: Uint8Array | undefined;
  readonly #state: State;
  readonly #atomic: Atomic;
  #opened: QueueTransitions | undefined;

  constructor(state: State, atomic: Atomic, keys: QueueKeys) {
    this.#state = state;
    this.#atomic = atomic;
    this.keys = keys;
  }

  /**
   * Returns the queue, as the same instance while `entries` is the same: the transaction's other writes can
   * discard an empty queue database. So the writes need not read again the tenants whose sizes were checked,
   * which takes 15 % more CPU time.
   */
  open(entries: EntryStore): QueueTransitions {
    if (this.#opened?.queue.entries.store !== entries) {
      this.#opened = new QueueTransitions(this.#state, entries, this.keys);
    }
    return this.#opened;
  }

  plan(enqueue: Enqueue): void {
    const { controls, replacement } = enqueue;
    if (replacement?.ids[0] !== undefined) this.#update(enqueue, replacement.ids[0], replacement);
    else if (!controls?.deduplicationId.length) this.#add(enqueue);
    else if (replacement === undefined) this.#deduplicate(enqueue, controls);
    else this.#debounce(enqueue, controls, replacement);
  }

  /**
   * Replaces a job's payload, unless it is gone or claimed, or lacked the checksum before the transaction.
   */
  #update(enqueue: Enqueue, id: MessageId, replacement: Replacement): void {
    const { checksum } = replacement;
    const original = this.#findStored((queue) => queue.find(id));
    if (original === undefined || original.isClaimed) return;
    if (checksum === undefined || checksum === computePayloadChecksum(original.read())) {
      this.#replace(enqueue, original, replacement);
    }
  }

  /** Adds a job, unless another holds its deduplication id. */
  #deduplicate(enqueue: Enqueue, controls: MessageControls): void {
    const holder = this.#findHolder(controls);
    // A debounced job that has started keeps its id only for the enqueues that would replace it. Once one of
    // this transaction has, the job is waiting again.
    const hasStarted = holder?.controls?.debounce === "started" && holder.controls.until === "started" &&
      !this.writes.some((write) => hasSameDeduplicationId(write, controls));
    if (holder === undefined || hasStarted) this.#add(enqueue);
    else this.#duplicate(enqueue, holder);
  }

  /** Replaces the payload of the job that holds the id, or adds a successor if that one is claimed. */
  #debounce(enqueue: Enqueue, controls: MessageControls, replacement: Replacement): void {
    const holder = this.#findHolder(controls);
    if (holder !== undefined && !holder.isClaimed) return this.#replace(enqueue, holder, replacement);
    this.#add(enqueue);
    if (holder && this.#state.featureLevel >= LEVEL.debouncedRetries) this.superseded.push(holder.id);
  }

  #add(enqueue: Enqueue): void {
    const { id, controls } = enqueue;
    if (controls?.outcome?.isPrefix) {
      const key = resolveOutcomeKey(this.keys.database, controls.outcome, id);
      const sizeBytes = enqueue.sizeBytes + key.length - controls.outcome.key.length;
      enqueue = {
        ...enqueue,
        sizeBytes,
        controls: { ...controls, outcome: { key, ttlMs: controls.outcome.ttlMs } },
      };
    }
    this.writes.push(enqueue);
    this.added.push(enqueue);
  }

  #duplicate({ id, controls }: Enqueue, original: Original): void {
    this.duplicates.push({ position: id.position, id: original.id });
    if (controls?.outcome === undefined) return;
    // With another key than the original's, the producer would wait for a key that nothing writes.
    const wanted = resolveOutcomeKey(this.keys.database, controls.outcome, original.id);
    const actual = original.controls?.outcome?.key;
    if (actual === undefined || compareBytes(wanted, actual) !== 0) {
      this.rejection ??= encodeResult({ status: "rejected", rejection: "otherOutcome" });
    }
  }

  #replace(enqueue: Enqueue, original: Original, replacement: Replacement): void {
    this.#duplicate(enqueue, original);
    const { message } = enqueue;
    // The new payload may be written to the original's dead-letter keys.
    const { value, keysIfUndelivered } = original.read();
    if (
      this.keys.database === ETCD_DATABASE && message.encoding !== "bytes" && keysIfUndelivered.length > 0
    ) {
      this.rejection ??= encodeResult({ status: "rejected", rejection: "notBytes" });
    }
    const denied = keysIfUndelivered.find((key) => !isWritable(key, replacement));
    if (denied !== undefined) this.rejection ??= encodeKeyRejection("deadLetterKeys", denied);
    this.writes.push({ ...enqueue, target: original.id });
    this.bytes += Math.max(0, message.value.length - value.length);
  }

  /** Finds the job that holds a deduplication id. */
  #findHolder(controls: MessageControls): Original | undefined {
    const twin = this.added.find((added) => hasSameDeduplicationId(added, controls));
    if (twin === undefined) return this.#findStored((queue) => queue.findHolder(controls));
    return { id: twin.id, controls: twin.controls, isClaimed: false, read: () => twin.message };
  }

  /** A job that the transaction completes counts as gone, so that it can enqueue its own successor. */
  #findStored(locate: (queue: StoredQueue) => JobLocation | undefined): Original | undefined {
    const queue = findStoredQueue(this.#state, this.keys);
    const location = queue && locate(queue);
    if (!queue || !location) return undefined;
    const { id, section } = location;
    if (findCompletions(this.#atomic, this.keys).some((each) => isSameId(each.id, id))) return undefined;
    const controls = queue.readControls(location);
    return { id, controls, isClaimed: section === "claimed", read: () => queue.peekMessage(location) };
  }
}

function hasSameDeduplicationId({ controls }: Enqueue, other: MessageControls): boolean {
  return controls !== undefined && compareBytes(controls.deduplicationId, other.deduplicationId) === 0 &&
    compareBytes(controls.tenant, other.tenant) === 0;
}

function isWritable(key: Uint8Array, { writable }: Replacement): boolean {
  return writable.length === 0 || writable.some(({ from, before }) => isBetween(key, from, before));
}
