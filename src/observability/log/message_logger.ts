/**
 * Describes the messages of a node: as sentences in its log and in consoles, if people want that, and always as
 * numbers.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../../../packraft/mod.ts";
import { politePeerMessage, politeRequest, politeResponse } from "./courtesy.ts";
import type { Log, LogFields } from "./log.ts";
import { sentenceOfPeerMessage, sentenceOfRequest, sentenceOfResponse } from "./message_format.ts";

/**
 * Which messages between nodes are shown: "all", or with "on" all except those that only show that a leader is alive.
 */
export type ServerMessages = "off" | "on" | "all";

/** Receives the sentences. */
export interface Listener {
  readonly serverMsgs: ServerMessages;
  readonly clientMsgs: boolean;
  hear(line: string): void;
}

/**
 * Programs greet a node by themselves, and ask for its status several times a second while they wait for something.
 * Like heartbeats, these requests are counted and not shown: they would hide everything else.
 */
const ASKED_BY_ITSELF: ReadonlySet<(ClientRequest | ClientResponse)["type"]> = new Set([
  "HelloRequest",
  "HelloResponse",
  "StatusRequest",
  "StatusResponse",
]);

/** The client of a request, with the node's name for the request. */
interface Asker {
  readonly luid: string;
}

export interface NarratorOptions {
  /** Receives a line about this node. The line continues after "node 1 ". */
  readonly log: Log;
  /** Makes the name of the present turn, and a name for a message. */
  readonly turn: () => string;
  readonly nextLuid: () => string;
  readonly serverMsgs: boolean;
  readonly clientMsgs: boolean;
  /** Whether the sentences have the tone of the two systems that drafty descends from. */
  readonly isPolite: boolean;
}

type MessageType = PeerMessage["type"] | ClientRequest["type"];

/** Counts the messages of each type. Heartbeats and their answers count separately. */
export class MessageCounts {
  readonly #counts = new Map<MessageType, number>();
  heartbeats = 0;

  note(type: MessageType, count = 1): void {
    this.#counts.set(type, (this.#counts.get(type) ?? 0) + count);
  }

  get total(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, this.heartbeats);
  }

  [Symbol.iterator](): Iterator<[MessageType, number]> {
    return this.#counts.entries();
  }
}

export class Narrator {
  readonly listeners = new Set<Listener>();
  readonly sentCounts = new MessageCounts();
  readonly receivedCounts = new MessageCounts();
  readonly requestCounts = new MessageCounts();
  /** Whether all messages are logged for a while, whatever the options say. */
  isVerbose = false;
  readonly #options: NarratorOptions;
  /**
   * The last confirmed end of the log, by the node that a message went to. For messages from a node, the key is
   * negative.
   */
  readonly #confirmed = new Map<number, number>();
  /** Only for the polite tone: a person who looks for a fault needs every line. */
  readonly #repeats = new RepeatedRefusals();

  constructor(options: NarratorOptions) {
    this.#options = options;
  }

  /** Shows an event of this node. The name of the turn comes first, for people who compare lines of a log. */
  readonly tell: Log = (line, details) => {
    this.#repeats.forget();
    const sentence = line.replace(/^turn-\d+ /, "");
    this.#options.log(this.#options.isPolite ? sentence : line, details);
    for (const listener of this.listeners) listener.hear(sentence);
  };

  /** A name for the next message to another node. Empty unless the log has a line that it would lead to. */
  nextLuid(): string {
    return this.#options.serverMsgs || this.isVerbose ? this.#options.nextLuid() : "";
  }

  /**
   * Notes a message to another node. `luid` is this node's name for it. Returns whether it only shows that this node is
   * alive.
   */
  sent(to: number, message: PeerMessage, luid: string): boolean {
    const isHeartbeat = this.#count(this.sentCounts, to, message);
    if (this.#options.serverMsgs || this.isVerbose) {
      this.#log(luid, `tells node ${to}: ${this.#textOf(message)}`, {
        peer: to,
        sent: message.type,
        luid,
        ...(message.type === "AppendEntriesResponse" && { success: message.success }),
      });
    }
    if (this.listeners.size > 0) this.#show(isHeartbeat, `to node ${to}`, message);
    return isHeartbeat;
  }

  /** Notes a message from another node. `luid` is the sender's name for it, if it has one. */
  received(from: number, message: PeerMessage, luid: string): void {
    const isHeartbeat = this.#count(this.receivedCounts, -from, message);
    if (this.#options.serverMsgs || this.isVerbose) {
      this.#log(
        this.nextLuid() + (luid === "" ? "" : ` (${luid} there)`),
        `hears from node ${from}: ${this.#textOf(message)}`,
        { peer: from, received: message.type, luid_there: luid || undefined },
      );
    }
    if (this.listeners.size > 0) this.#show(isHeartbeat, `from node ${from}`, message);
  }

  /**
   * Notes a client's request. Its luid is made only if somebody sees it: there may be a hundred thousand requests a
   * second.
   */
  asked(asker: Asker, request: ClientRequest): void {
    // Puts count the same, however they have travelled.
    if (request.type === "PutManyRequest") this.requestCounts.note("PutRequest", request.pairs.length);
    else this.requestCounts.note(request.type);
    if (!this.#showsClients || ASKED_BY_ITSELF.has(request.type)) return;
    const text = this.#options.isPolite
      ? this.#repeats.asked(politeRequest(request))
      : sentenceOfRequest(request);
    if (text !== undefined) this.#tellOfClient(asker, "asks", text, request.type);
  }

  /** Returns the same responses. If somebody wants to see them, each is shown when it leaves. */
  logResponses(asker: Asker, responses: Iterable<ClientResponse>): Iterable<ClientResponse> {
    if (!this.#showsClients) return responses;
    // What was read already must leave before the next write, which may change its bytes.
    return Array.isArray(responses) ? [...this.#told(asker, responses)] : this.#told(asker, responses);
  }

  *#told(asker: Asker, responses: Iterable<ClientResponse>): Generator<ClientResponse> {
    for (const response of responses) {
      const text = this.#textOfAnswer(response);
      if (text !== undefined) this.#tellOfClient(asker, "is answered", text, response.type);
      yield response;
    }
  }

  #textOfAnswer(response: ClientResponse): string | undefined {
    if (ASKED_BY_ITSELF.has(response.type)) return undefined;
    if (!this.#options.isPolite) return sentenceOfResponse(response);
    const isRefusal = response.type === "RedirectResponse" || response.type === "ErrorResponse";
    return this.#repeats.answered(politeResponse(response), isRefusal);
  }

  get #showsClients(): boolean {
    if (this.#options.clientMsgs || this.isVerbose) return true;
    if (this.listeners.size === 0) return false;
    return [...this.listeners].some(({ clientMsgs }) => clientMsgs);
  }

  #tellOfClient({ luid }: Asker, does: "asks" | "is answered", text: string, type: string): void {
    const line = `${luid} ${does}: ${text}`;
    const isAnswer = does === "is answered";
    const plain = `${isAnswer ? "tells" : "hears from"} a client: ${text}`;
    if (this.#options.clientMsgs || this.isVerbose) {
      const { log, turn, isPolite, clientMsgs } = this.#options;
      log(isPolite ? plain : `${turn()} ${line}`, {
        level: clientMsgs ? "info" : "debug",
        fields: { [isAnswer ? "sent" : "received"]: type, luid },
      });
    }
    for (const listener of this.listeners) if (listener.clientMsgs) listener.hear(line);
  }

  #textOf(message: PeerMessage): string {
    return this.#options.isPolite ? politePeerMessage(message) : sentenceOfPeerMessage(message);
  }

  /**
   * The log has the names, which help to find a message in the log of the other node. Consoles show only the sentence.
   */
  #log(luid: string, text: string, fields: LogFields): void {
    const { log, turn, isPolite, serverMsgs } = this.#options;
    // Messages that were asked for by name appear at the usual level.
    log(isPolite ? text : `${turn()} ${luid} ${text}`, { level: serverMsgs ? "info" : "debug", fields });
  }

  #show(isHeartbeat: boolean, way: string, message: PeerMessage): void {
    for (const listener of this.listeners) {
      if (listener.serverMsgs === "all" || (listener.serverMsgs === "on" && !isHeartbeat)) {
        listener.hear(`${way}: ${this.#textOf(message)}`);
      }
    }
  }

  /** Counts a message. Returns whether it only shows that its sender is alive. */
  #count(counts: MessageCounts, way: number, message: PeerMessage): boolean {
    const isHeartbeat = this.#isHeartbeat(way, message);
    if (isHeartbeat) counts.heartbeats++;
    else counts.note(message.type);
    return isHeartbeat;
  }

  #isHeartbeat(way: number, message: PeerMessage): boolean {
    if (message.type === "AppendEntriesRequest") return message.entries.length === 0;
    if (message.type !== "AppendEntriesResponse" || !message.success) return false;
    const isOld = this.#confirmed.get(way) === message.matchIndex;
    this.#confirmed.set(way, message.matchIndex);
    return isOld;
  }
}

/**
 * A client that finds no leader asks again, many times a second. In a classroom an election takes ten seconds, and these
 * lines would hide it. So the same question with the same refusal is shown once.
 */
class RepeatedRefusals {
  #question: string | undefined;
  #refusal: string | undefined;
  #isRepeatTold = false;

  /** What to show of a question, if anything. */
  asked(text: string): string | undefined {
    if (text === this.#question && this.#refusal !== undefined) {
      if (this.#isRepeatTold) return undefined;
      this.#isRepeatTold = true;
      return `${text} (again; repeats are not shown)`;
    }
    this.forget();
    this.#question = text;
    return text;
  }

  /** What to show of an answer, if anything. */
  answered(text: string, isRefusal: boolean): string | undefined {
    if (text === this.#refusal) return undefined;
    this.#refusal = isRefusal ? text : undefined;
    return text;
  }

  /** Something has happened, so the answer may be different now. */
  forget(): void {
    this.#refusal = undefined;
    this.#isRepeatTold = false;
  }
}
