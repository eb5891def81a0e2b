/**
 * Finds a server that answers, for calls that have no time to wait for a silent one. A new client cannot know which
 * are silent, and each command at a shell is a new client.
 *
 * It pings the servers in their order, each a little after the one before. A slow one may still be the first to answer.
 * It does not try them with the call itself: a write that is sent to a silent node has an unknown outcome.
 *
 * @module
 */
import type { CallLimits } from "./call_limits.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import type { ServerAddress } from "../transport/platform.ts";
import type { ServerOrder } from "./server_order.ts";
import type { ServersOptions } from "./servers.ts";

export class RollCall {
  readonly #listed: readonly ServerAddress[];
  readonly #order: ServerOrder;
  readonly #platform: Pick<EventPlatform, "after" | "now" | "soon">;
  /** With less time than this, a silent minority of the servers could leave a call no whole attempt. */
  readonly #enoughMs: number;
  /** The calls that wait, in their order. They share the pings. */
  readonly #waiting: ((found: ServerAddress | undefined) => void)[] = [];
  /** When the hastiest of them has to go on. */
  #untilMs = Infinity;
  /** The place of the server that was pinged last. */
  #place = 0;
  #cancelPatience: (() => void) | undefined;

  constructor({ servers, attemptTimeoutMs, platform }: ServersOptions, order: ServerOrder) {
    this.#listed = servers;
    this.#enoughMs = servers.length > 1 ? attemptTimeoutMs * (Math.floor(servers.length / 2) + 1) : 0;
    this.#order = order;
    this.#platform = platform;
  }

  /** While pings are under way, a call with more time waits too. Else it would overtake those before it. */
  isNeededFor({ timeoutMs }: CallLimits): boolean {
    return this.#isUnderWay || (this.#order.isGuess && timeoutMs < this.#enoughMs);
  }

  get #isUnderWay(): boolean {
    return this.#waiting.length > 0;
  }

  /** Calls `goOn` with the first server that answers, or with none after `maxMs` at the latest. */
  find(maxMs: number, goOn: (found: ServerAddress | undefined) => void): void {
    this.#waiting.push(goOn);
    const untilMs = this.#platform.now() + maxMs;
    if (untilMs >= this.#untilMs) return;
    this.#untilMs = untilMs;
    if (this.#waiting.length === 1) this.#ask(0);
    else this.#setPatience();
  }

  #ask(place: number): void {
    const server = this.#listed[place];
    if (server === undefined) return this.#end(undefined);
    this.#place = place;
    this.#setPatience();
    const goOn = (hasAnswered: boolean) => {
      if (hasAnswered) this.#end(server);
      else if (this.#isUnderWay && this.#place === place) this.#ask(place + 1);
    };
    // In a later step: the connection that tells the outcome is in the middle of its own work.
    this.#order.ping(server, (response) => this.#platform.soon(() => goOn(response !== undefined)));
  }

  /** Each server that is left gets an equal part of the time. */
  #setPatience(): void {
    const leftMs = Math.max(0, this.#untilMs - this.#platform.now());
    this.#cancelPatience?.();
    this.#cancelPatience = this.#platform.after(leftMs / (this.#listed.length - this.#place), () => {
      this.#order.noteSilence(this.#listed[this.#place] as ServerAddress);
      this.#ask(this.#place + 1);
    });
  }

  #end(found: ServerAddress | undefined): void {
    this.#cancelPatience?.();
    this.#untilMs = Infinity;
    for (const goOn of this.#waiting.splice(0)) goOn(found);
  }
}
