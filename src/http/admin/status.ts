/**
 * `/status` says how all nodes are, as one of them sees it: the same JSON as that of the command line.
 *
 * @module
 */
import { bearerTokenIn } from "../../auth/mod.ts";
import { jsonFrom, type NodeStatus } from "../../diagnostics/mod.ts";
import type { Route } from "../route.ts";

/** @param statuses asks all nodes, with the token of the visitor */
export function statusRoute(statuses: (token: string | undefined) => Promise<readonly NodeStatus[]>): Route {
  return {
    path: "/status",
    method: "GET",
    audience: "read",
    answer: async ({ request }) =>
      Response.json(jsonFrom(await statuses(bearerTokenIn(request.headers.get("authorization")))), {
        headers: { "cache-control": "no-store" },
      }),
  };
}
