/**
 * The page of a node: the cluster as a picture that moves.
 *
 * The browser asks this node only, once a second while somebody looks, and this node asks the others. So a page that is
 * closed, hidden or cut off costs nothing, and there is nothing to end.
 *
 * @module
 */
import { bearerTokenIn } from "../../auth/mod.ts";
import type { ClientPlatform } from "../../client/mod.ts";
import type { ClusterAdviser } from "../../diagnostics/explain/advice.ts";
import type { Target } from "../../diagnostics/explain/cluster_reports.ts";
import { type AnswerCounter, limitConcurrency, type Route, sentence } from "../mod.ts";
import { actionRoutes } from "./action_routes.ts";
import { type Asset, ASSETS, PAGE } from "./assets.ts";
import { storeRoutes } from "./store_routes.ts";
import type { Identify } from "./user_client.ts";
import { Watchers } from "./pollers.ts";

/** Nothing comes from elsewhere, nothing goes there, and nobody can put the page into a frame. */
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cache-control": "no-cache",
};

/** Actions have a limit of their own, so that those who only read cannot keep an admin out. */
const MAX_ACTIONS = 4;
/** Visitors share a picture, and wait for it for a moment only. So a whole class can look. */
const MAX_LOOKS = 256;

export interface Page {
  readonly routes: readonly Route[];
  close(): void;
}

/**
 * @param self the node that has the page
 * @param store undefined on a node whose state machine has no keys to show
 */
export function pageOf(
  self: Target,
  platform: ClientPlatform,
  store?: { readonly counter: AnswerCounter; readonly identify: Identify },
  advise?: ClusterAdviser,
): Page {
  const watchers = new Watchers(self, platform, advise);
  const way = { self: self.address, platform };
  const routes: Route[] = [
    { path: "/", method: "GET", accepts: "text/html", audience: "anybody", answer: () => fileOf(PAGE) },
    ...limitConcurrency(MAX_LOOKS, [{
      path: "/page/picture",
      method: "GET",
      audience: "read",
      async answer({ request }) {
        const token = bearerTokenIn(request.headers.get("authorization"));
        return Response.json(await watchers.look(token), { headers: { "cache-control": "no-store" } });
      },
    }]),
    // The page asks this to know whether to offer the actions of an admin.
    {
      path: "/page/admin",
      method: "GET",
      audience: "admin",
      answer: () => new Response(null, { status: 204 }),
    },
    ...storeRoutes({ ...way, counter: store?.counter }, store?.identify),
    ...limitConcurrency(MAX_ACTIONS, actionRoutes(way)),
    {
      path: "/page/*",
      method: "GET",
      audience: "anybody",
      answer({ path }) {
        const asset = ASSETS.get(path.slice("/page/".length));
        return asset === undefined ? sentence(404, "the page has no such file") : fileOf(asset);
      },
    },
  ];
  return { routes, close: () => watchers.close() };
}

function fileOf({ type, text }: Asset): Response {
  return new Response(text, { headers: { ...HEADERS, "content-type": type } });
}
