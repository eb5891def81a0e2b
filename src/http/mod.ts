/**
 * A node's HTTP server: KV Connect, health checks, metrics and the dashboard on one port.
 *
 * @module
 */
export {
  type ConnectionHandle,
  type Fields,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  textResponse,
} from "./message.ts";
export { type Gateway, HttpRouter } from "./router.ts";
export { AccessGuard, type Guard } from "./guard.ts";
export { healthRoutes } from "./admin/health.ts";
export { HttpListener, type HttpListenerOptions, type HttpService } from "./listener.ts";
export { DatabaseMetrics, metricsRoutes } from "./admin/metrics.ts";
export { HttpError } from "./http_error.ts";
export { type RequiredRole, type Route } from "./route.ts";
export { createLocalPlatform } from "./local_clients.ts";
export { type HttpServer, startHttpServer } from "./server.ts";
