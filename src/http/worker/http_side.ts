/**
 * The HTTP worker. Starts the server on request and proxies its calls to the node's thread.
 *
 * @module
 */
import { AccessPolicy, type Grant } from "../../auth/mod.ts";
import type { ClusterAdviser } from "../../diagnostics/mod.ts";
import { loadSha256 } from "../../platform/deno/mod.ts";
import { HttpError } from "../http_error.ts";
import { type HttpBackend, type HttpServer, startHttpServer } from "../server.ts";
import type { NodeFunctions, Pem, WorkerFunctions } from "./contract.ts";
import { Pipes } from "./pipes.ts";
import { type Channel, ThreadRpc } from "./rpc.ts";

/** Health checks are unauthenticated and must not pile up while the node hangs. */
const TIMEOUT_MS = 5_000;

/** @param channel connected to the thread that calls `startHttpServerInWorker` */
export function runHttpWorker(channel: Channel, advise: ClusterAdviser | undefined): void {
  // A promise, so that a token revocation that arrives during startup is not lost.
  let access: Promise<AccessPolicy> | undefined;
  let certificate: CopiedCertificate | undefined;
  let server: HttpServer | undefined;
  const pipes: Pipes = new Pipes((pipe, event) => rpc.send("pipe", pipe, event));
  const rpc = new ThreadRpc<WorkerFunctions, NodeFunctions>(channel, {
    async open(options, grants, pem) {
      access = createPolicy(grants);
      certificate = pem && new CopiedCertificate(pem);
      server = await startHttpServer(options, {
        ...createBackendProxy(rpc, pipes),
        certificate,
        access: await access,
      }, advise);
    },
    replaceGrants: async (grants) => (await access)?.replace(grants),
    renew: (pem) => certificate?.renew(pem),
    pipe: pipes.handle,
    close: async () => await server?.close(),
  });
}

async function createPolicy(grants: readonly Grant[] | undefined): Promise<AccessPolicy> {
  return new AccessPolicy(grants && { grants, sha256: await loadSha256() });
}

function createBackendProxy(
  rpc: ThreadRpc<WorkerFunctions, NodeFunctions>,
  pipes: Pipes,
): Omit<HttpBackend, "access" | "certificate"> {
  let pipeCount = 0;
  return {
    log: (message, details) => rpc.send("log", message, details),
    ping: singleFlight(() => rpc.call("ping")),
    metrics: singleFlight(() => rpc.call("metrics")),
    recent: singleFlight(() => rpc.call("recent")),
    async connect() {
      const pipe = ++pipeCount;
      const end = pipes.open(pipe);
      if (await rpc.call("connect", pipe)) return end;
      end.close();
    },
  };
}

/** The worker's copy of the node's current certificate. */
class CopiedCertificate implements Pem {
  cert: string;
  key: string;
  ca: string;
  readonly #listeners = new Set<() => void>();

  constructor({ cert, key, ca }: Pem) {
    [this.cert, this.key, this.ca] = [cert, key, ca];
  }

  renew({ cert, key, ca }: Pem): void {
    [this.cert, this.key, this.ca] = [cert, key, ca];
    for (const changed of this.#listeners) changed();
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }
}

/**
 * Makes concurrent callers share one in-flight call, so that a request flood does not reach the node's
 * thread.
 *
 * After `limitMs`, the returned function rejects with an {@linkcode HttpError} until that call settles.
 */
export function singleFlight<Result>(
  call: () => Promise<Result>,
  timeoutMs = TIMEOUT_MS,
): () => Promise<Result> {
  let shared: Promise<Result> | undefined;
  return () =>
    shared ??= new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        reject(
          new HttpError(
            "overloaded",
            `the node has not responded for ${timeoutMs / 1_000} s; check for a stalled disk`,
          ),
        );
      }, timeoutMs);
      void call().finally(() => {
        clearTimeout(timer);
        shared = undefined;
      }).then(resolve, reject);
    });
}
