/**
 * What the gateways on the HTTP port share: the callers, and the memory pools.
 *
 * @module
 */
import type { HttpRequest } from "../../../net/http/mod.ts";
import { BodyReader } from "../limits/body_reader.ts";
import { Outputs } from "../limits/output.ts";
import { HttpCallers, type HttpCallersOptions } from "./callers.ts";

export class GatewayResources {
  readonly callers: HttpCallers;
  readonly bodies: BodyReader;
  readonly outputs: Outputs;

  constructor(options: HttpCallersOptions) {
    const { clock, capacity: { requests, reads, responses } } = options;
    this.bodies = new BodyReader(clock, requests, reads);
    this.outputs = new Outputs(clock, responses);
    this.callers = new HttpCallers(options);
  }

  /**
   * Counts an open-ended response against its token's limit, for a handler that has not done so itself. Such
   * a stream cannot be ended gracefully, so it is aborted on shutdown or revocation. See
   * `HttpListenerOptions.openStream`.
   */
  openStream(request: HttpRequest): void {
    this.callers.authenticate(request).streams.open(request, undefined, () => request.abort());
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.callers.close();
    this.bodies.close();
    this.outputs.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.callers.abort();
  }
}
