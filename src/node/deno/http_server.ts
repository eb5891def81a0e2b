/**
 * Assembles and starts the HTTP server.
 *
 * @module
 */
import type { AccessPolicy, Identity } from "../../auth/mod.ts";
import type { ClientPlatform } from "../../client/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import { type ClusterAdviser, fetchReport, MAX_WAIT_MS } from "../../observability/diagnostics/mod.ts";
import { AuditLog } from "../../net/mod.ts";
import type { BareNode } from "../mod.ts";
import type { Log } from "../../observability/console/mod.ts";
import { ThrottledLog } from "../../observability/mod.ts";
import { LuidSource } from "../../runtime/mod.ts";
import { probeHttp } from "../../runtime/deno/mod.ts";
import { LocalReplica, REQUEST_TIMEOUT_MS, StoreService } from "../../service/mod.ts";
import {
  AccessGuard,
  ClusterClients,
  DASHBOARD_ROUTES,
  DatabaseMetrics,
  deriveDatabaseId,
  EtcdGateway,
  Failover,
  GatewayResources,
  healthRoutes,
  HttpAudit,
  HttpAuthenticator,
  HttpRouter,
  JsonApi,
  KvConnectGateway,
  metricsRoutes,
  systemClock,
  withHttpUrls,
} from "../../api/mod.ts";
import { HttpListener } from "../../net/http/mod.ts";
import { createDelegate, createLocalPlatform } from "./local_clients.ts";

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
export interface HttpBackend extends
  Pick<
    BareNode,
    "capacity" | "certificate" | "connect" | "local" | "metrics" | "openHttpPort" | "platform"
  > {
  readonly access: AccessPolicy;
  readonly log: Log;
}

export interface HttpServer {
  /** Resolves when in-flight requests have finished. Idempotent. */
  close(): Promise<void>;
}

/** @throws {ListenError} if the port cannot be opened */
export async function startHttpServer(
  options: HttpServerOptions,
  node: HttpBackend,
  advise: ClusterAdviser | undefined,
): Promise<HttpServer> {
  const { host, httpPort, config: { clusterId, insecure, tls } } = options;
  const own = { node: options.node, address: { host, port: options.clientPort } };
  const platform = createLocalPlatform(node, options, "admin");
  const delegate = createDelegate(node, options);
  const authenticator = new HttpAuthenticator(node.access, insecure);
  const auditLog = new AuditLog(node.log, platform);
  const audit = new HttpAudit(auditLog, authenticator);
  const metrics = new DatabaseMetrics();
  const warnings = new ThrottledLog(node.log, systemClock.nowMs);
  const replica = new LocalReplica(node.local, node.platform);
  const shared = {
    authenticator,
    audit,
    createStore: (identity: Identity) => new StoreService(replica, identity),
    clients: new ClusterClients((credentials) => ({
      ...delegate(credentials),
      servers: [own.address],
      timeoutMs: REQUEST_TIMEOUT_MS,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
    })),
    capacity: node.capacity,
    clock: systemClock,
    metrics,
    onOverload: (reason: string) => warnings.warn("overloaded", `http port: request rejected: ${reason}`),
  };
  const resources = new GatewayResources(shared);
  const databases = options.hasDatabases
    ? new KvConnectGateway({
      ...shared,
      databaseId: await deriveDatabaseId(clusterId),
      failover: createFailover(options, node, platform),
    }, resources)
    : undefined;
  const api = new JsonApi({ ...options, ...shared, resources, self: own, advise });
  const etcd = options.hasDatabases
    ? new EtcdGateway({
      ...shared,
      resources,
      config: options.config,
      getReport: () => node.metrics.report(),
      replica,
      onWarning: (kind, message) => warnings.warn(kind, message),
    })
    : undefined;
  const fetchOptions = { timeoutMs: MAX_WAIT_MS, platform };
  const probes = healthRoutes(
    async () => (await fetchReport(own, fetchOptions)).report,
    () => platform.now(),
  ).concat(etcd?.probes ?? []);
  const router = new HttpRouter({
    databases,
    api,
    etcd,
    routes: [
      ...metricsRoutes(
        node.metrics,
        metrics,
        () => listener.counts,
        (request) => authenticator.authenticate(request)?.scopes === "everywhere",
      ),
      ...probes,
      ...DASHBOARD_ROUTES,
    ],
    guard: new AccessGuard(authenticator),
    audit,
  });
  const listener: HttpListener = new HttpListener(router, {
    port: await node.openHttpPort(httpPort),
    timers: node.platform,
    wallNow: () => node.platform.wallNow(),
    scheduler: node.local.scheduler,
    capacity: node.capacity,
    luids: new LuidSource(),
    warnings,
    trust: { clusterId, tls },
    // Health checks take no connection slot, so they never wait for one.
    identify: (request) =>
      probes.some(({ path }) => path === request.path) ? undefined : authenticator.authenticate(request),
  });
  const abort = () => {
    api.close();
    resources.close();
    resources.abort();
    replica.close();
  };
  return { close: () => listener.close(abort).finally(() => auditLog.flush()) };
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
