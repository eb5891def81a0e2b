/**
 * Serves HTTP on an accepted connection with the undocumented `serveHttpOnConnection`. `Deno.serve` accepts
 * connections itself and cannot limit or close them individually.
 *
 * @module
 */
import { ListenError } from "../net/listen.ts";
import { closeQuietly } from "../net/socket_stream.ts";

type Handler = (
  request: Request,
  info: { readonly completed: Promise<void> },
) => Response | Promise<Response>;

type ErrorHandler = (error: unknown) => Response;

export interface ConnectionServer {
  /** Stops accepting requests and closes the connection once those in flight have completed. */
  shutdown(): void;
  /** Aborts the connection. After `shutdown`, this takes effect only when the remote side also closes. */
  close(): void;
}

export type ServeConnection = (
  socket: Deno.Conn,
  handler: Handler,
  onError: ErrorHandler,
) => ConnectionServer;

type InternalServe = (
  socket: Deno.Conn,
  signal: Pick<AbortSignal, "addEventListener">,
  handler: Handler,
  onError: ErrorHandler,
  onListen: () => void,
) => { readonly finished: Promise<void>; shutdown(): Promise<void>; unref(): void };

/** @throws {ListenError} if this Deno version lacks `serveHttpOnConnection` */
export function connectionServer(): ServeConnection {
  const internals: unknown = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const serve: InternalServe | undefined = Object(internals).serveHttpOnConnection;
  if (typeof serve !== "function") {
    throw new ListenError(
      `Deno ${Deno.version.deno} cannot enforce HTTP connection limits; ` +
        "use the version listed in README.md, or remove http_port",
    );
  }
  return (socket, handler, onError) => {
    let abort = () => {};
    // A real AbortSignal costs more, and would crash the process if the connection has just closed.
    const addEventListener = (_type: string, listener: unknown) => {
      if (typeof listener === "function") abort = () => listener();
    };
    const server = serve(socket, { addEventListener }, handler, onError, () => {});
    const shutdown = () => void server.shutdown().catch(() => {});
    // The relay handles the disconnect, but after an error Deno leaks the server unless it is shut down.
    server.finished.catch(shutdown);
    return {
      shutdown,
      close() {
        closeQuietly({ close: abort });
        server.unref(); // abort has no effect after shutdown, so don't keep the process alive
      },
    };
  };
}
