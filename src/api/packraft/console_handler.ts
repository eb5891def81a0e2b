/**
 * Serves the console on the client port. It is opt-in and restricted to local clients, because it reveals
 * written data and can make a leader step down.
 *
 * @module
 */
import type { ClientRequestOf, ClientResponse } from "../../../packraft/mod.ts";
import { type ConsoleNode, Consoles } from "../../observability/console/mod.ts";
import { notLocal } from "../../replica/mod.ts";
import { isSameHost } from "../../runtime/mod.ts";
import type { ClientRequester } from "./client_listener.ts";

export class ConsoleHandler {
  readonly #consoles: Consoles<object>;

  constructor(node: ConsoleNode) {
    this.#consoles = new Consoles(node);
  }

  /**
   * Executes a console command. Call the returned function to get the response, once the current event loop
   * iteration has been flushed.
   */
  handle({ client }: ClientRequester, { line }: ClientRequestOf<"ConsoleRequest">): () => ClientResponse {
    const isLocal = isSameHost(client.stream) && client.forwardedFor === undefined;
    return isLocal ? this.#consoles.run(client, line) : notLocal;
  }
}
