/**
 * `watch`: a streaming response that sends the state of a set of keys whenever it changes.
 *
 * Each frame is a consistent view of all the keys and is built only after the previous one was consumed. A
 * slow client therefore skips only values that were already overwritten.
 *
 * @module
 */
import type { LocalReplica } from "../../service/mod.ts";
import type { Clock } from "../http/gateway/clock.ts";
import type { Principal } from "../http/gateway/principals.ts";
import type { PendingResponses } from "../http/limits/pending_responses.ts";
import { badRequest, type ConnectionHandle, type HttpRequest, MAX_STREAMS } from "../../net/http/mod.ts";
import { isFromProxy } from "../http/authenticator.ts";
import { checkWatch } from "./limits.ts";
import { decodeWatch } from "./messages.ts";
import { PING, SharedWatch } from "./shared_watch.ts";

/** Per watched key, excluding its bytes: one copy here, one in the cursor, and two in the shared watch's name. */
const KEY_BYTES = 512;

/** Keepalive interval. */
const PING_MS = 5_000;
/**
 * Deno's client uses one connection, which has a limited number of concurrent streams. If all were
 * watches, every other call would hang silently. Proxies are exempt because they open more connections.
 */
const MAX_WATCHES_PER_CONNECTION = MAX_STREAMS - 48;
const NO_FRAME = new Uint8Array();

/** All watches of one token on this node. */
export class Watches {
  readonly #principal: Principal;
  readonly #responses: PendingResponses;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedWatch>();
  readonly #countsByConnection = new WeakMap<ConnectionHandle, number>();

  constructor(principal: Principal, responses: PendingResponses, clock: Clock) {
    this.#principal = principal;
    this.#responses = responses;
    this.#clock = clock;
  }

  /** Starts a watch and returns its response body, whose first frame is the current state. */
  async open(
    database: string,
    message: Uint8Array,
    request: HttpRequest,
  ): Promise<AsyncIterable<Uint8Array>> {
    const { connection, headers } = request;
    // Copy the keys: a view would retain the request, which may be padded to 2 MB, for the watch's lifetime.
    const keys = checkWatch(decodeWatch(message)).keys.map(({ key }) => key.slice());
    if (
      !isFromProxy(headers) && (this.#countsByConnection.get(connection) ?? 0) >= MAX_WATCHES_PER_CONNECTION
    ) {
      throw badRequest(
        `Too many watches on one connection (max ${MAX_WATCHES_PER_CONNECTION}); open another Kv for more`,
      );
    }
    let body: WatchBody | undefined = undefined;
    const keyBytes = keys.reduce((sum, { length }) => sum + KEY_BYTES + 4 * length, 0);
    const account = this.#principal.streams.open(request, () => body?.end(), keyBytes);
    this.#count(connection, 1);
    request.onClose(() => this.#count(connection, -1));
    body = new WatchBody(this.#getSharedWatch(database, keys), {
      clock: this.#clock,
      replica: this.#principal.store.replica,
    });
    request.onClose(() => body.end());
    // Without a quorum this fails with a status, after which clients back off.
    await this.#principal.store.version();
    return this.#responses.stream(account, (isRetry) => body.nextFrame(isRetry));
  }

  #count(connection: ConnectionHandle, delta: number): void {
    this.#countsByConnection.set(connection, (this.#countsByConnection.get(connection) ?? 0) + delta);
  }

  #getSharedWatch(database: string, keys: readonly Uint8Array[]): SharedWatch {
    const name = [database, ...keys.map((key) => key.toHex())].join(" ");
    const existing = this.#shared.get(name);
    if (existing !== undefined) return existing;
    const shared = new SharedWatch(this.#principal.store, database, keys, () => this.#shared.delete(name));
    this.#shared.set(name, shared);
    return shared;
  }
}

interface WatchBodyOptions {
  readonly clock: Clock;
  readonly replica: LocalReplica;
}

/** The response body of one client. */
class WatchBody {
  readonly #shared: SharedWatch;
  readonly #options: WatchBodyOptions;
  readonly #unsubscribe: () => void;
  /** The versions in the last frame. */
  #versions: string | undefined;
  /** The shared watch's change count as of the last frame. */
  #changeCount = -1;
  #isEnded = false;
  #wake: (() => void) | undefined;

  constructor(shared: SharedWatch, options: WatchBodyOptions) {
    this.#shared = shared;
    this.#options = options;
    this.#unsubscribe = shared.subscribe(() => this.#wake && options.replica.paceWake(this.#wake));
  }

  /** Ends the body cleanly so that clients reopen the watch. Some treat an aborted body as an error. */
  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#unsubscribe();
    this.#wake?.();
  }

  /**
   * Resolves to no bytes at the end. If it rejects, the client reopens the watch and receives the error then.
   *
   * @param isRetry whether the previous frame was discarded for lack of memory
   */
  async nextFrame(isRetry: boolean): Promise<Uint8Array<ArrayBuffer>> {
    if (isRetry) [this.#versions, this.#changeCount] = [undefined, -1];
    while (!this.#isEnded && !this.#shared.isClosed) {
      if (this.#changeCount !== this.#shared.changeCount) {
        const frame = await this.#buildFrame();
        if (frame !== undefined) return frame;
      } else if (!await this.#isWokenWithin(this.#options.replica.scaleKeepAliveMs(PING_MS))) return PING;
    }
    return NO_FRAME;
  }

  /** Resolves to undefined if the client already has this state. */
  async #buildFrame(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const before = this.#versions;
    this.#changeCount = this.#shared.changeCount;
    const { versions, frame } = await this.#shared.state();
    this.#versions = versions;
    return versions === before ? undefined : frame;
  }

  async #isWokenWithin(limitMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#wake = () => resolve(true);
    const cancel = this.#options.clock.after(limitMs, () => resolve(false));
    try {
      return await promise;
    } finally {
      this.#wake = undefined;
      cancel();
    }
  }
}
