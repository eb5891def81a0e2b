/**
 * The HTTP listener. Accepts HTTP/1.1 (browsers, Prometheus, npm's `@deno/kv`) and HTTP/2 with prior
 * knowledge (Deno).
 *
 * @module
 */
import { ANONYMOUS } from "../auth/mod.ts";
import { DEFAULT_LIMITS } from "../config/mod.ts";
import type { PoolReport } from "../observability/metrics/mod.ts";
import { computeMemoryPools, type ConnectionCounts } from "../node/mod.ts";
import { waitAtMost } from "../platform/deno/mod.ts";
import { HttpConnections, type HttpConnectionsOptions } from "./transport/connections.ts";
import type { Exchange } from "./exchange.ts";

/**
 * On shutdown, in-flight requests get `GRACE_MS` to finish, and then their responses get `FLUSH_MS` to be
 * sent.
 */
const GRACE_MS = 1_000;
const FLUSH_MS = 500;

/** Handles the listener's requests. */
export interface HttpService {
  handle(request: Request, exchange: Exchange): Response | Promise<Response>;
  /** Ends long-lived streaming responses and rejects new ones. */
  close(): void;
}

/** Omitted limits take the configuration defaults. */
export type HttpListenerOptions =
  & Pick<HttpConnectionsOptions, "hostname" | "port">
  & Partial<
    Pick<HttpConnectionsOptions, "limits" | "onWarning" | "certificate" | "identify" | "backlogBytes">
  >;

export class HttpListener {
  /** The bound port. */
  readonly port: number;
  readonly #service: HttpService;
  readonly #connections: HttpConnections;
  #closed: Promise<void> | undefined;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(service: HttpService, options: HttpListenerOptions) {
    this.#service = service;
    this.#connections = new HttpConnections({
      limits: DEFAULT_LIMITS,
      backlogBytes: computeMemoryPools(undefined, 0).httpRequestBytes,
      onWarning: () => {},
      identify: () => ANONYMOUS,
      ...options,
      handler: (request, exchange) => service.handle(request, exchange),
    });
    this.port = this.#connections.port;
  }

  get counts(): ConnectionCounts {
    return this.#connections.counts;
  }

  get memory(): readonly PoolReport[] {
    return [this.#connections.memory];
  }

  /** Uses the current certificate for new connections. Open connections are unaffected. */
  reloadCertificate(): void {
    this.#connections.reloadCertificate();
  }

  /**
   * Shuts down gracefully: stops accepting requests, ends watches and drains in-flight requests.
   *
   * @param abort called after draining or when the grace period expires; must abort any remaining requests
   */
  close(abort: () => void): Promise<void> {
    return this.#closed ??= this.#close(abort);
  }

  async #close(abort: () => void): Promise<void> {
    this.#service.close();
    const drained = this.#connections.shutdown();
    await waitAtMost(GRACE_MS, drained);
    abort();
    await waitAtMost(FLUSH_MS, drained);
    // Unread responses and incomplete requests must not keep the process alive.
    this.#connections.close();
  }
}
