/**
 * Slow links for any program, and the constants that the faults share.
 *
 * @module
 */
import { connect, createServer, type Socket } from "node:net";

export const HOST = "127.0.0.1";
export const PROXY_HOST = "127.0.0.2";
/** An fsync delay that outlasts any run. */
export const HUNG_MS = 1e9;

/**
 * Forwards a port of `PROXY_HOST` to the same port of `HOST`. It adds latency without limiting the bandwidth.
 *
 * @param roundTripMs if it is a function, its result may change only while no data is in transit
 */
export function startProxy(port: number, roundTripMs: number | (() => number)): Disposable {
  const sockets = new Set<Socket>();
  const later = (action: () => void) => {
    const delayMs = (typeof roundTripMs === "number" ? roundTripMs : roundTripMs()) / 2;
    if (delayMs === 0) action();
    else setTimeout(action, delayMs);
  };
  const forward = (from: Socket, to: Socket) => {
    sockets.add(from);
    from.setNoDelay().on("error", () => {}) // "close" follows
      .on("data", (chunk) => later(() => to.write(chunk)))
      .on("close", () => sockets.delete(from) && later(() => to.end()));
  };
  const server = createServer((incoming) => {
    const outgoing = connect(port, HOST);
    forward(incoming, outgoing);
    forward(outgoing, incoming);
  }).listen(port, PROXY_HOST);
  return {
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
      sockets.clear();
    },
  };
}
