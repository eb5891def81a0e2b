/**
 * What the gateways on the HTTP port share: the principals, and the memory pools.
 *
 * @module
 */
import { type Capacity, Pool } from "../../../runtime/mod.ts";
import type { PoolReport } from "../../../observability/metrics/mod.ts";
import type { HttpRequest } from "../../../net/http/mod.ts";
import { BodyReader } from "../limits/bodies.ts";
import { PendingResponse, PendingResponses, type Sized } from "../limits/pending_responses.ts";
import { Principals, type PrincipalsOptions } from "./principals.ts";

/** Smaller responses never wait for memory. The listener's pool accounts for them. */
export const SMALL_RESPONSE_BYTES = 16 * 1024;

export interface ResourceOptions extends PrincipalsOptions, Omit<Capacity, "connections"> {}

export class GatewayResources {
  readonly principals: Principals;
  readonly bodies: BodyReader;
  readonly responses: PendingResponses;
  readonly #pools: readonly Pool[];

  constructor(options: ResourceOptions) {
    const { clock, pools, limits, watches } = options;
    const [writes, reads, responses, events] = this.#pools = [
      new Pool("http_requests", pools.httpRequestBytes, limits.tokenPercent),
      new Pool("http_reads", pools.httpReadBytes, limits.tokenPercent),
      new Pool("http_responses", pools.httpResponseBytes, limits.tokenPercent),
      new Pool("http_events", pools.httpEventBytes, limits.tokenPercent),
    ] as const;
    this.bodies = new BodyReader(clock, writes, reads);
    this.responses = new PendingResponses(clock, responses, limits);
    this.principals = new Principals(options, { watches, events, limits });
  }

  /** Usage of the memory pools. */
  get memory(): readonly PoolReport[] {
    return this.#pools.map(({ report }) => report);
  }

  /**
   * Builds a read's response body and, if it is large, charges it to the `http_responses` pool until it is sent. If the
   * pool is full, waits for capacity and calls `build` again. Rejects with an `HttpError` if the node is overloaded.
   */
  async limitRead<Body extends Sized>(
    request: HttpRequest,
    build: (isRetry: boolean) => Promise<Body>,
  ): Promise<Body> {
    const response = await this.responses.build(request, SMALL_RESPONSE_BYTES, build);
    if (!(response instanceof PendingResponse)) return response;
    request.onClose(response.release);
    return response.bytes;
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.principals.close();
    this.bodies.close();
    this.responses.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.principals.abort();
  }
}
