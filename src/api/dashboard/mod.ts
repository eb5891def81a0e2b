/**
 * Serves the web dashboard's files. Its data comes from the JSON API.
 *
 * @module
 */
import { serveFile } from "../web/mod.ts";
import type { Route } from "../http/route.ts";
import { ASSETS } from "./assets.ts";

export const DASHBOARD_ROUTES: readonly Route[] = [
  {
    path: "/",
    method: "GET",
    accepts: "text/html",
    role: "none",
    handle: () => serveFile(ASSETS, "index.html"),
  },
  {
    path: "/dashboard/*",
    method: "GET",
    role: "none",
    handle: ({ path }) => serveFile(ASSETS, path.slice("/dashboard/".length)),
  },
];
