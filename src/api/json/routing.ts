/**
 * Finds a request's operation and decides whether the request may run it.
 *
 * @module
 */
import { forbidden, hasRole, type Identity } from "../../auth/mod.ts";
import { mayBeForged } from "../http/authenticator.ts";
import { HttpError } from "../../net/http/http_error.ts";
import type { Operation } from "./operation.ts";
import type { RequestParts } from "./request.ts";

type Header = RequestParts["header"];

/** A write that ignored one of these would be less safe than its sender assumes. */
const SAFETY_HEADERS = ["If-Match", "If-None-Match", "Idempotency-Key"] as const;

export function findOperation(operations: readonly Operation[], method: string, path: string) {
  const candidates = operations.flatMap((operation) => {
    const at = operation.path.indexOf("{");
    if (at < 0) return path === operation.path ? [{ operation, pathParameter: "" }] : [];
    const suffix = operation.path.slice(operation.path.indexOf("}") + 1);
    const matches = path.startsWith(operation.path.slice(0, at)) && path.endsWith(suffix);
    return matches ? [{ operation, pathParameter: path.slice(at, path.length - suffix.length) }] : [];
  });
  if (candidates.length === 0) {
    throw new HttpError("noSuchPath", "unknown path; GET /v1/ lists this node's operations");
  }
  const found = candidates.find(({ operation }) => operation.method === method);
  if (found !== undefined) return found;
  const allow = candidates.map(({ operation }) => operation.method).join(", ");
  throw new HttpError("badMethod", `method ${method} is not allowed; this path accepts ${allow}`, { allow });
}

/** The service checks the scopes. */
export function checkRequest(
  { method, role, parameters }: Operation,
  identity: Identity,
  header: Header,
): void {
  if (mayBeForged(header)) {
    throw new HttpError(
      "forbidden",
      'possible cross-site request; add a bearer token or the header "X-Requested-With: drafty"',
    );
  }
  if (!hasRole(identity, role)) {
    throw new HttpError("forbidden", forbidden(identity, { kind: "role", needed: role }).message);
  }
  const unsupported = SAFETY_HEADERS.find((name) =>
    header(name.toLowerCase()) !== undefined && !parameters?.includes(name)
  );
  if (method !== "GET" && unsupported !== undefined) {
    throw new HttpError("badRequest", `this operation does not support the header ${unsupported}`);
  }
}
