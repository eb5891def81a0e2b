/**
 * The HTTP port of a node: one listener, and a table of what is at which path.
 *
 * @module
 */
export type { AnswerCounter, ClientLine, Exchange, Outflow } from "./exchange.ts";
export { fewAtOnce } from "./few_at_once.ts";
export { type Databases, FrontDoor, pathOf } from "./front_door.ts";
export { AccessGuard, type Guard } from "./guard.ts";
export { healthRoutes } from "./health.ts";
export { HttpListener, type HttpService } from "./listener.ts";
export { DatabaseMetrics, type FigureSource, metricsRoutes } from "./metrics.ts";
export { Refusal } from "./refusal.ts";
export { type Audience, type Route, sentence, type Visit } from "./route.ts";
export { statusRoute } from "./status.ts";
