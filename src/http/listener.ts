/**
 * The HTTP port of a node. It accepts HTTP/1.1, which browsers, Prometheus and npm's client of Deno KV speak, and
 * HTTP/2 without an upgrade, which Deno speaks.
 *
 * @module
 */
import { DEFAULT_LIMITS } from "../config/mod.ts";
import type { ShareReport } from "../observability/metrics/mod.ts";
import { type ConnectionCounts, memorySharesOf } from "../node/mod.ts";
import { within } from "../platform/deno/mod.ts";
import { HttpConnections, type HttpConnectionsOptions } from "./transport/connections.ts";
import type { Exchange } from "./exchange.ts";

/** When the port closes, open requests get this time to end, and after that their final answers get it to leave. */
const GRACE_MS = 1_000;
const LAST_ANSWERS_MS = 500;

/** What stands behind the port. */
export interface HttpService {
  answer(request: Request, exchange: Exchange): Response | Promise<Response>;
  /** Ends the answers that would go on for ever, and begins no more of them. */
  close(): void;
}

/** The address to listen at. By default the limits are those of a configuration that says nothing of them. */
export type HttpListenerOptions =
  & Pick<HttpConnectionsOptions, "hostname" | "port">
  & Partial<
    Pick<HttpConnectionsOptions, "limits" | "onTrouble" | "certificate" | "isKnown" | "backlogBytes">
  >;

export class HttpListener {
  /** The port that was opened. */
  readonly port: number;
  readonly #service: HttpService;
  readonly #connections: HttpConnections;
  #closed: Promise<void> | undefined;

  /** @throws the error of `Deno.listen` if the port cannot be opened */
  constructor(service: HttpService, options: HttpListenerOptions) {
    this.#service = service;
    this.#connections = new HttpConnections({
      limits: DEFAULT_LIMITS,
      backlogBytes: memorySharesOf(undefined, 0).httpRequestBytes,
      onTrouble: () => {},
      isKnown: () => true,
      ...options,
      handler: (request, exchange) => service.answer(request, exchange),
    });
    this.port = this.#connections.port;
  }

  get counts(): ConnectionCounts {
    return this.#connections.counts;
  }

  get memory(): readonly ShareReport[] {
    return [this.#connections.memory];
  }

  /** Serves new connections with the certificate as it is now. Those that are open go on as they are. */
  renew(): void {
    this.#connections.renew();
  }

  /**
   * Accepts no more requests and ends the open ones: watches end in the normal way, and requests get their answers.
   *
   * @param giveUp called if requests do not end by themselves; it must end them
   */
  close(giveUp: () => void): Promise<void> {
    return this.#closed ??= this.#close(giveUp);
  }

  async #close(giveUp: () => void): Promise<void> {
    this.#service.close();
    const ended = this.#connections.shutdown();
    await within(GRACE_MS, ended);
    giveUp();
    await within(LAST_ANSWERS_MS, ended);
    // A client that does not take its answer, or never sent its whole request, must not keep the process alive.
    this.#connections.close();
  }
}
