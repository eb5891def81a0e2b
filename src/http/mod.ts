/**
 * A node's HTTP server: KV Connect, health checks, metrics and the dashboard on one port.
 *
 * @module
 */
export { type ConnectionHandle, type HttpHandler, type HttpRequest, type HttpResponse } from "./message.ts";
export { type Gateway, HttpRouter } from "./router.ts";
export { AccessGuard } from "./guard.ts";
export { healthRoutes } from "./admin/health.ts";
export { HttpListener, type HttpListenerOptions, type HttpService } from "./listener.ts";
export { HttpError } from "./http_error.ts";
export { type RequiredRole, type Route } from "./route.ts";
export { type HttpServer, startHttpServer } from "./server.ts";
