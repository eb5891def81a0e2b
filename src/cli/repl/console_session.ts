/**
 * Sends console commands to a node and formats the responses.
 *
 * @module
 */
import type { ClientResponseOf } from "../../../packraft/mod.ts";
import { ClientError, RequestError, type RpcClient } from "../../client/mod.ts";
import { printable } from "../formats/render.ts";
import type { CliIo } from "../terminal/io.ts";
import { wrapForOutput } from "../terminal/word_wrap.ts";

export type ConsoleResponse = ClientResponseOf<"ConsoleResponse">;

/**
 * Matches the console commands that switch message tracing on or off. These settings are per connection, so
 * they are replayed after a reconnect.
 */
const SWITCH = /^\s*(server-msgs|client-msgs)\b/;

export class ConsoleSession {
  readonly #client: RpcClient;
  readonly #io: CliIo;
  readonly #switches = new Map<string, string>();
  #areSwitchesSet = false;

  constructor(client: RpcClient, switches: readonly string[], io: CliIo) {
    this.#client = client;
    this.#io = io;
    for (const line of switches) this.#recordSwitch(line);
  }

  /**
   * Sends one console command to the node. An empty line only fetches events. Rejects with a `RequestError`
   * for an invalid command.
   */
  async send(line: string): Promise<ConsoleResponse> {
    try {
      const isNew = !this.#areSwitchesSet;
      this.#areSwitchesSet = true;
      if (isNew) { for (const each of this.#switches.values()) await this.#client.console(each); }
      const response = await this.#client.console(line);
      this.#recordSwitch(line);
      return response;
    } catch (error) {
      // The tracing switches, such as "server-msgs on", last only as long as the connection. It may have been
      // lost, so resend them before the next command. A RequestError leaves the connection open.
      if (error instanceof ClientError && !(error instanceof RequestError)) this.#areSwitchesSet = false;
      throw error;
    }
  }

  /** Escapes control characters and wraps lines to the terminal's width. */
  format(text: string): string {
    return text.split("\n").slice(0, -1).map((line) => wrapForOutput(this.#io, printable(line))).join("");
  }

  #recordSwitch(line: string): void {
    const name = SWITCH.exec(line)?.[1];
    // Remember the line to replay it after a reconnect. Without "on" or "off" it is a toggle, which cannot be
    // replayed safely, so the setting is forgotten instead.
    if (name === undefined) return;
    if (line.trim() === name) this.#switches.delete(name);
    else this.#switches.set(name, line);
  }
}
