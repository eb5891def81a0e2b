/**
 * Sends typed lines to the console of a node, and shows its answers.
 *
 * @module
 */
import type { ClientResponseOf } from "../../../packraft/mod.ts";
import { ClientError, RequestError, type RpcClient } from "../../client/mod.ts";
import { shownOn } from "../terminal/word_wrap.ts";
import type { CliIo } from "../terminal/io.ts";

export type ConsoleAnswer = ClientResponseOf<"ConsoleResponse">;

/** The commands that change settings. The settings belong to a connection, so they are sent again on a new one. */
const SWITCH = /^\s*(server-msgs|client-msgs)\b/;

export class ConsoleTalk {
  readonly #client: RpcClient;
  readonly #io: CliIo;
  readonly #switches = new Map<string, string>();
  #areSwitchesSet = false;

  constructor(client: RpcClient, switches: readonly string[], io: CliIo) {
    this.#client = client;
    this.#io = io;
    for (const line of switches) this.#note(line);
  }

  /**
   * Sends a line; an empty one fetches the news. Rejects with a `RequestError` if the node does not understand the
   * line.
   */
  async type(line: string): Promise<ConsoleAnswer> {
    try {
      const isNew = !this.#areSwitchesSet;
      this.#areSwitchesSet = true;
      if (isNew) { for (const each of this.#switches.values()) await this.#client.console(each); }
      const answer = await this.#client.console(line);
      this.#note(line);
      return answer;
    } catch (error) {
      // If the node refused the line, the connection is still the same.
      if (error instanceof ClientError && !(error instanceof RequestError)) this.#areSwitchesSet = false;
      throw error;
    }
  }

  /** Makes whole lines that fit the terminal. Quoted text in them cannot control it. */
  shown(text: string): string {
    return text.split("\n").slice(0, -1).map((line) => shownOn(this.#io, printable(line))).join("");
  }

  #note(line: string): void {
    const name = SWITCH.exec(line)?.[1];
    // Without a value, the command reverses the setting. It must not be sent twice, so the next connection begins
    // without it.
    if (name === undefined) return;
    if (line.trim() === name) this.#switches.delete(name);
    else this.#switches.set(name, line);
  }
}

function printable(line: string): string {
  return line.replace(
    /[\p{Cc}\p{Zl}\p{Zp}]|(?![\u200c\u200d])\p{Cf}/gu,
    (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  );
}
