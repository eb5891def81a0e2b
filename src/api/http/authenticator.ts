/**
 * Authenticates HTTP requests by token or client certificate. If the cluster has no tokens, local requests
 * have full access, and remote ones are accepted only in insecure mode.
 *
 * @module
 */
import {
  type AccessPolicy,
  ANONYMOUS,
  type Credentials,
  type Identity,
  parseBearerToken,
} from "../../auth/mod.ts";
import { isLoopback } from "../../runtime/mod.ts";
import type { ConnectionHandle, HttpRequest } from "../../net/http/mod.ts";

/** Requests with these headers count as remote, even if the proxy runs locally. */
const PROXY_HEADERS = ["forwarded", "x-forwarded-for"];

export const ETCD_GRPC_PATH = /^\/(etcdserverpb|v3lockpb|v3electionpb|grpc)\./;
export const ETCD_JSON_PATH = /^\/v3(beta)?\//;
/**
 * Matches the authority (Host header) of a request to localhost. A port alone also matches: it means
 * localhost to Go clients (`etcdctl --endpoints :9101`), and no browser can send it.
 */
const LOOPBACK_HOSTS = /^(localhost|127\.[0-9.]+|\[::1\])(:\d+)?$|^:\d+$/i;

/** The parts of a request needed for authentication. */
export interface AuthRequest extends Pick<HttpRequest, "headers" | "authority"> {
  readonly path?: string;
  readonly connection: Pick<ConnectionHandle, "peerHost" | "certificate">;
}

/**
 * Returns a request's token or, if it has none, the name in its client certificate. The client port uses the
 * same precedence.
 */
export function getCredentials({ headers, path, connection: { certificate } }: AuthRequest): Credentials {
  const token = parseBearerToken(headers.get("authorization")) ??
    parseBearerToken(`Bearer ${findBareToken(headers, path ?? "") ?? ""}`);
  return token === undefined
    ? { certificateName: certificate?.name, isCommonName: certificate?.isCommonName }
    : { token };
}

/**
 * Finds a token that was sent without the "Bearer" scheme, as etcd's clients do. Over gRPC, most put it in
 * the `token` header, and those for Erlang, Rust and .NET in `authorization`. The JSON gateway uses only
 * `authorization`.
 */
function findBareToken(headers: AuthRequest["headers"], path: string): string | undefined {
  const authorization = headers.get("authorization");
  if (ETCD_JSON_PATH.test(path)) return authorization;
  const field = headers.get("token") ?? (ETCD_GRPC_PATH.test(path) ? authorization : undefined);
  // Over TLS, python-etcd3 sends the field twice. Like etcd, use the first.
  return field?.split(", ", 1)[0];
}

export class HttpAuthenticator {
  readonly access: AccessPolicy;
  readonly isInsecure: boolean;
  /** Consecutive requests usually carry the same token. Hashing each makes a get take 28 % more CPU time. */
  #last: { readonly token: string; readonly identity: Identity } | undefined;

  constructor(access: AccessPolicy, isInsecure = false) {
    this.access = access;
    this.isInsecure = isInsecure;
    access.onChange(() => this.#last = undefined);
  }

  /** Returns undefined if authentication fails. */
  authenticate(request: AuthRequest): Identity | undefined {
    if (this.access.isOpen) return this.isInsecure || isLocal(request) ? ANONYMOUS : undefined;
    const credentials = getCredentials(request);
    const { token } = credentials;
    if (token && this.#last !== undefined && constantTimeEqual(token, this.#last.token)) {
      return this.#last.identity;
    }
    const identity = this.access.identify(credentials);
    if (token && identity !== undefined) this.#last = { token, identity };
    return identity;
  }
}

/**
 * Whether a request comes from a loopback address, not through a proxy, and is addressed to localhost.
 * Checking the authority prevents DNS rebinding. A website that resolves its own name to this host becomes
 * same-origin with the node, but its requests still carry the website's name.
 */
function isLocal({ headers, authority, connection }: AuthRequest): boolean {
  return isLoopback(connection.peerHost) && !isFromProxy(headers) && LOOPBACK_HOSTS.test(authority);
}

export function isFromProxy(headers: AuthRequest["headers"]): boolean {
  return PROXY_HEADERS.some((name) => headers.has(name));
}

/**
 * Whether a page of another origin could have made a browser send this request (CSRF). Reads count too: such
 * a page cannot see a response, but its timing reveals which keys exist.
 */
export function mayBeForged(header: (name: string) => string | undefined): boolean {
  // A cross-origin page can set these headers only after a CORS preflight, which nodes never approve.
  if (header("x-requested-with") === "drafty" || parseBearerToken(header("authorization") ?? null)) {
    return false;
  }
  const site = header("sec-fetch-site");
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  // Without Sec-Fetch-Site, distrust every request from a browser. On plain HTTP to hosts other than
  // localhost, a browser's GET has no Origin either, so also check the User-Agent, which a page cannot change
  // without a preflight.
  return header("origin") !== undefined || header("user-agent")?.startsWith("Mozilla/") === true;
}

/**
 * Compares two strings in a time that does not depend on where they differ, to prevent timing attacks on the
 * cached token.
 */
function constantTimeEqual(given: string, expected: string): boolean {
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) difference |= given.charCodeAt(i) ^ expected.charCodeAt(i);
  return difference === 0;
}
