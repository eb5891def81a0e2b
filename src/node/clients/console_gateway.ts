/**
 * Lets clients reach the console of a node through its client port. Only clients on this machine can, and only if the
 * operator allows it at the start: the console shows what clients write, and can make a leader step down.
 *
 * @module
 */
import type { ClientRequestOf, ClientResponse } from "../../../packraft/mod.ts";
import { type ConsoleNode, Consoles } from "../../observability/console/mod.ts";
import { notFromHere } from "../../replica/mod.ts";
import { isFromHere } from "../net/addresses.ts";
import type { ClientAsker } from "./client_listener.ts";

export class ConsoleDoor {
  readonly #consoles: Consoles<object>;

  constructor(node: ConsoleNode) {
    this.#consoles = new Consoles(node);
  }

  /** Carries out a typed line within a turn. The returned function gives the answer; call it when the turn is over. */
  handle({ client }: ClientAsker, { line }: ClientRequestOf<"ConsoleRequest">): () => ClientResponse {
    return isFromHere(client.stream) ? this.#consoles.run(client, line) : notFromHere;
  }
}
