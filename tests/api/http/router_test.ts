/**
 * Routing and authorization on the HTTP port.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import {
  AccessGuard,
  type Gateway,
  healthRoutes,
  HttpRouter,
  type RequiredRole,
  type Route,
} from "../../../src/api/mod.ts";

import { AccessPolicy } from "../../../src/auth/mod.ts";
import { HttpAuthenticator } from "../../../src/api/http/authenticator.ts";
import { createAccessPolicy } from "../../support/api/test_gateway.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/router.golden" with { type: "text" };
import { createConnection, TestRequest } from "../../support/api/test_request.ts";

const golden = goldenFile(import.meta, expected);

const databases: Gateway = {
  hasPath: (path) => path === "/" || path === "/kv/watch",
  handle: ({ method }) => ({ body: "a database", status: method === "POST" ? 200 : 405 }),
  close() {},
};

function route(path: string, role: RequiredRole, rest: Partial<Route> = {}): Route {
  return { path, method: "GET", role, handle: () => ({ status: 200, body: path }), ...rest };
}

const routes = [
  ...healthRoutes(() => undefined, () => 0),
  route("/", "read", { accepts: "text/html" }),
  route("/dashboard/*", "none"),
  route("/act", "admin", { method: "POST" }),
];

interface RequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly peerHost?: string;
  /** Enables authentication with this read-only token. */
  readonly token?: string;
}

async function send(
  path: string,
  { method = "GET", headers = {}, peerHost = "::1", token }: RequestOptions = {},
) {
  const access = token === undefined ? new AccessPolicy() : createAccessPolicy({ [token]: "read" });
  const router = new HttpRouter({ databases, routes, guard: new AccessGuard(new HttpAuthenticator(access)) });
  const request = new TestRequest(`http://localhost:9101${path}`, {
    method,
    headers: { host: "localhost:9101", ...headers },
  }, createConnection(peerHost));
  const response = request.toResponse(await router.handle(request));
  return `${response.status} ${(await response.text()).trim()}`;
}

Deno.test("/ serves the dashboard to browsers and the database to Deno KV clients", async () => {
  assertEquals(await send("/", { headers: { accept: "text/html,*/*" } }), "200 /");
  assertEquals(await send("/", { method: "POST", headers: { accept: "text/html" } }), "200 a database");
  assertEquals(await send("/", { headers: { accept: "*/*" } }), "405 a database");
  assertEquals(await send("/kv/watch"), "405 a database");
  assertEquals(await send("/dashboard/script.js?v=1"), "200 /dashboard/*");
  assertMatch(await send("/act"), /^405 .*POST/);
  const notFound = await send("/pag");
  assertMatch(notFound, /^404 /);
  golden("not-found", notFound);
});

Deno.test("/healthz is public; protected routes need a token, or a local client if authentication is off", async () => {
  const remoteHost = "192.0.2.1";
  assertEquals(await send("/healthz", { peerHost: remoteHost, token: "secret" }), "200 ok");
  const dashboardStatus = async (options: RequestOptions) => {
    return (await send("/", { ...options, headers: { accept: "text/html", ...options.headers } })).slice(
      0,
      3,
    );
  };
  assertEquals(await dashboardStatus({ peerHost: remoteHost }), "403");
  assertEquals(await dashboardStatus({ headers: { "x-forwarded-for": remoteHost } }), "403");
  // DNS rebinding.
  assertEquals(await dashboardStatus({ headers: { host: "page.example" } }), "403");
  assertEquals(await dashboardStatus({ headers: { host: "page.example:9101" } }), "403");
  assertEquals(await dashboardStatus({ headers: { host: ":9101" } }), "200");
  assertEquals(await dashboardStatus({ headers: { host: ":9101" }, peerHost: remoteHost }), "403");
  assertEquals(await dashboardStatus({ token: "secret" }), "401");
  assertEquals(
    await dashboardStatus({ token: "secret", headers: { authorization: "Bearer secreT" } }),
    "401",
  );
  assertEquals(
    await dashboardStatus({
      token: "secret",
      peerHost: remoteHost,
      headers: { authorization: "Bearer secret" },
    }),
    "200",
  );
  const reader = { token: "secret", headers: { authorization: "Bearer secret" } };
  assertEquals(
    await send("/act", { ...reader, method: "POST" }),
    "403 permission denied: read-user has the read role, but this request requires admin",
  );
});
