/**
 * Authenticates HTTP requests by bearer token. If the cluster has no tokens, local requests have full access,
 * and remote ones are accepted only in insecure mode.
 *
 * @module
 */
import { type AccessPolicy, ANONYMOUS, type Identity, parseBearerToken } from "../auth/mod.ts";
import { isLoopback } from "../node/mod.ts";

/** Requests with these headers count as remote, even if the proxy runs locally. */
const PROXY_HEADERS = ["forwarded", "x-forwarded-for"];

const LOOPBACK_HOSTS = /^(localhost|127\.[0-9.]+|\[::1\])(:\d+)?$/i;

/** The parts of a request needed for authentication. */
export type AuthRequest = Pick<Request, "headers" | "url">;

export class HttpAuthenticator {
  readonly access: AccessPolicy;
  readonly isInsecure: boolean;
  /** One-entry cache: consecutive requests usually carry the same header. */
  #last: { readonly header: string; readonly identity: Identity } | undefined;

  constructor(access: AccessPolicy, isInsecure = false) {
    this.access = access;
    this.isInsecure = isInsecure;
    access.onChange(() => this.#last = undefined);
  }

  /** Returns undefined if authentication fails. */
  authenticate(request: AuthRequest, peerHost: string): Identity | undefined {
    const { headers } = request;
    if (this.access.isOpen) {
      const isAllowed = this.isInsecure || isLocalPeer(headers, peerHost) && hasLoopbackHost(request);
      return isAllowed ? ANONYMOUS : undefined;
    }
    const header = headers.get("authorization") ?? "";
    if (this.#last !== undefined && constantTimeEqual(header, this.#last.header)) return this.#last.identity;
    const identity = this.access.identify({ token: parseBearerToken(header) });
    if (identity !== undefined) this.#last = { header, identity };
    return identity;
  }
}

function isLocalPeer(headers: Headers, peerHost: string): boolean {
  // Dual-stack listeners report IPv4-mapped addresses.
  return isLoopback(peerHost.replace(/^::ffff:/, "")) && !isFromProxy(headers);
}

export function isFromProxy(headers: Headers): boolean {
  return PROXY_HEADERS.some((name) => headers.get(name) !== null);
}

/**
 * Prevents DNS rebinding. A website that resolves its own name to this host becomes same-origin with the
 * node, but its requests still carry the website's name.
 */
function hasLoopbackHost({ headers, url }: AuthRequest): boolean {
  // HTTP/2 has no Host header.
  return LOOPBACK_HOSTS.test(headers.get("host") ?? parseHost(url));
}

/** Avoids `new URL()`, which is too slow for the hot path. */
function parseHost(url: string): string {
  const start = url.indexOf("://") + 3;
  return url.slice(start, url.indexOf("/", start));
}

/** Prevents timing attacks on the cached token. */
function constantTimeEqual(given: string, expected: string): boolean {
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) difference |= given.charCodeAt(i) ^ expected.charCodeAt(i);
  return difference === 0;
}
