/**
 * A node's HTTP server: KV Connect, health checks, metrics and the dashboard on one port.
 *
 * @module
 */
export type { ConnectionHandle, Exchange, SendProgress } from "./exchange.ts";
export { type Gateway, HttpRouter, parsePath } from "./router.ts";
export { AccessGuard, type Guard } from "./guard.ts";
export { healthRoutes } from "./admin/health.ts";
export { HttpListener, type HttpService } from "./listener.ts";
export { DatabaseMetrics, metricsRoutes, type MetricsSource } from "./admin/metrics.ts";
export { HttpError } from "./http_error.ts";
export { type RequestContext, type RequiredRole, type Route, textResponse } from "./route.ts";
export {
  createLocalPlatform,
  type HttpBackend,
  type HttpServer,
  type StartHttpServer,
  startHttpServer,
} from "./server.ts";
export type { Channel } from "./worker/rpc.ts";
export { runHttpWorker } from "./worker/http_side.ts";
export { startHttpServerInWorker } from "./worker/node_side.ts";
