/**
 * The open consoles of a node: one for each connection on which somebody has typed something.
 *
 * A console never makes the node wait. It asks for news and gets what there is. The news that nobody fetches is
 * limited, and a visitor who has not asked for a while counts as gone.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import { notUnderstood, startOf } from "../../replica/mod.ts";
import {
  CONSOLE_COMMANDS,
  type ConsoleCommand,
  ConsoleError,
  type ConsoleNode,
  QUIT,
  type Switches,
} from "./commands.ts";
import type { Listener, ServerMessages } from "../log/message_logger.ts";

/** A console asks for news several times a second. After this much silence its visitor counts as gone. */
const GONE_AFTER_MS = 10_000;
/** How many lines can wait to be fetched, and how long each can be. Together they fit into one answer. */
const MAX_LINES = 1_000;
const MAX_LINE_CHARACTERS = 340;

class Visit implements Listener, Switches {
  serverMsgs: ServerMessages = "off";
  clientMsgs = false;
  askedMs = 0;
  #news: string[] = [];
  #missed = 0;
  /** Called when so much news was not fetched that the visitor may have gone. */
  readonly #missedMuch: () => void;

  constructor(missedMuch: () => void) {
    this.#missedMuch = missedMuch;
  }

  hear(line: string): void {
    if (this.#news.length < MAX_LINES) {
      const isLong = line.length > MAX_LINE_CHARACTERS;
      this.#news.push(isLong ? `${startOf(line, MAX_LINE_CHARACTERS)}…` : line);
    } else {
      this.#missed++;
      this.#missedMuch();
    }
  }

  takeNews(): string {
    const news = this.#news;
    if (this.#missed > 0) news.push(`${this.#missed} more lines came too fast to be shown`);
    this.#news = [];
    this.#missed = 0;
    return textOf(news);
  }
}

/** `Visitor` stands for whoever types. It must be the same object each time. */
export class Consoles<Visitor extends object> {
  readonly #node: ConsoleNode;
  /** Each visit is freed with its visitor. What a visitor has switched on stays on, even if the visitor was away. */
  readonly #visits = new WeakMap<Visitor, Visit>();
  /** The one that has been silent for longest comes first. */
  readonly #listening = new Set<Visit>();

  constructor(node: ConsoleNode) {
    this.#node = node;
  }

  /**
   * Carries out a typed line. Call the returned function when the turn is over: the news then includes the effects of
   * the command. A line that makes no sense is refused, so that scripts notice; its news waits for the next answer.
   */
  run(visitor: Visitor, line: string): () => ClientResponse {
    const visit = this.#visitOf(visitor);
    const [word = "", ...words] = line.trim().split(/\s+/);
    const command = word === "" ? undefined : commandNamed(word);
    let lines: readonly string[] = [];
    try {
      if (word !== "") lines = this.#linesOf(visit, command, word, words);
    } catch (error) {
      if (!(error instanceof ConsoleError)) throw error;
      return () => notUnderstood(error.message);
    }
    return () => ({
      type: "ConsoleResponse",
      prompt: this.#prompt(),
      news: visit.takeNews(),
      text: textOf(lines),
      isOver: command?.name === QUIT,
    });
  }

  #linesOf(
    visit: Visit,
    command: ConsoleCommand | undefined,
    word: string,
    words: readonly string[],
  ): readonly string[] {
    if (command === undefined) {
      throw new ConsoleError(`Sorry, I don't know the command ${word}; help lists them all`);
    }
    const { name, parameters } = command;
    if (words.length > parameters.length) {
      throw new ConsoleError(
        `${name} takes no "${words[parameters.length]}"; type ${[name, ...parameters].join(" ")}`,
      );
    }
    return command.run(this.#node, words, visit);
  }

  #prompt(): string {
    const { id, role, currentTerm } = this.#node.replica.view();
    return `[node ${id}:${role}:${currentTerm}] cmd: `;
  }

  #visitOf(visitor: Visitor): Visit {
    this.#forgetTheGone();
    const visit = this.#visits.get(visitor) ?? new Visit(() => this.#forgetTheGone());
    visit.askedMs = this.#node.now();
    this.#visits.set(visitor, visit);
    this.#listening.delete(visit);
    this.#listening.add(visit);
    this.#node.narrator.listeners.add(visit);
    return visit;
  }

  /**
   * Stops collecting news for visitors who have gone. A script that looks in every minute would otherwise leave
   * thousands of them.
   */
  #forgetTheGone(): void {
    const nowMs = this.#node.now();
    for (const visit of this.#listening) {
      if (nowMs - visit.askedMs <= GONE_AFTER_MS) return;
      this.#listening.delete(visit);
      this.#node.narrator.listeners.delete(visit);
    }
  }
}

function textOf(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}

export function commandNamed(word: string): ConsoleCommand | undefined {
  const lower = word.toLowerCase();
  return CONSOLE_COMMANDS.find(({ name, aliases }) => name === lower || aliases?.includes(lower) === true);
}
