/**
 * Serves the API's operations under the gateways' shared limits. No other module of the API knows the
 * transport.
 *
 * @module
 */
import type { DatabaseMetrics } from "../http/admin/metrics.ts";
import type { HttpAudit } from "../http/audit.ts";
import { HttpError, type HttpRequest, type HttpResponse } from "../../net/http/mod.ts";
import type { GatewayResources } from "../http/gateway/resources.ts";
import { Converters } from "../http/limits/slicing.ts";
import type { Gateway } from "../http/router.ts";
import {
  type ClusterOptions,
  ClusterWatchers,
  createMemberOperations,
  createStatusOperations,
} from "./cluster.ts";
import { errorReply } from "./errors.ts";
import { INVENTORY_OPERATIONS } from "./inventory.ts";
import { KEY_OPERATIONS } from "./keys.ts";
import { LIST_OPERATION } from "./list.ts";
import { createOpenApiDocument, formatIndex, OPENAPI_PATH } from "./openapi.ts";
import { jsonReply, jsonTextReply, type Operation, type Reply } from "./operation.ts";
import { createQueueOperations } from "./queues.ts";
import { ApiRequest, type RequestParts } from "./request.ts";
import { type HttpCaller, requireRole } from "../http/gateway/callers.ts";
import { mayBeForged } from "../http/authenticator.ts";
import { WATCH_OPERATIONS } from "./watch.ts";

/**
 * Headers for every response, which keep browsers from caching it or running it as a page. Any writer can
 * store HTML or a script in a value, and the dashboard keeps its token on this origin.
 */
const HEADERS = {
  "cache-control": "no-store",
  "x-content-type-options": "nosniff",
  "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
  "cross-origin-resource-policy": "same-origin",
};
/** The headers of a server-sent event stream. `x-accel-buffering` stops nginx from buffering the events. */
const EVENT_HEADERS = { "content-type": "text/event-stream", "x-accel-buffering": "no" };
/**
 * The estimated memory that a JSON API watch or long poll holds in addition to what every stream is charged.
 */
const STREAM_STATE_BYTES = 1_280;
const INDEX_PATHS = ["/", "/v1", "/v1/"];

export interface JsonApiOptions extends ClusterOptions {
  readonly resources: GatewayResources;
  /** Whether the node runs the key-value store. False for custom state machines. */
  readonly hasDatabases: boolean;
  readonly audit: HttpAudit;
  readonly metrics: DatabaseMetrics;
  readonly onOverload: (reason: string) => void;
}

export class JsonApi implements Gateway {
  readonly #options: JsonApiOptions;
  readonly #watchers: ClusterWatchers;
  readonly #operations: readonly Operation[];
  readonly #converters = new Converters(() => this.#options.clock.now());
  #index: Reply | undefined;
  #document: Reply | undefined;

  constructor(options: JsonApiOptions) {
    this.#options = options;
    this.#watchers = new ClusterWatchers(options);
    const store = [
      ...KEY_OPERATIONS,
      LIST_OPERATION,
      ...WATCH_OPERATIONS,
      ...INVENTORY_OPERATIONS,
      ...createQueueOperations(() => options.clock.wallNow()),
    ];
    this.#operations = [
      ...options.hasDatabases ? store : [],
      ...createStatusOperations(options, this.#watchers),
      ...createMemberOperations(options),
    ];
  }

  hasPath(path: string): boolean {
    return path.startsWith("/v1/") || INDEX_PATHS.includes(path);
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const { audit, clock, metrics, onOverload, resources } = this.#options;
    const { path } = request;
    const method = request.method === "HEAD" ? "GET" : request.method;
    if (method === "GET" && INDEX_PATHS.includes(path)) {
      return toResponse(this.#index ??= jsonTextReply(formatIndex(this.#operations)));
    }
    if (method === "GET" && path === OPENAPI_PATH) {
      return toResponse(this.#document ??= jsonReply(createOpenApiDocument(this.#operations)));
    }
    const startMs = clock.now();
    const header = (name: string) => request.headers.get(name);
    let action = "";
    let response: HttpResponse;
    let thrown: unknown;
    try {
      const { operation, pathParameters } = findOperation(this.#operations, method, path);
      action = `${method} ${operation.path}`;
      const caller = resources.callers.authenticate(request);
      checkRequest(operation, caller, header);
      if (operation.role === "admin" && method !== "GET") {
        audit.onAdminAction(request, action);
      }
      const result = await resources.bodies.withBody(request, (body, chargeBytes) => {
        const parts = {
          caller,
          presence: request,
          converter: this.#converters.forRequest(request),
          pathParameters,
          query: request.query,
          header,
          body,
          chargeBytes,
          output: resources.outputs.open(request),
        };
        return this.#run(operation, new ApiRequest(parts, operation.parameters ?? []), request, body.length);
      }, { readOnly: method === "GET" });
      response = "polling" in result ? await result.polling : result;
    } catch (error) {
      if (error instanceof HttpError && error.code === "overloaded") onOverload(error.message);
      response = toResponse(errorReply(error));
      audit.onResponse(request, action, response.status);
      thrown = error;
    }
    metrics.record(clock.now() - startMs, response.status, thrown);
    return response;
  }

  reject(_request: HttpRequest, error: HttpError): HttpResponse {
    return toResponse(errorReply(error));
  }

  close(): void {
    this.#watchers.close();
  }

  /**
   * Runs an operation and returns its response. For a long poll, it returns the pending response as `polling`
   * without awaiting it, so that the request releases its memory in the request pool while it waits.
   */
  async #run(
    operation: Operation,
    request: ApiRequest,
    http: HttpRequest,
    bodyBytes: number,
  ): Promise<HttpResponse | { polling: Promise<HttpResponse> }> {
    const { output, caller: { streams } } = request;
    const read = (build: () => Reply | Promise<Reply>) =>
      output.build(build, ({ body }) => body.length).then(toResponse);
    // The memory that a stream or long poll retains. The URL counts four times, because its keys are copied
    // into the parsed parameters, the watch cursor and the index of watches.
    const retainedBytes = STREAM_STATE_BYTES + bodyBytes + 4 * (http.path.length + http.query.length);
    if ("open" in operation) {
      const events = await operation.open(request);
      http.onClose(() => events.close());
      streams.open(http, output, () => events.close(), retainedBytes);
      const body = output.stream(() => events.read());
      return toResponse({ status: 200, headers: EVENT_HEADERS, body });
    }
    if ("poll" in operation) {
      const ended = new AbortController();
      http.onHangUp(() => ended.abort());
      streams.open(http, output, () => ended.abort(), retainedBytes);
      return { polling: read(() => operation.poll(request, ended.signal)) };
    }
    if (operation.method !== "GET") return toResponse(await operation.handle(request));
    return await read(() => operation.handle(request));
  }
}

function toResponse(response: HttpResponse): HttpResponse {
  return { ...response, headers: { ...HEADERS, ...response.headers } };
}

type Header = RequestParts["header"];

/**
 * The headers that make a write conditional or idempotent. A write operation rejects those that it does not
 * support, because ignoring one would make the write less safe than its sender assumes.
 */
const SAFETY_HEADERS = ["If-Match", "If-None-Match", "Idempotency-Key"] as const;

function findOperation(operations: readonly Operation[], method: string, path: string) {
  const candidates = operations.flatMap((operation) => {
    const pathParameters = matchPath(operation.path, path);
    return pathParameters === undefined ? [] : [{ operation, pathParameters }];
  });
  if (candidates.length === 0) {
    throw new HttpError("noSuchPath", "unknown path; GET /v1/ lists this node's operations");
  }
  const found = candidates.find(({ operation }) => operation.method === method);
  if (found !== undefined) return found;
  const allow = candidates.map(({ operation }) => operation.method).join(", ");
  throw new HttpError("badMethod", `method ${method} is not allowed; this path accepts ${allow}`, { allow });
}

/**
 * Returns the values of a template's parameters, if the path matches it. They may contain slashes, as keys
 * do.
 */
function matchPath(template: string, path: string): string[] | undefined {
  const start = template.indexOf("{");
  if (start < 0) return path === template ? [] : undefined;
  if (!path.startsWith(template.slice(0, start))) return undefined;
  const rest = template.slice(template.indexOf("}") + 1);
  const [separator = ""] = rest.split("{", 1);
  const end = path.lastIndexOf(separator);
  const others = end < 0 ? undefined : matchPath(rest, path.slice(end));
  return others && [path.slice(start, end), ...others];
}

function checkRequest(
  { method, role, parameters }: Operation,
  caller: HttpCaller,
  header: Header,
): void {
  if (mayBeForged(header)) {
    throw new HttpError(
      "forbidden",
      'possible cross-site request; add a bearer token or the header "X-Requested-With: drafty"',
    );
  }
  requireRole(caller, role);
  const unsupported = SAFETY_HEADERS.find((name) =>
    header(name.toLowerCase()) !== undefined && !parameters?.includes(name)
  );
  if (method !== "GET" && unsupported !== undefined) {
    throw new HttpError("badRequest", `this operation does not support the header ${unsupported}`);
  }
}
