/**
 * The order in which a call asks the servers. One that was silent comes last, until it is heard again.
 *
 * A machine without power refuses no connection, so an attempt there takes all its time. If each call began there again,
 * each would take a second, and calls with less time would never reach the nodes that run. A refused connection does not
 * count as silence. But it costs a round trip, so the search for a leader begins with the last redirect.
 *
 * @module
 */
import type { ClientRequest, ClientResponse } from "../../../packraft/mod.ts";
import { needsLeader, readModeOf } from "./response_types.ts";
import type { Outcome } from "../transport/connection.ts";
import { type Attempt, isSilence } from "./retry_policy.ts";
import type { EventPlatform } from "../transport/event_platform.ts";
import { isSameServer, nameOf, type ServerAddress } from "../transport/platform.ts";
import type { Servers } from "./servers.ts";

/** How long after its last silence a server is asked whether it is back. */
const PING_AFTER_MS = 1_000;

interface Absence {
  readonly server: ServerAddress;
  /** Infinity while a ping is under way. */
  pingAtMs: number;
}

export class ServerOrder {
  readonly #listed: readonly ServerAddress[];
  readonly #servers: Servers;
  readonly #platform: Pick<EventPlatform, "now" | "random">;
  /** The silent servers by name. The one that failed last is the last. */
  readonly #absences = new Map<string, Absence>();
  /** The other listed servers. */
  #present: readonly ServerAddress[];
  #hasHeard = false;
  /** The leader that the last redirect has named, and the server that named it, unless they have failed since. */
  #clues: readonly ServerAddress[] = [];

  constructor(listed: readonly ServerAddress[], servers: Servers, platform: EventPlatform) {
    this.#listed = this.#present = listed;
    this.#servers = servers;
    this.#platform = platform;
  }

  /** Whether nothing speaks for the first server: none has answered yet, or all were silent. */
  get isGuess(): boolean {
    return !this.#hasHeard || this.#present.length === 0;
  }

  /**
   * All listed servers, in the order for this request. Pings the silent ones that it passes over, when that is due.
   *
   * @param first where the call begins, if that is settled
   */
  serversFor(request: ClientRequest, first: ServerAddress | undefined): readonly ServerAddress[] {
    const start = this.#startOf(request, first);
    const order = this.#present.map((_, place, all) => all[(start + place) % all.length] as ServerAddress);
    for (const absence of this.#absences.values()) {
      // No ping is needed for the server that the call asks first, nor to find a leader: the others name it.
      if (order.length > 0 && !needsLeader(request)) this.#maybePing(absence);
      order.push(absence.server);
    }
    return order;
  }

  /** Notes how an attempt has ended. */
  note(server: ServerAddress, attempt: Attempt | Outcome): void {
    if (isSilence(attempt)) return this.noteSilence(server);
    this.#hasHeard ||= attempt.kind === "answered";
    if ("response" in attempt && attempt.response.type === "RedirectResponse") {
      this.#clues = [{ host: attempt.response.host, port: attempt.response.clientPort }, server];
    } else if (attempt.kind !== "answered") {
      this.#clues = this.#clues.filter((clue) => !isSameServer(clue, server));
    }
    if (this.#absences.size > 0 && this.#absences.delete(nameOf(server))) this.#findPresent();
  }

  noteSilence(server: ServerAddress): void {
    if (!this.#listed.some((one) => isSameServer(one, server))) return;
    const name = nameOf(server);
    this.#absences.delete(name);
    this.#absences.set(name, { server, pingAtMs: this.#platform.now() + PING_AFTER_MS });
    this.#findPresent();
  }

  /** Asks a server whether it is there, and notes what comes of it. */
  ping(server: ServerAddress, ended?: (response: ClientResponse | undefined) => void): void {
    if (this.#servers.isClosed) return ended?.(undefined);
    this.#servers.attempt(server, { type: "PingRequest" }, Infinity, (outcome) => {
      this.note(server, outcome);
      ended?.(outcome.kind === "answered" ? outcome.responses[0] : undefined);
    });
  }

  #findPresent(): void {
    this.#present = this.#listed.filter((one) => !this.#absences.has(nameOf(one)));
  }

  #startOf(request: ClientRequest, first: ServerAddress | undefined): number {
    if (first !== undefined) return this.#placeOf([first]);
    if (needsLeader(request)) return this.#placeOf(this.#clues);
    // Reads that any node can serve are spread over the nodes.
    return readModeOf(request) === "any" ? Math.floor(this.#platform.random() * this.#present.length) : 0;
  }

  /** The place of the first of these servers that is present; else 0. */
  #placeOf(servers: readonly ServerAddress[]): number {
    const places = servers.map((server) => this.#present.findIndex((one) => isSameServer(one, server)));
    return places.find((place) => place >= 0) ?? 0;
  }

  #maybePing(absence: Absence): void {
    if (this.#servers.turnMs < absence.pingAtMs) return;
    absence.pingAtMs = Infinity;
    this.ping(absence.server);
  }
}
