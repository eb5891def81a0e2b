/**
 * What the gateways on the HTTP port share: the principals, and the memory pools.
 *
 * @module
 */
import { BodyReader } from "../limits/bodies.ts";
import { Outputs } from "../limits/output.ts";
import { Principals, type PrincipalsOptions } from "./principals.ts";

export class GatewayResources {
  readonly principals: Principals;
  readonly bodies: BodyReader;
  readonly outputs: Outputs;

  constructor(options: PrincipalsOptions) {
    const { clock, capacity: { requests, reads, responses } } = options;
    this.bodies = new BodyReader(clock, requests, reads);
    this.outputs = new Outputs(clock, responses);
    this.principals = new Principals(options);
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.principals.close();
    this.bodies.close();
    this.outputs.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.principals.abort();
  }
}
