/**
 * Generates luids ("locally unique ids") such as `client-request-17`, which identify messages and requests in
 * logs and traces. They are opaque to other nodes.
 *
 * @module
 */

/**
 * An `iteration` luid groups the log lines of one event loop iteration: its inputs and the flush that
 * follows.
 */
export type LuidKind =
  | "iteration"
  | "peer-message"
  | "client-request"
  | "client-connection"
  | "http-connection"
  | "peer-connection";

export class LuidSource {
  readonly #counts: Record<LuidKind, number> = {
    "iteration": 0,
    "peer-message": 0,
    "client-request": 0,
    "client-connection": 0,
    "http-connection": 0,
    "peer-connection": 0,
  };

  next(kind: LuidKind): string {
    return formatLuid(kind, this.nextNumber(kind));
  }

  /** Allocates only the number, so that hot paths can defer {@linkcode formatLuid}. */
  nextNumber(kind: LuidKind): number {
    return ++this.#counts[kind];
  }
}

export function formatLuid(kind: LuidKind, number: number): string {
  return `${kind}-${number}`;
}
