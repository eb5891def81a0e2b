/**
 * Client and call options. An invalid one throws a `RequestError` before anything is sent.
 *
 * @module
 */
import {
  CLIENT_ID_BYTES,
  isLoopbackHost,
  MAX_CLUSTER_ID_BYTES,
  MAX_HOST_BYTES,
  MAX_PORT,
  MAX_TOKEN_BYTES,
} from "../../packraft/mod.ts";
import {
  type CallOptions,
  checkInteger,
  describeKind,
  formatValue,
  type OptionSchema,
  type ReadOptions,
  RequestError,
  validateOptions,
} from "../calls/mod.ts";
import {
  type ClientPlatform,
  formatServerAddress,
  type ServerAddress,
  type TlsOptions,
  withConnect,
} from "./transport/platform.ts";
import { type CredentialProvider, keepLastValid } from "./transport/credential_provider.ts";
import type { TokenSource } from "./transport/handshake.ts";
import { runtimePlatform } from "./transport/runtimes.ts";
import { checkedTls, tlsPlatform } from "./transport/tls.ts";

const DEFAULT_TIMEOUT_MS = 5_000;
const DEFAULT_ATTEMPT_TIMEOUT_MS = 1_000;
/** The longest delay that every runtime's timers support. A longer one would fire immediately. */
export const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** Options for `connect()` and `openKv()`. */
export interface ClientOptions {
  /** Client addresses of some or all nodes. They are tried in order, with unresponsive ones last. */
  readonly servers: readonly ServerAddress[];
  /**
   * The expected cluster name and uid, as returned by `cluster.status()`. Nodes of other clusters never
   * execute this client's requests. By default, the client pins the first cluster that responds.
   */
  readonly cluster?: { readonly id?: string; readonly uid?: string } | undefined;
  /** The access token. It is sent only to `servers` and to the members that they report. */
  readonly token?: string | CredentialProvider<string> | undefined;
  /**
   * The timeout per request, including retries. The timeout of a write restarts when an earlier write
   * succeeds. Default: 5,000.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long a node may be silent before another is tried. A node that is merely slow sends keepalives every
   * 150 to 300 ms. Default: 1,000.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * The 16-byte session id used to deduplicate writes. Default: random. A client that reuses an id restarts
   * at sequence 1: identical writes return their original results, and different ones are rejected.
   */
  readonly clientId?: Uint8Array | undefined;
  /**
   * Opens a new connection for every request. Concurrent writes keep their order, at up to a round trip each.
   */
  readonly oneShot?: boolean | undefined;
  /** Encrypts connections and verifies that each server is a node of the cluster. */
  readonly tls?: TlsOptions | CredentialProvider<Omit<TlsOptions, "optional">> | undefined;
  /**
   * Allows sending `token` to non-loopback hosts without TLS, or with optional TLS. Use it only on a trusted
   * network.
   */
  readonly insecure?: boolean | undefined;
  /**
   * Which nodes serve reads. "any" is also linearizable, because followers check with the leader. With "any",
   * the client prefers the nodes that are clearly nearer, and spreads reads among equally near ones. Default:
   * "leader".
   */
  readonly readFrom?: "leader" | "any" | undefined;
  /** Called when the client follows a redirect to the leader. */
  readonly onRedirect?: ((leader: number, address: ServerAddress) => void) | undefined;
  /** Overrides the runtime's clock, randomness and sockets. Unstable: its shape may change in any release. */
  readonly platform?: ClientPlatform | undefined;
}

/** The options of a state machine command or query. */
export interface StateMachineCallOptions extends CallOptions {
  /**
   * The name of the state machine that the call is meant for. If the cluster runs a different one, the call
   * is rejected with reason `otherMachine`. By default, the name is not checked.
   */
  readonly machine?: string | undefined;
}

/** The options of a state machine query. */
export interface QueryOptions extends StateMachineCallOptions, ReadOptions {}

export const CLIENT_OPTIONS: OptionSchema<ClientOptions> = {
  servers: "any",
  cluster: "any",
  token: "any",
  timeoutMs: "any",
  attemptTimeoutMs: "any",
  clientId: "any",
  oneShot: "boolean",
  tls: "any",
  insecure: "boolean",
  readFrom: "any",
  onRedirect: "function",
  platform: "any",
};

/** Validates the options and applies defaults. */
export function checkedOptions(options: ClientOptions) {
  if (typeof options !== "object" || options === null) {
    throw new RequestError(
      `options must be an object like { servers: [{ host, port }] }, got ${describeKind(options)}`,
    );
  }
  validateOptions(options, CLIENT_OPTIONS, "client options");
  validateOptions(options.cluster, { id: "any", uid: "any" }, "cluster");
  const { servers, clientId, readFrom = "leader" } = options;
  if (!Array.isArray(servers)) {
    throw new RequestError(`servers must be an array of { host, port }, got ${describeKind(servers)}`);
  }
  if (servers.length === 0) throw new RequestError("servers must contain at least one address");
  servers.forEach((server, i) => {
    if (typeof server !== "object" || server === null) {
      throw new RequestError(`servers[${i}] must be { host, port }, got ${describeKind(server)}`);
    }
    checkHost(`servers[${i}].host`, server.host);
    checkInteger(`servers[${i}].port`, server.port, 1, MAX_PORT);
  });
  if (clientId !== undefined && !(clientId instanceof Uint8Array)) {
    throw new RequestError(
      `clientId must be a Uint8Array of ${CLIENT_ID_BYTES} bytes, got ${describeKind(clientId)}`,
    );
  }
  if (clientId !== undefined && clientId.length !== CLIENT_ID_BYTES) {
    throw new RequestError(`clientId must be ${CLIENT_ID_BYTES} bytes, got ${clientId.length}`);
  }
  if (readFrom !== "leader" && readFrom !== "any") {
    throw new RequestError(`readFrom must be "leader" or "any", got ${readFrom}`);
  }
  const cluster = checkedCluster(options.cluster ?? {});
  const tls = typeof options.tls === "function" ? options.tls : checkedTls(options.tls);
  const token = typeof options.token === "function" ? options.token : checkedToken(options.token);
  let platform = options.platform ?? runtimePlatform();
  if (tls !== undefined) platform = tlsPlatform(tls, cluster.id, platform);
  if (token !== undefined && platform.encrypted !== true && options.insecure !== true) {
    platform = restrictToLoopback(platform, servers);
  }
  return {
    servers: [...servers],
    timeoutMs: checkedTimeout("timeoutMs", options.timeoutMs ?? DEFAULT_TIMEOUT_MS),
    attemptTimeoutMs: checkedTimeout(
      "attemptTimeoutMs",
      options.attemptTimeoutMs ?? DEFAULT_ATTEMPT_TIMEOUT_MS,
    ),
    oneShot: options.oneShot ?? false,
    cluster,
    readFrom,
    onRedirect: options.onRedirect,
    ...withToken(platform, token),
  };
}

/**
 * Adapts the `token` option to the client core, which never awaits. If the token comes from a provider
 * function, the returned platform calls the provider as part of connecting, and the returned `token` function
 * reads the latest result synchronously.
 */
function withToken(
  platform: ClientPlatform,
  token: ClientOptions["token"],
): { platform: ClientPlatform; token: TokenSource } {
  if (typeof token !== "function") return { platform, token };
  const load = keepLastValid(async () => checkedToken(await token() ?? ""));
  let current: string | undefined;
  return {
    token: () => current,
    platform: withConnect(platform, async (address, signal) => {
      current = await load();
      return await platform.connect(address, signal);
    }),
  };
}

function checkedCluster({ id = "", uid = "" }: { readonly id?: string; readonly uid?: string }) {
  if (typeof id !== "string" || new TextEncoder().encode(id).length > MAX_CLUSTER_ID_BYTES) {
    throw new RequestError(
      `cluster.id must be a string of at most ${MAX_CLUSTER_ID_BYTES} bytes, got ${JSON.stringify(id)}`,
    );
  }
  if (typeof uid === "string" && /^([0-9a-f]{32})?$/.test(uid)) return { id, uid };
  throw new RequestError(
    `cluster.uid must be 32 hex digits, got ${JSON.stringify(uid)}`,
  );
}

/**
 * Returns the token, or throws a `RequestError` if it is malformed. The error does not show the token,
 * because errors are logged.
 */
function checkedToken(token: string | undefined): string | undefined {
  if (token === undefined) return undefined;
  if (typeof token !== "string") throw new RequestError(`token must be a string, got ${describeKind(token)}`);
  if (/^[\x21-\x7e]+$/.test(token) && token.length <= MAX_TOKEN_BYTES) return token;
  if (token !== token.trim()) {
    throw new RequestError(
      "token starts or ends with whitespace, such as a file's final newline; trim() it",
      "untrimmedToken",
    );
  }
  throw new RequestError(
    `token must be 1 to ${MAX_TOKEN_BYTES} printable ASCII characters without spaces, got length ${token.length}`,
  );
}

export function checkedTimeout(name: string, ms: number): number {
  if (typeof ms === "number" && ms > 0 && ms <= MAX_TIMEOUT_MS) return ms;
  throw new RequestError(
    `${name} must be greater than 0 and at most ${MAX_TIMEOUT_MS} ms, got ${formatValue(ms)}`,
  );
}

export function checkHost(name: string, host: string): void {
  const isValid = typeof host === "string" && host !== "" && host.isWellFormed() &&
    new TextEncoder().encode(host).length <= MAX_HOST_BYTES;
  if (isValid) return;
  const given = typeof host === "string" ? JSON.stringify(host) : describeKind(host);
  throw new RequestError(
    `${name} must be a host name or IP address of 1 to ${MAX_HOST_BYTES} bytes, got ${given}`,
  );
}

/**
 * Keeps tokens off unencrypted networks. The token is in a connection's first packet, so a node cannot
 * prevent the leak.
 *
 * Returns a platform that connects only to loopback addresses. Throws immediately if any of `servers` is not
 * one.
 */
function restrictToLoopback(
  platform: ClientPlatform,
  servers: readonly ServerAddress[],
): ClientPlatform {
  servers.forEach(requireLoopback);
  return withConnect(platform, async (address, signal) => {
    requireLoopback(address);
    return await platform.connect(address, signal);
  });
}

function requireLoopback(address: ServerAddress): void {
  if (isLoopbackHost(address.host)) return;
  throw new RequestError(
    `refusing to send the token to ${
      formatServerAddress(address)
    } without mandatory TLS or the "insecure" option`,
    "cleartextToken",
  );
}
