/**
 * Assembles and starts the HTTP server. It accesses the node only through {@linkcode HttpBackend}, so it
 * can run in a worker thread (`worker/`).
 *
 * @module
 */
import type { AccessPolicy } from "../auth/mod.ts";
import { type ClientPlatform, runtimePlatform, tlsPlatform } from "../client/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import { type ClusterAdviser, fetchReport, MAX_WAIT_MS } from "../diagnostics/mod.ts";
import {
  AuditLog,
  computeMemoryPools,
  type LocalConnection,
  type Log,
  type NodeCertificate,
  ThrottledLog,
} from "../node/mod.ts";
import { getHostMemoryBytes, probeHttp, toListenError } from "../platform/deno/mod.ts";
import { HttpAudit } from "./audit.ts";
import { HttpAuthenticator } from "./authenticator.ts";
import { AccessGuard } from "./guard.ts";
import { DatabaseMetrics, metricsRoutes, type MetricsSource } from "./admin/metrics.ts";
import { HttpRouter } from "./router.ts";
import { healthRoutes } from "./admin/health.ts";
import { HttpListener } from "./listener.ts";
import { withHttpUrls } from "./members.ts";
import { JsonApi } from "./api/mod.ts";
import { GatewayResources } from "./gateway/resources.ts";
import { ClusterStore } from "./gateway/cluster_store.ts";
import { deriveDatabaseId, Failover, KvConnectGateway, systemClock } from "./kv_connect/mod.ts";
import { DASHBOARD_ROUTES } from "./ui/mod.ts";

/** Plain data, so that it can be sent to a worker. */
export interface HttpServerOptions {
  readonly config: ClusterConfig;
  readonly node: number;
  readonly host: string;
  readonly clientPort: number;
  readonly httpPort: number;
  /** False for custom state machines. */
  readonly hasDatabases: boolean;
}

/** The node as seen by the HTTP server. */
export interface HttpBackend extends MetricsSource {
  readonly access: AccessPolicy;
  /** If set, the server accepts only HTTPS, unless TLS is optional. */
  readonly certificate: Omit<NodeCertificate, "expiresAtMs"> | undefined;
  readonly log: Log;
  /** Resolves to undefined once the node has stopped accepting connections. */
  connect(): Promise<LocalConnection | undefined>;
  /** Resolves after one iteration of the node's event loop. */
  ping(): Promise<void>;
}

export interface HttpServer {
  /** Resolves when in-flight requests have finished. Idempotent. */
  close(): Promise<void>;
}

export type StartHttpServer = typeof startHttpServer;

/** @throws {ListenError} if the port cannot be opened */
export async function startHttpServer(
  options: HttpServerOptions,
  node: HttpBackend,
  advise: ClusterAdviser | undefined,
): Promise<HttpServer> {
  const { host, httpPort, config: { clusterId, insecure, limits, tls } } = options;
  // During a migration to TLS, the HTTP port stays plaintext.
  const certificate = tls?.optional === true ? undefined : node.certificate;
  const own = { node: options.node, address: { host, port: options.clientPort } };
  const platform = createLocalPlatform(node, options);
  const authenticator = new HttpAuthenticator(node.access, insecure);
  const auditLog = new AuditLog(node.log, platform);
  const audit = new HttpAudit(auditLog, authenticator);
  const metrics = new DatabaseMetrics();
  const warnings = new ThrottledLog(node.log, () => performance.now());
  const extraConnections = { count: 0 };
  const pools = computeMemoryPools(limits.memoryBytes, getHostMemoryBytes());
  const shared = {
    authenticator,
    audit,
    createStore: (token?: string) => new ClusterStore(own.address, platform, token, limits, extraConnections),
    pools,
    limits,
    clock: systemClock,
    metrics,
    onOverload: (reason: string) => warnings.warn("overloaded", `http port: responding with 503: ${reason}`),
  };
  const resources = new GatewayResources(shared);
  const databases = options.hasDatabases
    ? new KvConnectGateway({
      ...shared,
      databaseId: await deriveDatabaseId(clusterId),
      failover: createFailover(options, node, platform),
    }, resources)
    : undefined;
  const api = new JsonApi({
    ...options,
    ...shared,
    resources,
    self: own,
    wallMs: systemClock.wallMs,
    advise,
  });
  const fetchOptions = { timeoutMs: MAX_WAIT_MS, platform };
  let listener: HttpListener | undefined;
  const memory = () => [...resources.memory, ...listener?.memory ?? []];
  const router = new HttpRouter({
    databases,
    api,
    routes: [
      ...metricsRoutes(
        node,
        metrics,
        () => listener?.counts,
        memory,
        ({ request, peerHost }) => authenticator.authenticate(request, peerHost)?.scopes === "everywhere",
      ),
      ...healthRoutes(
        async () => (await fetchReport(own, fetchOptions)).report,
        () => platform.now(),
        () => node.ping(),
      ),
      ...DASHBOARD_ROUTES,
    ],
    guard: new AccessGuard(authenticator),
    audit,
  });
  try {
    const server = listener = new HttpListener(router, {
      hostname: host,
      port: httpPort,
      limits,
      backlogBytes: pools.httpRequestBytes,
      onWarning: (kind, message) => warnings.warn(kind, message),
      certificate,
      identify: (request, peerHost) => authenticator.authenticate(request, peerHost),
    });
    const unsubscribe = certificate?.onChange(() => server.reloadCertificate());
    const abort = () => {
      api.close();
      resources.close();
      resources.abort();
    };
    return {
      close() {
        unsubscribe?.();
        return server.close(abort).finally(() => auditLog.flush());
      },
    };
  } catch (error) {
    throw toListenError(error, host, httpPort, "http");
  }
}

function createFailover(
  { config, node, host, clientPort }: HttpServerOptions,
  { certificate }: HttpBackend,
  platform: ClientPlatform,
): Failover {
  const own = { node, address: { host, port: clientPort } };
  return new Failover({
    config,
    node,
    clock: systemClock,
    async fetchMembers() {
      const { report } = await fetchReport(own, { timeoutMs: MAX_WAIT_MS, platform });
      return report && withHttpUrls(report.configuration.members, config);
    },
    isReady: (httpUrl) => probeHttp(`${httpUrl}/readyz`, certificate?.ca, MAX_WAIT_MS),
  });
}

/** A client platform that connects to the local node in-process and to other nodes over the network. */
export function createLocalPlatform(
  node: Pick<HttpBackend, "certificate" | "connect">,
  options: Pick<HttpServerOptions, "config" | "host" | "clientPort">,
): ClientPlatform {
  const platform = createNetworkPlatform(node, options);
  return {
    ...platform,
    async connect(address, signal) {
      if (address.host !== options.host || address.port !== options.clientPort) {
        return platform.connect(address, signal);
      }
      const connection = await node.connect();
      if (connection === undefined) throw new Error("the node is no longer accepting requests");
      return connection;
    },
  };
}

function createNetworkPlatform(
  { certificate }: Pick<HttpBackend, "certificate">,
  { config: { tls, clusterId } }: Pick<HttpServerOptions, "config">,
): ClientPlatform {
  if (tls === undefined || certificate === undefined) return runtimePlatform();
  const { optional } = tls;
  // Use the CAs that the node has loaded. The file on disk may be invalid.
  return tlsPlatform({
    optional,
    get ca() {
      return certificate.ca;
    },
  }, clusterId);
}
