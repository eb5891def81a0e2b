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
}
