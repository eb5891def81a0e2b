/**
 * `/status` serves the status of all nodes, in the same JSON format as the CLI.
 *
 * @module
 */
import { parseBearerToken } from "../../auth/mod.ts";
import { type NodeStatus, toJsonValue } from "../../diagnostics/mod.ts";
import type { Route } from "../route.ts";

/** @param statuses queries all nodes with the caller's token */
export function statusRoute(statuses: (token: string | undefined) => Promise<readonly NodeStatus[]>): Route {
  return {
    path: "/status",
    method: "GET",
    role: "read",
    handle: async ({ request }) =>
      Response.json(toJsonValue(await statuses(parseBearerToken(request.headers.get("authorization")))), {
        headers: { "cache-control": "no-store" },
      }),
  };
}
