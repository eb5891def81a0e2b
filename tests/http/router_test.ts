/**
 * What is at which path of the HTTP port, and who may see it.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import {
  AccessGuard,
  type Audience,
  type Databases,
  FrontDoor,
  healthRoutes,
  type Route,
} from "../../src/http/mod.ts";

import { AccessPolicy } from "../../src/auth/mod.ts";
import { Callers } from "../../src/http/authenticator.ts";
import { accessWith, exchangeWith } from "./test_server.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/router.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const databases: Databases = {
  hasPath: (path) => path === "/" || path === "/kv/watch",
  answer: ({ method }) => new Response("a database", { status: method === "POST" ? 200 : 405 }),
  close() {},
};

function route(path: string, audience: Audience, rest: Partial<Route> = {}): Route {
  return { path, method: "GET", audience, answer: () => new Response(path), ...rest };
}

const routes = [
  ...healthRoutes(() => Promise.resolve(undefined), () => 0, () => Promise.resolve()),
  route("/", "read", { accepts: "text/html" }),
  route("/page/*", "anybody"),
  route("/act", "admin", { method: "POST" }),
];

interface Asked {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly peerHost?: string;
  /** The cluster knows this token, for reading. */
  readonly token?: string;
}

async function ask(path: string, { method = "GET", headers = {}, peerHost = "::1", token }: Asked = {}) {
  const access = token === undefined ? new AccessPolicy() : accessWith({ [token]: "read" });
  const door = new FrontDoor({ databases, routes, guard: new AccessGuard(new Callers(access)) });
  const request = new Request(`http://localhost:9101${path}`, {
    method,
    headers: { host: "localhost:9101", ...headers },
  });
  const response = await door.answer(request, exchangeWith(peerHost));
  return `${response.status} ${(await response.text()).trim()}`;
}

Deno.test("a browser finds the page where clients of Deno KV find the database", async () => {
  assertEquals(await ask("/", { headers: { accept: "text/html,*/*" } }), "200 /");
  assertEquals(await ask("/", { method: "POST", headers: { accept: "text/html" } }), "200 a database");
  assertEquals(await ask("/", { headers: { accept: "*/*" } }), "405 a database");
  assertEquals(await ask("/kv/watch"), "405 a database");
  assertEquals(await ask("/page/script.js?v=1"), "200 /page/*");
  assertMatch(await ask("/act"), /^405 .*POST/);
  const notFound = await ask("/pag");
  assertMatch(notFound, /^404 /);
  golden("not-found", notFound);
});

Deno.test("anybody may ask whether a node lives; all else needs the token, or is for this machine", async () => {
  const far = "192.0.2.1";
  assertEquals(await ask("/healthz", { peerHost: far, token: "secret" }), "200 ok");
  const page = async (asked: Asked) => {
    return (await ask("/", { ...asked, headers: { accept: "text/html", ...asked.headers } })).slice(0, 3);
  };
  assertEquals(await page({ peerHost: far }), "403");
  assertEquals(await page({ headers: { "x-forwarded-for": far } }), "403");
  // The name of a web page that gave itself the address of its reader's machine.
  assertEquals(await page({ headers: { host: "page.example" } }), "403");
  assertEquals(await page({ token: "secret" }), "401");
  assertEquals(await page({ token: "secret", headers: { authorization: "Bearer secreT" } }), "401");
  assertEquals(
    await page({ token: "secret", peerHost: far, headers: { authorization: "Bearer secret" } }),
    "200",
  );
  const reader = { token: "secret", headers: { authorization: "Bearer secret" } };
  assertEquals(
    await ask("/act", { ...reader, method: "POST" }),
    "403 the read has the role read, and this needs admin",
  );
});
