/**
 * Describes the API: an OpenAPI document for programs, and an index for a person who tries the port with
 * curl.
 *
 * @module
 */
import { type Content, jsonContent, type Operation } from "./operation.ts";
import { PARAMETERS, ref, RESPONSE_HEADERS, SCHEMAS } from "./schemas.ts";

export const OPENAPI_PATH = "/v1/openapi.json";

export function createOpenApiDocument(operations: readonly Operation[]) {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const operation of operations) {
    (paths[operation.path] ??= {})[operation.method.toLowerCase()] = describeOperation(operation);
  }
  return {
    openapi: "3.1.0",
    info: { title: "drafty JSON API", version: "1" },
    // Relative to the document, so that it works behind a proxy that adds a prefix.
    servers: [{ url: ".." }],
    security: [{ token: [] }, {}],
    paths,
    components: { schemas: SCHEMAS, securitySchemes: { token: { type: "http", scheme: "bearer" } } },
  };
}

function describeOperation(
  { id, summary, role, parameters = [], body, isBodyOptional, response, responseHeaders = [], statuses }:
    Operation,
) {
  const others = Object.entries({ ...statuses, default: "An error; see its code." }).map(
    ([status, description]) => {
      return [status, { description, ...status !== "304" && describeContent(jsonContent(ref("Error"))) }];
    },
  );
  const headers = Object.fromEntries(responseHeaders.map((name) => [name, RESPONSE_HEADERS[name]]));
  return {
    operationId: id,
    summary,
    description: `Requires the ${role} role.`,
    parameters: parameters.map((name) => ({ name, ...PARAMETERS[name] })),
    requestBody: body && { required: !isBodyOptional, ...describeContent(body) },
    responses: {
      200: { description: "Success.", headers, ...describeContent(response) },
      ...Object.fromEntries(others),
    },
  };
}

function describeContent(content: Content) {
  return { content: Object.fromEntries(Object.entries(content).map(([type, schema]) => [type, { schema }])) };
}

/**
 * Formats the JSON index of the API's operations. It is served without authentication, so it contains nothing
 * about the cluster.
 */
export function formatIndex(operations: readonly Operation[]): string {
  const index = {
    name: "drafty",
    dashboard: "Open / in a browser",
    openapi: OPENAPI_PATH,
    monitoring: ["/healthz", "/readyz", "/metrics"],
    operations: Object.fromEntries(
      operations.map(({ method, path, summary }) => [`${method} ${path}`, summary]),
    ),
  };
  return JSON.stringify(index, null, 2);
}
