/**
 * Accounts for one token's watches and other long-lived streams, of any protocol, and ends them when it is
 * revoked.
 *
 * What a stream holds while it is idle is charged to one pool, and its unsent events to another. A token that
 * has as many watches as it may therefore still receives their events.
 *
 * @module
 */
import { ClientClosedError, type ClientError } from "../../../calls/mod.ts";
import { Account, type Capacity, type Share, type ShareHolder } from "../../../runtime/mod.ts";
import { HttpError, type HttpRequest, overloaded } from "../../../net/http/mod.ts";
import type { Output } from "../limits/output.ts";

/** An idle stream with at most one cursor, excluding its keys and what the transport charges. */
const STREAM_BYTES = 6 * 1024;

export class Streams {
  readonly #watches: Share;
  readonly #idleTimeoutMs: number;
  /** Includes streams that have ended but whose last frame is unsent. */
  readonly #open = new Set<{ readonly output: Output | undefined; end(reason: ClientError): void }>();
  #closeReason: ClientError | undefined;

  constructor(holder: ShareHolder, { watches, limits }: Capacity) {
    this.#watches = watches.share(holder);
    this.#idleTimeoutMs = limits.idleTimeoutMs;
  }

  /**
   * Charges a stream until its request closes.
   *
   * @param output undefined if `end` discards what is unsent
   * @param end called if the node shuts down or the token is revoked
   * @param retainedBytes its keys, and whatever else depends on the request
   * @throws {HttpError} if it exceeds the token's share
   */
  open(
    request: HttpRequest,
    output: Output | undefined,
    end: (reason: ClientError) => void,
    retainedBytes = 0,
  ): Account {
    if (this.#closeReason !== undefined) throw new HttpError("notDone", this.#closeReason.message);
    const account = new Account(this.#watches);
    reserveWatch(account, STREAM_BYTES + retainedBytes);
    request.keepOpen(this.#watches);
    const stream = { output, end };
    this.#open.add(stream);
    request.onClose(() => {
      this.#open.delete(stream);
      account.close();
    });
    return account;
  }

  /** Ends all streams and rejects new ones. */
  close(reason: ClientError = new ClientClosedError("this node is shutting down; use another one")): void {
    this.#closeReason = reason;
    for (const { end } of this.#open) end(reason);
  }

  /**
   * Ends all streams because their token was revoked. A client that never drains them would hold memory
   * forever.
   */
  revoke(reason: ClientError): void {
    this.close(reason);
    for (const { output } of this.#open) output?.limitStall(this.#idleTimeoutMs);
  }
}

/** @throws {HttpError} if an increase exceeds the token's share, in which case nothing is charged */
export function reserveWatch(account: Account, deltaBytes: number): void {
  if (deltaBytes > Math.max(0, account.share.available)) throw overloaded(account.share);
  account.charge(deltaBytes);
}
