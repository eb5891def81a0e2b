/**
 * Finds a server that answers, for calls that have no time to wait for a silent one. A new client cannot know which
 * are silent, and each command at a shell is a new client.
 *
 * It pings the servers in their order, each a little after the one before. A slow one may still be the first to answer.
 * The call itself goes out afterwards, so no write is left at a silent node with an unknown outcome.
 *
 * @module
 */
import type { EventPlatform } from "./event_platform.ts";
import type { ServerAddress } from "./platform.ts";
import type { ServerOrder } from "./server_order.ts";

export class RollCall {
  readonly #listed: readonly ServerAddress[];
  readonly #order: ServerOrder;
  readonly #platform: Pick<EventPlatform, "after" | "soon">;
  /** What wakes each call. They share the pings. */
  readonly #waiting = new Set<(found?: ServerAddress) => void>();
  /** Stands for the latest ping; undefined between two roll calls. */
  #cancelPatience: (() => void) | undefined;

  constructor(listed: readonly ServerAddress[], order: ServerOrder, platform: EventPlatform) {
    this.#listed = listed;
    this.#order = order;
    this.#platform = platform;
  }

  /** Calls `goOn` with the first server that answers, or with none after `maxMs` at the latest. */
  find(maxMs: number, goOn: (found?: ServerAddress) => void): void {
    const wake = (found?: ServerAddress) => {
      cancel();
      this.#waiting.delete(wake);
      this.#platform.soon(() => goOn(found));
    };
    const cancel = this.#platform.after(maxMs, () => wake());
    this.#waiting.add(wake);
    if (this.#cancelPatience === undefined) this.#ask(0, maxMs / this.#listed.length);
  }

  #ask(place: number, patienceMs: number): void {
    const server = this.#listed[place];
    if (server === undefined) return this.#end(undefined);
    this.#cancelPatience?.();
    const cancel = this.#cancelPatience = this.#platform.after(patienceMs, () => {
      this.#order.noteSilence(server);
      this.#ask(place + 1, patienceMs);
    });
    this.#order.ping(server, (hasAnswered) => {
      if (hasAnswered) this.#end(server);
      else if (this.#cancelPatience === cancel) this.#ask(place + 1, patienceMs);
    });
  }

  #end(found: ServerAddress | undefined): void {
    this.#cancelPatience?.();
    this.#cancelPatience = undefined;
    for (const wake of this.#waiting) wake(found);
  }
}
