/**
 * What a service knows of the way on which a request has come, and on which its answer leaves.
 *
 * @module
 */

/** How far a client of HTTP/2 has come with its answers. */
export interface Outflow {
  /** How much has left of the bodies that have not ended. */
  readonly takenBytes: number;
  /** How much more the client has room for, beyond a reserve for short answers. It may be negative. */
  readonly spareBytes: number;
  /** Is called when these may have changed. */
  onTaken: (() => void) | undefined;
}

/** The connection of a client. All its requests have the same object. */
export interface ClientLine {
  /** Closes it because its client takes no answers, and logs why. */
  closeAsStalled(why: string): void;
  /** Whether no answer can arrive any more. */
  readonly isClosed?: boolean;
  /** Undefined with HTTP/1.1. */
  readonly outflow?: Outflow | undefined;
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
   * An answer that counts in `http_responses` until it has left, if it is long. While there is no room it waits, and is
   * then made again. Rejects with a `Refusal` if no room comes.
   */
  countedAnswer(
    exchange: Exchange,
    headers: HeadersInit,
    make: (isAgain: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response>;
}
