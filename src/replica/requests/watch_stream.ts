/**
 * Turns a state machine subscription into responses. They are built on demand, so a slow watcher costs only
 * its cursor into the state machine's changes.
 *
 * A response without events is a progress notification: it asserts that nothing has changed. An isolated node
 * cannot know that, so it fails its subscriptions instead, and the clients switch nodes.
 *
 * @module
 */
import { type ClientResponse, type ClientResponseOf, errorMessage } from "../../../packraft/mod.ts";
import {
  checkedLength,
  MAX_PAGE_ITEMS,
  readEstimate,
  type ReplicatedState,
  type StateMachine,
  type Subscription,
} from "../../state_machine/mod.ts";
import { outOfSync, stateMachineError, unwatchable } from "./responses.ts";

/** The target payload size of one response. */
const RESPONSE_BYTES = 64 * 1024;

type WatchableMachine = StateMachine & Required<Pick<StateMachine, "subscribe">>;

/**
 * A subscription whose `next` can leave an event unread if it exceeds `maxBytes`, and then reports its size
 * in `deferredBytes`. The key-value store's subscriptions do that; those of other state machines ignore
 * `maxBytes`.
 */
interface DeferringSubscription extends Subscription {
  next(maxBytes?: number): Uint8Array | undefined;
  readonly deferredBytes?: number;
}

/** Returns the stream, or an error response. */
export function openWatchStream(
  state: ReplicatedState,
  query: Uint8Array,
  isOutOfSync: () => boolean,
): WatchStream | ClientResponse {
  if (!isWatchable(state)) return unwatchable(state.machine.name);
  try {
    return new WatchStream(state, query, isOutOfSync);
  } catch (error) {
    return stateMachineError(error);
  }
}

function isWatchable(state: ReplicatedState): state is ReplicatedState<WatchableMachine> {
  return state.machine.subscribe !== undefined;
}

export class WatchStream {
  /** Called when the stream becomes ready for `take`. Must not re-enter the stream. */
  onEvents: () => void = () => {};
  /** Called exactly once, when the stream closes. */
  onClose: () => void = () => {};
  /** The approximate memory that the state machine holds for this subscription, excluding the query. */
  readonly sizeBytes: number;
  readonly #state: ReplicatedState;
  readonly subscription: DeferringSubscription;
  readonly #isOutOfSync: () => boolean;
  #hasEvents = true;
  #isClosed = false;
  #failure: string | undefined;

  /** @throws whatever the state machine throws for an invalid query */
  constructor(state: ReplicatedState<WatchableMachine>, query: Uint8Array, isOutOfSync = () => false) {
    this.#state = state;
    this.#isOutOfSync = isOutOfSync;
    this.subscription = state.machine.subscribe(query, () => this.wake());
    this.sizeBytes = readEstimate(this.subscription, "sizeBytes");
  }

  get hasEvents(): boolean {
    return this.#hasEvents;
  }

  /** The size of the event that did not fit into the last `take`, or 0. */
  get deferredBytes(): number {
    return this.subscription.deferredBytes ?? 0;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Returns the pending events, or a progress notification if there are none. A state machine exception fails
   * only this subscription: no state depends on it, and the caller may be outside an event loop iteration.
   */
  take(maxBytes = Infinity): ClientResponse {
    const events: Uint8Array[] = [];
    try {
      if (this.#failure === undefined) return this.#takeInto(events, maxBytes);
    } catch (error) {
      this.#failure = errorMessage(error);
      this.#hasEvents = true;
      // Deliver the events that preceded the failure first.
      if (events.length > 0) return { type: "SubscribeResponse", done: false, progressVersion: 0, events };
    }
    this.close();
    return stateMachineError(
      `state machine "${this.#state.machineName}" failed to produce an event: ${this.#failure}`,
    );
  }

  #takeInto(events: Uint8Array[], maxBytes: number): ClientResponse {
    this.#state.slicer.assertReadable();
    let sizeBytes = 0;
    let isDrained = false;
    while (sizeBytes < Math.min(maxBytes, RESPONSE_BYTES) && events.length < MAX_PAGE_ITEMS && !isDrained) {
      const next = this.subscription.next(maxBytes - sizeBytes);
      if (next === undefined) isDrained = true;
      else if (checkedLength(next, "it") === 0) break; // an empty event asks for a pause during a long scan
      else {
        events.push(next);
        sizeBytes += next.length;
      }
    }
    const progressVersion = this.finishRead(isDrained, events.length);
    if (typeof progressVersion !== "number") return progressVersion;
    return { type: "SubscribeResponse", done: this.#isClosed, progressVersion, events };
  }

  /**
   * Call after reading from `subscription`. Returns the version up to which everything has been read, 0 if
   * more is pending, or the error that ends the stream.
   */
  finishRead(isDrained: boolean, eventCount: number): number | ClientResponse {
    this.#hasEvents = !isDrained;
    if (isDrained && this.subscription.done === true) this.close();
    if (isDrained && !this.#isClosed && this.#isOutOfSync()) {
      if (eventCount === 0) {
        this.close();
        return outOfSync();
      }
      // Deliver these last events first, and request another read right away to deliver the out-of-sync
      // error.
      this.#hasEvents = true;
    }
    return isDrained ? this.#state.versionAt(this.#state.lastApplied) : 0;
  }

  /** Closes the stream and returns its final response. Idempotent. */
  close(): ClientResponseOf<"SubscribeResponse"> {
    if (!this.#isClosed) this.#release();
    return { type: "SubscribeResponse", done: true, progressVersion: 0, events: [] };
  }

  #release(): void {
    this.#isClosed = true;
    try {
      this.subscription.close();
    } catch {
      // Ignore the state machine's exception, so that it cannot interrupt closing a connection or the node.
      // No state or response depends on this call.
    }
    this.onClose();
  }

  /**
   * Requests a call to `take`, because there are new events or the node has lost contact with its cluster.
   */
  wake(): void {
    // Waking a closed stream would resend its final response and release its memory budget twice.
    if (this.#hasEvents || this.#isClosed) return;
    this.#hasEvents = true;
    this.onEvents();
  }
}
