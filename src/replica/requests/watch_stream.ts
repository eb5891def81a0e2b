/**
 * What happens in the state machine, as responses to a client that asked to be told. No response is made before it is
 * taken. So a slow reader costs no more than its place in the machine's history does.
 *
 * A response without news says that nothing has happened. A node that is cut off from the others cannot know that, and
 * its clients would wait for ever. So it ends their subscriptions instead, and they can go to another node.
 *
 * @module
 */
import type { ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import {
  checkedLength,
  estimateOf,
  MAX_PAGE_ITEMS,
  messageOf,
  type ReplicatedState,
  type StateMachine,
  type Subscription,
} from "../../state_machine/mod.ts";
import { outOfTouch, refusedByMachine, unwatchable } from "./responses.ts";

/** About how many bytes of news one response carries. */
const RESPONSE_BYTES = 64 * 1024;

/** A machine that tells what happens in it. */
type WatchableMachine = StateMachine & Required<Pick<StateMachine, "subscribe">>;

/** The news for a question, or why there can be none. */
export function newsFor(
  state: ReplicatedState,
  question: Uint8Array,
  isOutOfTouch: () => boolean,
): NewsStream | ClientResponse {
  if (!isWatchable(state)) return unwatchable(state.machine.name);
  try {
    return new NewsStream(state, question, isOutOfTouch);
  } catch (error) {
    return refusedByMachine(error);
  }
}

function isWatchable(state: ReplicatedState): state is ReplicatedState<WatchableMachine> {
  return state.machine.subscribe !== undefined;
}

export class NewsStream {
  /** Called when there is something to take after there was nothing. It must not call back. */
  onNews: () => void = () => {};
  /** Called once, when it is over. */
  onOver: () => void = () => {};
  /** About how much memory the machine holds for it, besides its question. */
  readonly sizeBytes: number;
  readonly #state: ReplicatedState;
  readonly #subscription: Subscription;
  readonly #isOutOfTouch: () => boolean;
  #isNew = true;
  #hasNews = false;
  #isOver = false;
  #failure: string | undefined;

  /** @throws whatever the machine throws for a question that it does not understand */
  constructor(state: ReplicatedState<WatchableMachine>, question: Uint8Array, isOutOfTouch = () => false) {
    this.#state = state;
    this.#isOutOfTouch = isOutOfTouch;
    this.#subscription = state.machine.subscribe(question, () => this.wake());
    this.sizeBytes = estimateOf(this.#subscription, "sizeBytes");
  }

  /** Whether there is something to take. */
  get hasNews(): boolean {
    return this.#isNew || this.#hasNews;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * What has happened and was not told yet. That may be nothing: even so it is worth a response now and then. If the
   * machine fails, only this subscription ends: no state depends on it, and the caller may be outside any turn.
   */
  take(): ClientResponse {
    const news: Uint8Array[] = [];
    try {
      if (this.#failure === undefined) return this.#takeInto(news);
    } catch (error) {
      this.#failure = messageOf(error);
      this.#hasNews = true;
      // The news before the failure still leaves.
      if (news.length > 0) return { type: "SubscribeResponse", isOver: false, toldUpTo: 0, news };
    }
    this.end();
    return refusedByMachine(
      `the state machine "${this.#state.machineName}" failed to give its news: ${this.#failure}`,
    );
  }

  #takeInto(news: Uint8Array[]): ClientResponse {
    this.#isNew = false;
    let sizeBytes = 0;
    let isDrained = false;
    while (sizeBytes < RESPONSE_BYTES && news.length < MAX_PAGE_ITEMS && !isDrained) {
      const next = this.#subscription.next();
      if (next === undefined) isDrained = true;
      else if (checkedLength(next, "it") === 0) break; // the machine has much to look through
      else {
        news.push(next);
        sizeBytes += next.length;
      }
    }
    this.#hasNews = !isDrained;
    if (isDrained && this.#subscription.isOver === true) this.end();
    if (isDrained && !this.#isOver && this.#isOutOfTouch()) {
      if (news.length === 0) {
        this.end();
        return outOfTouch();
      }
      this.#hasNews = true; // the error follows these last events immediately
    }
    const toldUpTo = isDrained ? this.#state.versionAt(this.#state.lastApplied) : 0;
    return { type: "SubscribeResponse", isOver: this.#isOver, toldUpTo, news };
  }

  /** Nobody wants to know any more, or there is no more. The machine hears of that once. */
  end(): ClientResponseOf<"SubscribeResponse"> {
    if (!this.#isOver) this.#becomeOver();
    return { type: "SubscribeResponse", isOver: true, toldUpTo: 0, news: [] };
  }

  #becomeOver(): void {
    this.#isOver = true;
    try {
      this.#subscription.end();
    } catch {
      // This runs while a connection or the node closes, and that must go on. No state and no answer depends on it.
    }
    this.onOver();
  }

  /** Requests a call to `take`, because there are new events or the node has lost contact with its cluster. */
  wake(): void {
    // After the end it would be sent again, and give its memory back to the node's account again.
    if (this.#hasNews || this.#isOver) return;
    this.#hasNews = true;
    this.onNews();
  }
}
