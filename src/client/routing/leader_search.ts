/**
 * Leader discovery. While the leader is unknown, one request searches and the others wait for its result.
 * Hundreds of concurrent searches would take CPU time away from the election.
 *
 * @module
 */
import type { CallLimits } from "./call_limits.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import { isSameServer, type ServerAddress } from "../transport/platform.ts";
import { Sleepers, type Timers } from "./sleepers.ts";

/** A request that needs the leader. */
export interface LeaderRequest {
  readonly limits: Pick<CallLimits, "deadlineMs" | "signal">;
}

type Clock = Timers & Pick<EventPlatform, "now">;

export class LeaderSearch<Request extends LeaderRequest = LeaderRequest> {
  readonly #clock: Clock;
  readonly #sleepers: Sleepers;
  #leader: ServerAddress | undefined;
  /** The request that is searching. Undefined while the leader is known. */
  #searcher: Request | undefined;
  /** The requests waiting for the searcher, with their wake functions. */
  readonly #waiting = new Map<Request, () => void>();
  #waiterListener: ((waiting: Request) => boolean) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sleepers = new Sleepers(clock);
  }

  get leader(): ServerAddress | undefined {
    return this.#leader;
  }

  /** Records that `server` responded as the leader. */
  found(server: ServerAddress): void {
    if (isSameServer(server, this.#leader)) return;
    this.#leader = server;
    this.#searcher = this.#waiterListener = undefined;
    this.#sleepers.wakeAll();
  }

  /** Records that `server` failed or is not the leader. */
  lost(server: ServerAddress): void {
    if (isSameServer(server, this.#leader)) this.#leader = undefined;
  }

  get isInProgress(): boolean {
    return this.#searcher !== undefined;
  }

  /**
   * Delays `request` by `pauseMs` or, if another request is searching, until that one finds the leader or
   * hands over the search. Waits at most `maxMs`.
   */
  pause(request: Request, pauseMs: number, maxMs: number, resume: () => void): void {
    if (this.#leader === undefined) this.#searcher ??= request;
    if (!this.isInProgress || this.#searcher === request) {
      return void this.sleep(Math.min(pauseMs, maxMs), resume);
    }
    const wake = this.#sleepers.add(maxMs, () => {
      this.#waiting.delete(request);
      resume();
    });
    this.#waiting.set(request, wake);
    if (this.#waiterListener?.(request) === true) this.#waiterListener = undefined;
  }

  /**
   * Calls `listener` for each request that is waiting, or later starts waiting, for `searcher` to find the
   * leader, until the listener returns true or is replaced. Does nothing unless `searcher` is the request
   * that is searching.
   */
  onWaiter(searcher: Request, listener: (waiting: Request) => boolean): void {
    if (this.#searcher !== searcher) return;
    this.#waiterListener = undefined;
    for (const request of this.#waiting.keys()) if (listener(request)) return;
    this.#waiterListener = listener;
  }

  /** Calls `resume` after `ms`, or earlier if the search ends or the returned function is called. */
  sleep(ms: number, resume: () => void): () => void {
    return this.#sleepers.add(ms, resume);
  }

  /** Called when a request completes. If it was searching, another request takes over. */
  onRequestDone(request: Request): void {
    if (this.#searcher !== request) return;
    this.#waiterListener = undefined;
    const nowMs = this.#clock.now();
    this.#searcher = isAbandoned(request, nowMs) ? this.#wakeSuccessor(nowMs) : undefined;
    // If no request has taken over the search, wake all the waiting requests. For example, the searcher may
    // have failed with an error that they will all get too.
    if (this.#searcher === undefined) this.#sleepers.wakeAll();
  }

  /** Wakes all waiters when the client closes. */
  stop(): void {
    this.#sleepers.wakeAll();
  }

  /**
   * Wakes and returns the waiting request that takes over the search. That is the one with the latest
   * deadline, since the oldest is about to time out too. Also wakes expired and aborted requests so that they
   * can fail.
   */
  #wakeSuccessor(nowMs: number): Request | undefined {
    let successor: Request | undefined;
    for (const [request, wake] of this.#waiting) {
      if (isAbandoned(request, nowMs)) wake();
      else if (request.limits.deadlineMs >= (successor?.limits.deadlineMs ?? nowMs)) successor = request;
    }
    if (successor !== undefined) this.#waiting.get(successor)?.();
    return successor;
  }
}

function isAbandoned({ limits: { deadlineMs, signal } }: LeaderRequest, nowMs: number): boolean {
  return deadlineMs <= nowMs || signal?.aborted === true;
}
