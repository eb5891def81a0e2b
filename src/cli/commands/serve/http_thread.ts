/**
 * Starts the worker thread for a node's HTTP port. This file is also the worker's entry point.
 *
 * Only the CLI uses it: in the bundle of an application that embeds a node, the worker would run the whole
 * application.
 *
 * @module
 */
import {
  type Channel,
  runHttpWorker,
  type StartHttpServer,
  startHttpServer,
  startHttpServerInWorker,
} from "../../../server/mod.ts";
import { VERSION } from "../../../version.ts";
import { clusterAdvice } from "../../hints.ts";
import { programPaths } from "../../self.ts";

const THREAD_NAME = "drafty-http";

/** Falls back to the main thread, with a warning, if the worker cannot start. */
export async function startHttpThread(): Promise<StartHttpServer> {
  const thread = await loadThread();
  return async (plan, node, advise) => {
    const outcome = typeof thread === "string"
      ? thread
      : await startHttpServerInWorker(thread, plan, node).catch(String);
    if (typeof outcome !== "string") return outcome;
    // Throws the proper error if the port is in use.
    const server = await startHttpServer(plan, node, advise);
    node.log(`serving HTTP on the main thread, where heavy traffic can stall Raft: ${outcome}`, {
      level: "warn",
    });
    return server;
  };
}

/**
 * Resolves to the worker, or to the reason it could not start. The worker is never terminated, because Deno
 * can panic if it still has connections.
 */
async function loadThread(): Promise<Worker | string> {
  // The node has already revoked its import permission.
  if (import.meta.url.startsWith("http")) return "drafty was loaded from a URL; run it from a local file";
  const unreadable = programPaths().filter((path) =>
    Deno.permissions.querySync({ name: "read", path }).state !== "granted"
  );
  if (unreadable.length > 0) {
    return `no read access to the program files; add ${unreadable.join()} to --allow-read`;
  }
  const thread = new Worker(import.meta.url, { type: "module", name: THREAD_NAME });
  const outcome = await new Promise<Worker | string>((resolve) => {
    thread.onmessage = ({ data: version }) =>
      resolve(
        version === VERSION
          ? thread
          : `the program on disk was replaced by version ${version}; restart the node`,
      );
    thread.onerror = (event) => {
      event.preventDefault();
      resolve(event.message);
    };
  });
  // Later worker errors are fatal, so that a node never silently runs without its HTTP port.
  thread.onerror = (event) => {
    event.preventDefault();
    reportError(new Error(`HTTP worker: ${event.message}`));
  };
  return outcome;
}

if (self.name === THREAD_NAME) {
  const channel = self as unknown as Channel;
  runHttpWorker(channel, clusterAdvice);
  channel.postMessage(VERSION);
}
