/**
 * Starts the HTTP server in a worker thread and handles the worker's calls.
 *
 * Deno's server drains all pending input before running timers. Some input, such as HTTP/2 pings, never
 * reaches our code, so no budget can bound it. On the node's own thread, 200 unauthenticated clients delayed
 * a leader's heartbeats by almost a second (docs/internals/design/http.md).
 *
 * @module
 */
import type { HttpBackend, HttpServer, HttpServerOptions } from "../server.ts";
import { type Channel, ThreadRpc } from "./rpc.ts";
import type { NodeFunctions, Pem, WorkerFunctions } from "./contract.ts";
import { Pipes } from "./pipes.ts";

/**
 * Rejects if the port cannot be opened.
 *
 * @param thread connected to a worker that has called `runHttpWorker`
 */
export async function startHttpServerInWorker(
  thread: Channel,
  options: HttpServerOptions,
  node: HttpBackend,
): Promise<HttpServer> {
  const { access, certificate } = node;
  const pipes: Pipes = new Pipes((pipe, event) => rpc.send("pipe", pipe, event));
  const rpc = new ThreadRpc<NodeFunctions, WorkerFunctions>(thread, {
    log: node.log,
    ping: () => node.ping(),
    metrics: () => node.metrics(),
    recent: () => node.recent(),
    pipe: pipes.handle,
    async connect(pipe) {
      const connection = await node.connect();
      if (connection !== undefined) pipes.expose(pipe, connection);
      return connection !== undefined;
    },
  });
  access.onChange(() => rpc.send("replaceGrants", access.grants ?? []));
  certificate?.onChange(() => rpc.send("renew", toPem(certificate)));
  await rpc.call("open", options, access.grants, certificate && toPem(certificate));
  // No timeout beyond the worker's own: under load it may still hold responses, and losing them duplicates
  // writes.
  return { close: () => rpc.call("close") };
}

function toPem({ cert, key, ca }: Pem): Pem {
  return { cert, key, ca };
}
