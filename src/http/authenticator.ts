/**
 * Authenticates HTTP requests by token or client certificate. If the cluster has no tokens, local requests have
 * full access, and remote ones are accepted only in insecure mode.
 *
 * @module
 */
import {
  type AccessPolicy,
  ANONYMOUS,
  type Credentials,
  type Identity,
  parseBearerToken,
} from "../auth/mod.ts";
import { isLoopback } from "../node/mod.ts";
import type { ConnectionHandle, HttpRequest } from "./message.ts";

/** Requests with these headers count as remote, even if the proxy runs locally. */
const PROXY_HEADERS = ["forwarded", "x-forwarded-for"];

const LOOPBACK_HOSTS = /^(localhost|127\.[0-9.]+|\[::1\])(:\d+)?$/i;

/** The parts of a request needed for authentication. */
export interface AuthRequest extends Pick<HttpRequest, "headers" | "authority"> {
  readonly connection: Pick<ConnectionHandle, "peerHost" | "certificateName">;
}

/** gRPC clients send their token in a `token` header. As on the client port, a token overrides a certificate. */
export function getCredentials({ headers, connection: { certificateName } }: AuthRequest): Credentials {
  const token = parseBearerToken(headers.get("authorization") ?? `Bearer ${headers.get("token") ?? ""}`);
  return token === undefined ? { certificateName } : { token };
}

export class HttpAuthenticator {
  readonly access: AccessPolicy;
  readonly isInsecure: boolean;
  /** One-entry cache: consecutive requests usually carry the same token. */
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
 * Checking the authority prevents DNS rebinding. A website that resolves its own name to this host becomes same-origin
 * with the node, but its requests still carry the website's name.
 */
function isLocal({ headers, authority, connection }: AuthRequest): boolean {
  return isLoopback(connection.peerHost) && !isFromProxy(headers) && LOOPBACK_HOSTS.test(authority);
}

export function isFromProxy(headers: AuthRequest["headers"]): boolean {
  return PROXY_HEADERS.some((name) => headers.has(name));
}

/** Prevents timing attacks on the cached token. */
function constantTimeEqual(given: string, expected: string): boolean {
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) difference |= given.charCodeAt(i) ^ expected.charCodeAt(i);
  return difference === 0;
}
