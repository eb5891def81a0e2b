/**
 * A node's HTTP server: KV Connect, health checks, metrics and the dashboard on one port.
 *
 * @module
 */
export { type ConnectionHandle, type HttpHandler, type HttpRequest, type HttpResponse } from "../net/http/message.ts";
export { type Gateway, HttpRouter } from "./http/router.ts";
export { AccessGuard } from "./http/guard.ts";
export { healthRoutes } from "./http/admin/health.ts";
export { HttpListener, type HttpListenerOptions, type HttpService } from "../net/http/listener.ts";
export { HttpError } from "../net/http/http_error.ts";
export { type RequiredRole, type Route } from "./http/route.ts";
export { type HttpServer, startHttpServer } from "../node/deno/http_server.ts";
