/**
 * A node's console sessions, one for each connection that has sent a console request.
 *
 * Consoles poll for events, so a slow one never blocks the node. Each session's buffer is bounded, and idle
 * sessions stop collecting events.
 *
 * @module
 */
import { type ClientResponse, truncateUtf8 } from "../../../packraft/mod.ts";
import { invalidCommand } from "../../replica/mod.ts";
import {
  CONSOLE_COMMANDS,
  type ConsoleCommand,
  ConsoleError,
  type ConsoleNode,
  type ConsoleSettings,
  QUIT,
} from "./commands.ts";
import type { Listener, ServerMessages } from "../log/message_logger.ts";

/**
 * How long a console session may go without polling before it stops collecting events. An active console
 * polls several times a second.
 */
const IDLE_TIMEOUT_MS = 10_000;
/**
 * The maximum number of event lines that a session buffers. With `MAX_LINE_CHARACTERS`, it is chosen so that
 * a full buffer fits in one response.
 */
const MAX_LINES = 1_000;
const MAX_LINE_CHARACTERS = 340;

class Session implements Listener, ConsoleSettings {
  serverMsgs: ServerMessages = "off";
  clientMsgs = false;
  lastPollMs = 0;
  #events: string[] = [];
  #droppedCount = 0;
  /** Called when a line is dropped, which suggests that the client has disconnected. */
  readonly #onOverflow: () => void;

  constructor(onOverflow: () => void) {
    this.#onOverflow = onOverflow;
  }

  onLine(line: string): void {
    if (this.#events.length < MAX_LINES) {
      const isLong = line.length > MAX_LINE_CHARACTERS;
      this.#events.push(isLong ? `${truncateUtf8(line, MAX_LINE_CHARACTERS)}…` : line);
    } else {
      this.#droppedCount++;
      this.#onOverflow();
    }
  }

  takeEvents(): string {
    const events = this.#events;
    if (this.#droppedCount > 0) events.push(`${this.#droppedCount} lines dropped: console buffer full`);
    this.#events = [];
    this.#droppedCount = 0;
    return joinLines(events);
  }
}

/** A node's console sessions, one per connection. They are keyed by the object identity of `Connection`. */
export class Consoles<Connection extends object> {
  readonly #node: ConsoleNode;
  /** A session lives as long as its connection, so its settings survive idle periods. */
  readonly #sessions = new WeakMap<Connection, Session>();
  /** The sessions that are collecting events, least recently polled first. */
  readonly #active = new Set<Session>();

  constructor(node: ConsoleNode) {
    this.#node = node;
  }

  /**
   * Executes a console command line, and returns a function that builds the response. Call that function at
   * the end of the event loop iteration, so that the response includes the events that the command caused.
   * Invalid input yields an error response, which scripts can detect; buffered events then wait for the next
   * response.
   */
  run(connection: Connection, line: string): () => ClientResponse {
    const session = this.#touchSession(connection);
    const [word = "", ...words] = line.trim().split(/\s+/);
    const command = word === "" ? undefined : findConsoleCommand(word);
    let lines: readonly string[] = [];
    try {
      if (word !== "") lines = this.#execute(session, command, word, words);
    } catch (error) {
      if (!(error instanceof ConsoleError)) throw error;
      return () => invalidCommand(error.message);
    }
    return () => ({
      type: "ConsoleResponse",
      prompt: this.#prompt(),
      events: session.takeEvents(),
      text: joinLines(lines),
      done: command?.name === QUIT,
    });
  }

  #execute(
    session: Session,
    command: ConsoleCommand | undefined,
    word: string,
    words: readonly string[],
  ): readonly string[] {
    if (command === undefined) {
      // "youre_the_leader" was a command in a project that drafty derives from; see docs/learn/ancestors.md.
      const hint = word === "youre_the_leader" ? "use new-state leader" : "type help for a list";
      throw new ConsoleError(`unknown command "${word}"; ${hint}`);
    }
    const { name, parameters } = command;
    if (words.length > parameters.length) {
      throw new ConsoleError(
        `${name}: unexpected argument "${words[parameters.length]}"; usage: ${
          [name, ...parameters].join(" ")
        }`,
      );
    }
    return command.run(this.#node, words, session);
  }

  #prompt(): string {
    const { id, role, currentTerm } = this.#node.replica.view();
    return `[node ${id}:${role}:${currentTerm}] cmd: `;
  }

  #touchSession(connection: Connection): Session {
    this.#detachIdleSessions();
    const session = this.#sessions.getOrInsertComputed(
      connection,
      () => new Session(() => this.#detachIdleSessions()),
    );
    session.lastPollMs = this.#node.now();
    this.#active.delete(session);
    this.#active.add(session);
    this.#node.messageLogger.listeners.add(session);
    return session;
  }

  /**
   * Stops collecting events for sessions that have not polled recently. Otherwise a script that connects
   * every minute would leak thousands of listeners.
   */
  #detachIdleSessions(): void {
    const nowMs = this.#node.now();
    for (const session of this.#active) {
      if (nowMs - session.lastPollMs <= IDLE_TIMEOUT_MS) return;
      this.#active.delete(session);
      this.#node.messageLogger.listeners.delete(session);
    }
  }
}

function joinLines(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}

export function findConsoleCommand(word: string): ConsoleCommand | undefined {
  const lower = word.toLowerCase();
  return CONSOLE_COMMANDS.find(({ name, aliases }) => name === lower || aliases?.includes(lower) === true);
}
