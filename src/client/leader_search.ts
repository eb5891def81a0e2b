/**
 * Knows the leader, as far as this client can. While the leader is unknown, one request looks for it and the others
 * wait for the result. Hundreds of searches at once would take the processors that the election needs.
 *
 * @module
 */
import { nameOf, type ServerAddress } from "./platform.ts";
import { Sleepers, type Timers } from "./sleepers.ts";

export class LeaderSearch {
  readonly #sleepers: Sleepers;
  #leader: ServerAddress | undefined;
  /** The request that looks for the leader. */
  #scout: object | undefined;

  constructor(platform: Timers) {
    this.#sleepers = new Sleepers(platform);
  }

  get leader(): ServerAddress | undefined {
    return this.#leader;
  }

  /** Notes that a server answered as only a leader does. */
  found(server: ServerAddress): void {
    if (this.#leader !== undefined && nameOf(this.#leader) === nameOf(server)) return;
    this.#leader = server;
    this.#sleepers.wakeAll();
  }

  /** Notes that a server did not answer as a leader does. */
  lost(server: ServerAddress): void {
    if (this.#leader !== undefined && nameOf(this.#leader) === nameOf(server)) this.#leader = undefined;
  }

  /** Whether a new request should wait, because another one already looks for the leader. */
  get isUnderWay(): boolean {
    return this.#leader === undefined && this.#scout !== undefined;
  }

  /**
   * Makes `request` wait for `pauseMs`. If another request looks for the leader, it waits instead until that one has
   * found something or given up. It never waits longer than `maxMs`.
   */
  pause(request: object, pauseMs: number, maxMs: number, goOn: () => void): void {
    if (this.#leader === undefined) this.#scout ??= request;
    const isLookedFor = this.isUnderWay && this.#scout !== request;
    this.sleep(isLookedFor ? maxMs : Math.min(pauseMs, maxMs), goOn);
  }

  /** Calls `goOn` after `ms`, or when a leader is found or the search ends. */
  sleep(ms: number, goOn: () => void): void {
    this.#sleepers.add(ms, goOn);
  }

  /** `request` is over. If it looked for the leader, another request takes over the search. */
  ended(request: object): void {
    if (this.#scout !== request) return;
    this.#scout = undefined;
    this.#sleepers.wakeAll();
  }

  /** Ends all waits, because the client closes. */
  stop(): void {
    this.#sleepers.wakeAll();
  }
}
