/**
 * What a service knows of the way on which a request has come, and on which its answer leaves.
 *
 * @module
 */

/** The connection of a client. All its requests have the same object. */
export interface ClientLine {
  /** Closes it because its client takes no answers, and logs why. */
  closeAsStalled(why: string): void;
}

/** One request and its answer. */
export interface Exchange {
  /** The IP address of the client. */
  readonly peerHost: string;
  readonly line: ClientLine;
  /** Resolves when an answer that is a stream has left, or never will. Of other answers Deno does not tell that. */
  whenSent(): Promise<void>;
  /** Says that the body has been read. What comes after it is then held back until the answer is made. */
  bodyCame?(): void;
}

/** Counts long answers until they have left, because a client need not take them. */
export interface AnswerCounter {
  /**
   * An answer that counts in `http_answers` until it has left, if it is long. While there is no room it waits, and is
   * then made again. Rejects with a `Refusal` if no room comes.
   */
  countedAnswer(
    exchange: Exchange,
    headers: HeadersInit,
    make: () => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response>;
}
