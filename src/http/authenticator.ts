/**
 * Who sends an HTTP request: the identity behind a bearer token. Where the cluster has no tokens, everybody on this
 * machine may do everything, and others only if the node was told to be insecure.
 *
 * @module
 */
import { type AccessPolicy, ANYBODY, bearerTokenIn, type Identity } from "../auth/mod.ts";
import { isLoopback } from "../node/mod.ts";

/** Headers that a proxy adds. The request then comes from another machine, even if the proxy is on this one. */
const PROXY_HEADERS = ["forwarded", "x-forwarded-for"];

/** Names under which programs on this machine find a node. */
const OWN_NAMES = /^(localhost|127\.[0-9.]+|\[::1\])(:\d+)?$/i;

/** The parts of an HTTP request that say who sends it. */
export type CallerRequest = Pick<Request, "headers" | "url">;

export class Callers {
  readonly access: AccessPolicy;
  readonly isInsecure: boolean;
  /** Most requests have the same header as the one before. */
  #last: { readonly header: string; readonly identity: Identity } | undefined;

  constructor(access: AccessPolicy, isInsecure = false) {
    this.access = access;
    this.isInsecure = isInsecure;
    access.onChange(() => this.#last = undefined);
  }

  /** The identity of the caller; undefined if it is unknown. */
  identityOf(request: CallerRequest, peerHost: string): Identity | undefined {
    const { headers } = request;
    if (this.access.isOpen) {
      const isAllowed = this.isInsecure || isFromThisMachine(headers, peerHost) && isForThisMachine(request);
      return isAllowed ? ANYBODY : undefined;
    }
    const header = headers.get("authorization") ?? "";
    if (this.#last !== undefined && areEqual(header, this.#last.header)) return this.#last.identity;
    const identity = this.access.identify({ token: bearerTokenIn(header) });
    if (identity !== undefined) this.#last = { header, identity };
    return identity;
  }
}

function isFromThisMachine(headers: Headers, peerHost: string): boolean {
  // A port for both families of addresses writes IPv4 addresses this way.
  return isLoopback(peerHost.replace(/^::ffff:/, "")) && !isFromProxy(headers);
}

export function isFromProxy(headers: Headers): boolean {
  return PROXY_HEADERS.some((name) => headers.get(name) !== null);
}

/**
 * A web page can give its own name the address of this machine. The browser then takes the node for a part of that page,
 * and lets the page send any header and read every answer. But the request still has the page's name.
 */
function isForThisMachine({ headers, url }: CallerRequest): boolean {
  // HTTP/2 has the name in the URL only.
  return OWN_NAMES.test(headers.get("host") ?? hostIn(url));
}

/** Parsing the whole URL would cost more than a get may. */
function hostIn(url: string): string {
  const start = url.indexOf("://") + 3;
  return url.slice(start, url.indexOf("/", start));
}

/** Takes the same time wherever the first difference is, so that nobody can guess a token piece by piece. */
function areEqual(given: string, expected: string): boolean {
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) difference |= given.charCodeAt(i) ^ expected.charCodeAt(i);
  return difference === 0;
}
