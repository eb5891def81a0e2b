/**
 * The HTTP port of a node: one listener, and a table of what is at which path.
 *
 * @module
 */
export type { AnswerCounter, ClientLine, Exchange, Outflow } from "./exchange.ts";
export { type Databases, FrontDoor, pathOf } from "./router.ts";
export { AccessGuard, type Guard } from "./guard.ts";
export { healthRoutes } from "./admin/health.ts";
export { HttpListener, type HttpService } from "./listener.ts";
export { DatabaseMetrics, type FigureSource, metricsRoutes } from "./admin/metrics.ts";
export { Refusal } from "./http_error.ts";
export { type Audience, limitConcurrency, type Route, sentence, type Visit } from "./route.ts";
export { statusRoute } from "./admin/status.ts";
export { type Door, type NodeBehindDoor, type OpenDoor, openDoor } from "./server.ts";
export { RELAY_HOST } from "./transport/socket_pairs.ts";
export type { Channel } from "./worker/rpc.ts";
export { serveDoor } from "./worker/http_side.ts";
export { openDoorIn } from "./worker/node_side.ts";
