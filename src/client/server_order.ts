/**
 * The order in which a call asks the servers. One that has not answered comes last, until it answers again.
 *
 * A machine without power refuses no connection, so an attempt there takes all its time. If each call began there again,
 * each would take a second, and calls with less time would never reach the nodes that run.
 *
 * @module
 */
import type { ClientRequest } from "../../packraft/mod.ts";
import { isAboutOneNode, needsLeader, readModeOf } from "./answers.ts";
import type { EventPlatform } from "./event_platform.ts";
import { nameOf, type ServerAddress } from "./platform.ts";
import type { Servers } from "./servers.ts";

/** How long after its last failure a server is asked whether it is back. */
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
  /** By name. The server that failed a call last is the last. */
  readonly #absences = new Map<string, Absence>();
  /** The other listed servers. */
  #present: readonly ServerAddress[];

  constructor(listed: readonly ServerAddress[], servers: Servers, platform: EventPlatform) {
    this.#listed = this.#present = listed;
    this.#servers = servers;
    this.#platform = platform;
  }

  /**
   * All listed servers, in the order for this request.
   *
   * @param first where the call begins, if that is settled
   */
  serversFor(request: ClientRequest, first: ServerAddress | undefined): readonly ServerAddress[] {
    if (isAboutOneNode(request)) return this.#listed;
    const start = this.#startOf(request, first);
    const order = this.#present.slice(start).concat(this.#present.slice(0, start));
    for (const absence of this.#absences.values()) {
      // No ping is needed for the server that the call asks first, nor to find a leader: the others name it.
      if (order.length > 0 && !needsLeader(request)) this.#maybePing(absence);
      order.push(absence.server);
    }
    return order;
  }

  /** Notes how an attempt has ended. A refusal is an answer too. */
  note(server: ServerAddress, hasAnswered: boolean): void {
    if (hasAnswered && this.#absences.size === 0) return;
    const name = nameOf(server);
    const wasAbsent = this.#absences.delete(name);
    const isAbsent = !hasAnswered && (wasAbsent || this.#present.some((one) => nameOf(one) === name));
    if (isAbsent) this.#absences.set(name, { server, pingAtMs: this.#platform.now() + PING_AFTER_MS });
    if (isAbsent !== wasAbsent) {
      this.#present = this.#listed.filter((one) => !this.#absences.has(nameOf(one)));
    }
  }

  #startOf(request: ClientRequest, first: ServerAddress | undefined): number {
    if (first !== undefined) return Math.max(0, this.#present.map(nameOf).indexOf(nameOf(first)));
    // Reads that any node can serve are spread over the nodes.
    return readModeOf(request) === "any" ? Math.floor(this.#platform.random() * this.#present.length) : 0;
  }

  /** No call waits for the ping. */
  #maybePing(absence: Absence): void {
    if (this.#servers.isClosed || this.#servers.turnMs < absence.pingAtMs) return;
    absence.pingAtMs = Infinity;
    this.#servers.attempt(absence.server, { type: "PingRequest" }, Infinity, ({ kind }) => {
      if (kind === "answered") this.note(absence.server, true);
      else absence.pingAtMs = this.#platform.now() + PING_AFTER_MS;
    });
  }
}
