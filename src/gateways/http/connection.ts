/**
 * One connection of the HTTP port: whether its client is known, what it is owed, and how much it may still send.
 *
 * @module
 */
import { TrackedConnection } from "../../node/tracked_connection.ts";
import type { ConnectionServer } from "./deno_server.ts";
import { Relay } from "./relay.ts";
import { EACH_BYTES } from "./stranger_bytes.ts";

/** Deno does not tell when a short answer has left. So long after it was made, its connection makes room for no other. */
const LEAVING_MS = 1_000;
/** A stranger sends so much in one turn of the loop. Else hundreds would use up their bytes before any limit is asked. */
const SLICE_BYTES = 2 * 1024;

export class HttpConnection extends TrackedConnection<Relay> {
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

  constructor(luid: string, socket: Deno.Conn) {
    super(luid, new Relay(socket), () => performance.now());
  }

  /** Whether one of its requests was from somebody whom the cluster knows. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  becomeKnown(): void {
    this.#isKnown = true;
    this.#release?.();
  }

  /**
   * How many bytes may be read next. A connection that has used up its bytes is not closed at once: the token may be
   * among them, or the answer that says why not may be on its way. After `limitMs`, `giveUp` has to close it.
   */
  room(limitMs: number, giveUp: () => void): number | Promise<number> {
    if (this.#isKnown || this.isClosed) return Infinity;
    if (this.sentBytes === 0) return SLICE_BYTES;
    const leftBytes = EACH_BYTES - this.sentBytes;
    return new Promise((resolve) => {
      const goOn = () => resolve(Math.min(leftBytes, SLICE_BYTES));
      const timer = leftBytes > 0 ? setTimeout(goOn, 0) : setTimeout(giveUp, limitMs);
      this.#release = () => {
        clearTimeout(timer);
        resolve(Infinity);
      };
    });
  }

  /** Keeps the connection until the answer has left. A client sends again a write whose answer was lost. */
  owe(answer: Response): Response;
  owe(answer: Response | Promise<Response>): Response | Promise<Response>;
  owe(answer: Response | Promise<Response>): Response | Promise<Response> {
    if (answer instanceof Promise) {
      this.#owedCount++;
      answer.then(this.#answered, this.#answered);
    }
    if (!this.#isEnding) return answer;
    return answer instanceof Promise ? answer.then(asLast) : asLast(answer);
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
