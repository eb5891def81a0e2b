/**
 * Accounts for one token's watches and other long-lived streams on the HTTP port, of any protocol, and ends
 * them when the token is revoked.
 *
 * The memory of an idle stream is charged to one pool, and its unsent events to another. A token that has
 * reached its limit of watches therefore still receives their events.
 *
 * @module
 */
import { ClientClosedError, type ClientError } from "../../../calls/mod.ts";
import { Account, type Capacity, type Share, type ShareHolder } from "../../../runtime/mod.ts";
import { HttpError, type HttpRequest, overloaded } from "../../../net/http/mod.ts";
import type { Output } from "../limits/output.ts";

/**
 * The estimated memory of an idle stream with at most one watch cursor, excluding its keys and what the
 * transport charges.
 */
const STREAM_BYTES = 6 * 1024;

export class Streams {
  readonly #watches: Share;
  readonly #idleTimeoutMs: number;
  /** The open streams, including those that have ended but whose last frame is unsent. */
  readonly #open = new Set<{ readonly output: Output | undefined; end(reason: ClientError): void }>();
  #closeReason: ClientError | undefined;

  constructor(holder: ShareHolder, { watches, limits }: Capacity) {
    this.#watches = watches.share(holder);
    this.#idleTimeoutMs = limits.idleTimeoutMs;
  }

  /**
   * Registers a stream, and charges its memory to the token's share of the watch pool until its request
   * closes. Returns the account that holds the charge.
   *
   * @param output the stream's unsent output; undefined if `end` discards what is unsent
   * @param end called if the node shuts down or the token is revoked
   * @param retainedBytes the memory for the stream's keys, and for whatever else depends on the request
   * @throws {HttpError} if the stream exceeds the token's share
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
   * Ends all streams because their token was revoked. A stream whose last output stays unread for the idle
   * timeout is then cancelled, because its client could otherwise hold memory forever.
   */
  revoke(reason: ClientError): void {
    this.close(reason);
    for (const { output } of this.#open) output?.limitStall(this.#idleTimeoutMs);
  }
}

/**
 * Charges memory for a watch to `account`, or releases it if `deltaBytes` is negative.
 *
 * @throws {HttpError} if an increase exceeds the token's share, in which case nothing is charged
 */
export function reserveWatch(account: Account, deltaBytes: number): void {
  if (deltaBytes > Math.max(0, account.share.available)) throw overloaded(account.share);
  account.charge(deltaBytes);
}
