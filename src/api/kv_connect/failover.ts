/**
 * Failover for a client that knows one URL: the metadata names another node as the data endpoint. If this
 * node dies, Deno keeps using that endpoint. If that node dies, the next metadata refresh replaces it.
 *
 * @module
 */
import type { ClusterConfig } from "../../config/mod.ts";
import { type AuthRequest, isFromProxy } from "../http/authenticator.ts";
import type { Clock } from "../../runtime/mod.ts";
import type { HttpMember } from "../http/members.ts";

/**
 * How long the metadata is valid when failover applies. Deno refreshes metadata ten seconds before it
 * expires, so it refreshes every two seconds.
 */
const METADATA_TTL_MS = 12_000;
/**
 * How long the choice of a ready peer is cached. The cache makes the rate of readiness probes independent of
 * the number of clients.
 */
const CHOICE_CACHE_MS = 500;
/**
 * A metadata request is delayed by this long if it arrives within this long of the connection's previous one.
 * A client whose clock is two seconds ahead would otherwise refresh in a busy loop.
 */
const MIN_REFRESH_INTERVAL_MS = 500;
/**
 * How many metadata requests of a new connection are exempt from throttling. `Deno.openKv` fetches the
 * metadata twice.
 */
const EXCHANGES_AT_OPEN = 2;

export interface FailoverOptions {
  readonly config: Pick<ClusterConfig, "kvFailover" | "tls">;
  readonly node: number;
  readonly clock: Clock;
  readonly getMembers: () => readonly Candidate[];
  /** Whether the node at this URL can serve reads and writes. */
  readonly isReady: (httpUrl: string) => Promise<boolean>;
}

type Candidate = Pick<HttpMember, "id" | "httpUrl">;

/** Where a client sends its data requests, and for how long. */
export interface Assignment {
  /**
   * The URL of the node for data requests. Undefined means this node, which is used while no other node is
   * ready.
   */
  readonly httpUrl: string | undefined;
  readonly ttlMs: number;
}

export class Failover {
  readonly #options: FailoverOptions;
  readonly #exchanges = new WeakMap<object, { readonly count: number; readonly lastMs: number }>();
  readonly #choosePeer: () => Promise<string | undefined>;

  constructor(options: FailoverOptions) {
    this.#options = options;
    this.#choosePeer = cached(options.clock, async () => {
      for (const url of this.#peerUrls) if (await options.isReady(url)) return url;
    });
  }

  /**
   * Chooses the node to which a client is to send its data requests. Resolves to undefined if failover does
   * not apply to this metadata request.
   */
  async assign(request: AuthRequest, connection: object): Promise<Assignment | undefined> {
    const { kvFailover, tls } = this.#options.config;
    // No failover while TLS is optional (during a migration): another node may switch to HTTPS at any time,
    // which would break the URL given to the client.
    if (kvFailover === "never" || tls?.optional === true || !isBuiltInClient(request)) return undefined;
    if (this.#peerUrls.length === 0 || (kvFailover === "auto" && !this.#isDirect(request))) return undefined;
    await this.#throttle(connection);
    return { httpUrl: await this.#choosePeer(), ttlMs: METADATA_TTL_MS };
  }

  /**
   * The HTTP URLs of the other members, in order of node id, starting after this node and wrapping around.
   * Clients that are spread over all nodes thus stay spread.
   */
  get #peerUrls(): string[] {
    const { node } = this.#options;
    const members = this.#options.getMembers().toSorted((a, b) => a.id - b.id);
    return [...members.filter(({ id }) => id > node), ...members.filter(({ id }) => id < node)]
      .flatMap(({ httpUrl }) => httpUrl ?? []);
  }

  /**
   * Whether a request was sent to this node's advertised address, and not through a proxy. Such a client can
   * presumably reach the other nodes' advertised addresses too.
   */
  #isDirect({ headers, authority }: AuthRequest): boolean {
    const own = URL.parse(
      this.#options.getMembers().find(({ id }) => id === this.#options.node)?.httpUrl ?? "",
    );
    return own !== null && own.host === URL.parse(`${own.protocol}//${authority}`)?.host &&
      !isFromProxy(headers);
  }

  async #throttle(connection: object): Promise<void> {
    const { clock } = this.#options;
    const { count = 0, lastMs = 0 } = this.#exchanges.get(connection) ?? {};
    if (count >= EXCHANGES_AT_OPEN && clock.now() - lastMs < MIN_REFRESH_INTERVAL_MS) {
      await new Promise<void>((resolve) => clock.after(MIN_REFRESH_INTERVAL_MS, resolve));
    }
    this.#exchanges.set(connection, { count: count + 1, lastMs: clock.now() });
  }
}

/**
 * Whether a request comes from Deno's built-in KV client rather than npm's. npm's client cannot fail over:
 * with a short metadata expiry it needs both nodes for every call, and with a long one it never leaves a dead
 * endpoint. It can run on Deno too, where it is recognized by the Accept-Language header that `fetch` adds.
 */
function isBuiltInClient({ headers }: AuthRequest): boolean {
  return headers.get("user-agent")?.startsWith("Deno/") === true && !headers.has("accept-language");
}

/** Shares a call's result while it is in flight, and for `CHOICE_CACHE_MS` afterwards. */
function cached<Result>(clock: Clock, call: () => Promise<Result>): () => Promise<Result> {
  let result: Promise<Result> | undefined;
  let expiresAtMs = 0;
  return () => {
    if (result === undefined || clock.now() >= expiresAtMs) {
      expiresAtMs = Infinity;
      result = call().finally(() => expiresAtMs = clock.now() + CHOICE_CACHE_MS);
    }
    return result;
  };
}
