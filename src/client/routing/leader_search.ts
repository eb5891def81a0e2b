/**
 * Knows the leader, as far as this client can. While the leader is unknown, one request looks for it and the others
 * wait for the result. Hundreds of searches at once would take the processors that the election needs.
 *
 * @module
 */
import type { CallLimits } from "./call_limits.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import { isSameServer, type ServerAddress } from "../transport/platform.ts";
import { Sleepers, type Timers } from "./sleepers.ts";

/** A request that needs the leader. */
export interface Seeker {
  readonly limits: Pick<CallLimits, "deadlineMs" | "signal">;
}

type Clock = Timers & Pick<EventPlatform, "now">;

export class LeaderSearch<Request extends Seeker = Seeker> {
  readonly #clock: Clock;
  readonly #sleepers: Sleepers;
  #leader: ServerAddress | undefined;
  /** The request that looks for the leader. There is none while the leader is known. */
  #scout: Request | undefined;
  /** The requests that wait for the scout, and what wakes each. */
  readonly #waiting = new Map<Request, () => void>();
  #onAwaited: ((waiting: Request) => boolean) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sleepers = new Sleepers(clock);
  }

  get leader(): ServerAddress | undefined {
    return this.#leader;
  }

  /** Notes that a server answered as only a leader does. */
  found(server: ServerAddress): void {
    if (isSameServer(server, this.#leader)) return;
    this.#leader = server;
    this.#scout = this.#onAwaited = undefined;
    this.#sleepers.wakeAll();
  }

  /** Notes that a server did not answer as a leader does. */
  lost(server: ServerAddress): void {
    if (isSameServer(server, this.#leader)) this.#leader = undefined;
  }

  /** Whether a new request should wait, because another one already looks for the leader. */
  get isUnderWay(): boolean {
    return this.#scout !== undefined;
  }

  /**
   * Makes `request` wait for `pauseMs`. If another request looks for the leader, it waits instead until that one has
   * found something or hands the search over. It never waits longer than `maxMs`.
   */
  pause(request: Request, pauseMs: number, maxMs: number, goOn: () => void): void {
    if (this.#leader === undefined) this.#scout ??= request;
    if (!this.isUnderWay || this.#scout === request) return this.sleep(Math.min(pauseMs, maxMs), goOn);
    const wake = this.#sleepers.add(maxMs, () => {
      this.#waiting.delete(request);
      goOn();
    });
    this.#waiting.set(request, wake);
    if (this.#onAwaited?.(request) === true) this.#onAwaited = undefined;
  }

  /** Tells the scout of each request that waits for it, now or later, until `tell` returns true or is replaced. */
  whenAwaited(scout: Request, tell: (waiting: Request) => boolean): void {
    if (this.#scout !== scout) return;
    this.#onAwaited = undefined;
    for (const request of this.#waiting.keys()) if (tell(request)) return;
    this.#onAwaited = tell;
  }

  /** Calls `goOn` after `ms`, or when a leader is found or the search ends. */
  sleep(ms: number, goOn: () => void): void {
    this.#sleepers.add(ms, goOn);
  }

  /** `request` is over. If it looked for the leader, another request takes over the search. */
  ended(request: Request): void {
    if (this.#scout !== request) return;
    this.#onAwaited = undefined;
    const nowMs = this.#clock.now();
    this.#scout = hasGivenUp(request, nowMs) ? this.#wakeSuccessor(nowMs) : undefined;
    // The scout has met an error that the others will meet too.
    if (this.#scout === undefined) this.#sleepers.wakeAll();
  }

  /** Ends all waits, because the client closes. */
  stop(): void {
    this.#sleepers.wakeAll();
  }

  /**
   * Wakes and returns the request that has the most time left. The oldest would give up a moment later, and the next one
   * too. Requests that have given up are woken as well, so that they end.
   */
  #wakeSuccessor(nowMs: number): Request | undefined {
    let successor: Request | undefined;
    for (const [request, wake] of this.#waiting) {
      if (hasGivenUp(request, nowMs)) wake();
      else if (request.limits.deadlineMs >= (successor?.limits.deadlineMs ?? nowMs)) successor = request;
    }
    if (successor !== undefined) this.#waiting.get(successor)?.();
    return successor;
  }
}

function hasGivenUp({ limits: { deadlineMs, signal } }: Seeker, nowMs: number): boolean {
  return deadlineMs <= nowMs || signal?.aborted === true;
}
