/**
 * An HTTP listener on a loopback port.
 *
 * @module
 */
import { HttpListener, type HttpListenerOptions, type HttpService } from "../../../src/net/http/mod.ts";
import { DenoPlatform } from "../../../src/runtime/deno/mod.ts";
import { AcceptingPort } from "../../../src/runtime/deno/net/accepting_port.ts";
import type { PortFactory } from "../../../src/runtime/deno/net/listen.ts";

export const hello = () => ({ status: 200, body: "hello" });

export class TestListener extends HttpListener implements AsyncDisposable {
  readonly port: number;

  constructor(
    service: HttpService,
    options: Partial<HttpListenerOptions> = {},
    createPort: PortFactory = (listeners) => new AcceptingPort(listeners),
  ) {
    const socket = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    super(service, { port: createPort([socket]), timers: new DenoPlatform(), ...options });
    this.port = socket.addr.port;
  }

  connect(): Promise<Deno.TcpConn> {
    return Deno.connect({ hostname: "127.0.0.1", port: this.port });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
