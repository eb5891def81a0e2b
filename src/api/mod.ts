/**
 * The client-facing APIs: packraft, etcd, KV Connect, JSON and the dashboard. Each parses requests, calls the
 * node, and encodes the results.
 *
 * @module
 */
export { DASHBOARD_ROUTES } from "./dashboard/mod.ts";
export { EtcdGateway } from "./etcd/mod.ts";
export { healthRoutes } from "./http/admin/health.ts";
export { DatabaseMetrics, metricsRoutes } from "./http/admin/metrics.ts";
export { HttpAudit } from "./http/audit.ts";
export { HttpAuthenticator } from "./http/authenticator.ts";
export { GatewayResources } from "./http/gateway/resources.ts";
export { AccessGuard } from "./http/guard.ts";
export { ClusterClients } from "./http/cluster_clients.ts";
export { withHttpUrls } from "./http/members.ts";
export type { RequiredRole, Route } from "./http/route.ts";
export { type Gateway, HttpRouter } from "./http/router.ts";
export { JsonApi } from "./json/mod.ts";
export { deriveDatabaseId, Failover, KvConnectGateway } from "./kv_connect/mod.ts";
