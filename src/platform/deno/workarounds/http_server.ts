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
  /** Takes no more requests, and ends the connection when those under way have their answers. */
  shutdown(): void;
  /** Ends the connection, whatever is under way. After a shutdown that needs the other end to close, too. */
  close(): void;
}

export type ServeConnection = (
  socket: Deno.Conn,
  handler: Handler,
  onError: ErrorHandler,
) => ConnectionServer;

type HiddenServe = (
  socket: Deno.Conn,
  signal: Pick<AbortSignal, "addEventListener">,
  handler: Handler,
  onError: ErrorHandler,
  onListen: () => void,
) => { readonly finished: Promise<void>; shutdown(): Promise<void>; unref(): void };

/** @throws {ListenError} if this Deno has no such server */
export function connectionServer(): ServeConnection {
  const internals: unknown = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const serve: HiddenServe | undefined = Object(internals).serveHttpOnConnection;
  if (typeof serve !== "function") {
    throw new ListenError(
      `Deno ${Deno.version.deno} cannot serve HTTP with limits: use the one that README.md names, or leave out http_port`,
    );
  }
  return (socket, handler, onError) => {
    let abort = () => {};
    // A whole signal costs more, and it would end the process with an error if the connection has just ended by itself.
    const addEventListener = (_type: string, listener: unknown) => {
      if (typeof listener === "function") abort = () => listener();
    };
    const server = serve(socket, { addEventListener }, handler, onError, () => {});
    const shutdown = () => void server.shutdown().catch(() => {});
    // The relay notices the end. But after an error Deno keeps the server for ever, unless it is shut down.
    server.finished.catch(shutdown);
    return {
      shutdown,
      close() {
        closeQuietly({ close: abort });
        server.unref(); // after a shutdown the signal has no effect, and nobody waits for the end
      },
    };
  };
}
