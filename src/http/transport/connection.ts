/**
 * One connection of the HTTP port: whether its client is known, what it is owed, and how much it may still send.
 *
 * @module
 */
import { TrackedConnection } from "../../node/mod.ts";
import { HttpBacklog } from "./backlog.ts";
import type { ConnectionServer } from "../../platform/deno/mod.ts";
import { type ClientSocket, Relay } from "./relay.ts";

/** Deno does not tell when a short answer has left. So long after it was made, its connection makes room for no other. */
const LEAVING_MS = 1_000;
/** A stranger sends so much in one turn of the loop. So the server tells of its request before it has kept much for it. */
const SLICE_BYTES = 2 * 1024;
/** What a connection may send before its first request. It is more than the longest head that Deno takes. */
const HEAD_BYTES = 80 * 1024;

export class HttpConnection extends TrackedConnection<Relay> {
  readonly backlog = new HttpBacklog();
  /** What that counts in the limit for all. */
  countedBytes = 0;
  server: ConnectionServer | undefined;
  /** What it has sent before it was known. */
  sentBytes = 0;
  requestCount = 0;
  #isKnown = false;
  #isEnding = false;
  #owedCount = 0;
  #answeredMs = -Infinity;
  /** Lets the relay read on. */
  #release: (() => void) | undefined;
  readonly #closed = Promise.withResolvers<void>();
  readonly #answered = () => {
    this.#owedCount--;
    this.tookAll();
    this.#answeredMs = this.heardMs;
  };
  /** For an answer that is made: the port may have begun to close since its request came. */
  readonly #finish = (answer: Response) => this.#isEnding ? asLast(answer) : answer;

  constructor(luid: string, socket: ClientSocket) {
    super(luid, new Relay(socket), () => performance.now());
  }

  /** Whether one of its requests was from somebody whom the cluster knows. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  becomeKnown(): void {
    this.#isKnown = true;
  }

  noteRequest(): void {
    const isFirst = !this.hasSpoken;
    this.heard(true, 0);
    if (isFirst) this.#release?.();
  }

  /** How many bytes may be read next. If no request ever comes, the table closes the connection as a silent one. */
  room(): number | Promise<number> {
    if (this.isClosed) return Infinity;
    if (this.#isKnown) return this.backlog.room();
    if (this.sentBytes === 0) return SLICE_BYTES;
    return new Promise((resolve) => {
      const timer = this.hasSpoken || this.sentBytes < HEAD_BYTES
        ? setTimeout(() => this.#release?.(), 0)
        : undefined;
      this.#release = () => {
        this.#release = undefined;
        clearTimeout(timer);
        resolve(SLICE_BYTES);
      };
    });
  }

  /** Keeps the connection until the answer has left. A client sends again a write whose answer was lost. */
  owe(answer: Response): Response;
  owe(answer: Response | Promise<Response>): Response | Promise<Response>;
  owe(answer: Response | Promise<Response>): Response | Promise<Response> {
    if (!(answer instanceof Promise)) return this.#finish(answer);
    this.#owedCount++;
    answer.then(this.#answered, this.#answered);
    return answer.then(this.#finish);
  }

  override isOwedAnAnswer(): boolean {
    return this.#isKnown && (this.#owedCount > 0 || performance.now() < this.#answeredMs + LEAVING_MS);
  }

  override isStranger(): boolean {
    return this.hasSpoken && !this.#isKnown;
  }

  /** Takes no more requests. Resolves when the answers of those under way have left. */
  shutdown(): Promise<void> {
    this.#isEnding = true;
    // Deno would wait for the rest of a first request, or for its beginning.
    if (this.hasSpoken) this.server?.shutdown();
    else this.close();
    return this.#closed.promise;
  }

  override close(): void {
    if (this.isClosed) return;
    super.close();
    this.server?.close();
    this.#release?.();
    this.#closed.resolve();
  }
}

/**
 * Deno ends a connection of HTTP/1.1 without a word, and the client would lose the request that it sends next. In HTTP/2
 * Deno leaves this header out, and says goodbye itself.
 */
function asLast(answer: Response): Response {
  answer.headers.set("connection", "close");
  return answer;
}
