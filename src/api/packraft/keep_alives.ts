/**
 * Sends keepalives to waiting clients, so that they can distinguish a slow node from a dead one without
 * resending their requests. A client's ping could not do that: it would queue behind the uploads and the
 * backpressure that are keeping the client waiting.
 *
 * @module
 */
import type { Timers } from "../../runtime/mod.ts";
import type { Connection } from "../../net/mod.ts";

/**
 * The interval between keepalives to a waiting client. A client tolerates a second of silence, which must
 * also cover a 300 ms round trip and a 500 ms pause.
 */
const INTERVAL_MS = 150;

interface Client {
  readonly connection: Pick<Connection, "writeCount" | "incomplete">;
  readonly isWaiting: boolean;
  sendKeepAlive(): void;
}

export class KeepAlives {
  readonly #timers: Pick<Timers, "after" | "now">;
  /** The recently active clients, with their write counts at the start of the interval. */
  readonly #clients = new Map<Client, number>();
  #cancelTimer: (() => void) | undefined;

  constructor(timers: Pick<Timers, "after" | "now">) {
    this.#timers = timers;
  }

  /** Tracks a client until it is no longer waiting. */
  add(client: Client): void {
    if (!this.#clients.has(client)) this.#clients.set(client, client.connection.writeCount);
    this.#cancelTimer ??= this.#timers.after(INTERVAL_MS, this.#sweep);
  }

  delete(client: Client): void {
    this.#clients.delete(client);
    if (this.#clients.size > 0) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  readonly #sweep = (): void => {
    this.#cancelTimer = this.#timers.after(INTERVAL_MS, this.#sweep);
    const recentMs = this.#timers.now() - 2 * INTERVAL_MS;
    for (const [client, writeCount] of this.#clients) {
      const isUploading = (client.connection.incomplete?.progressMs ?? -Infinity) >= recentMs;
      if (client.isWaiting || isUploading) {
        if (client.connection.writeCount === writeCount) client.sendKeepAlive();
        this.#clients.set(client, client.connection.writeCount);
      } else this.delete(client);
    }
  };
}
