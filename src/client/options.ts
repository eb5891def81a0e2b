/**
 * The options of a client and of its calls, and their checks. A wrong argument is a `RequestError` that names the
 * argument, its value and what would be right; the client then sends nothing.
 *
 * @module
 */
import {
  CLIENT_ID_BYTES,
  MAX_CLUSTER_ID_BYTES,
  MAX_HOST_BYTES,
  MAX_PORT,
  MAX_TOKEN_BYTES,
} from "../../packraft/mod.ts";
import { RequestError } from "./errors.ts";
import {
  type ClientPlatform,
  nameOf,
  type ServerAddress,
  type TlsOptions,
  withConnect,
} from "./transport/platform.ts";
import { runtimePlatform } from "./transport/runtimes.ts";
import { checkedTls, tlsPlatform } from "./transport/tls.ts";
import { type OptionSchema, validateOptions } from "./validation.ts";

/** Literal addresses and "localhost" only: any other name, such as 127.example.com, may resolve to another host. */
const LOOPBACK = /^(localhost|::1|(0:){7}1|(::ffff:)?127(\.(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3})$/i;

const DEFAULT_TIMEOUT_MS = 5_000;
const DEFAULT_ATTEMPT_TIMEOUT_MS = 1_000;
/** The longest time that the timers of all runtimes can count, in ms. A longer one would ring at once. */
export const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** The options of a client. */
export interface ClientOptions {
  /** The client addresses of some or all nodes. The client tries them in this order, but silent ones last. */
  readonly servers: readonly ServerAddress[];
  /**
   * The name and the uid of the cluster that the client may talk to; `cluster.status()` returns both. The client sends no
   * request to a node of another cluster. By default it accepts any cluster, and stays with the first one that answers.
   */
  readonly cluster?: { readonly id?: string; readonly uid?: string } | undefined;
  /**
   * Says who asks, to a cluster that wants to know. The client sends it only to its servers and to members that they name.
   */
  readonly token?: string | undefined;
  /** How long a request may take with all its retries, in ms. By default 5,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * How long one attempt may take before the client asks another node, in ms. By default 1,000. The time that it waits
   * behind the answers to earlier requests does not count.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * 16 bytes, by default random. A new client with an old id numbers its writes from 1 again: the same writes are not
   * done again and get their old results, and other writes are refused.
   */
  readonly clientId?: Uint8Array | undefined;
  /** Whether each request opens a connection of its own, and closes it afterwards. */
  readonly oneShot?: boolean | undefined;
  /** Encrypts all connections, and makes sure that the servers are nodes of the cluster. */
  readonly tls?: TlsOptions | undefined;
  /** Allows sending `token` to non-loopback hosts without TLS, or with optional TLS. Use it only on a trusted network. */
  readonly insecure?: boolean | undefined;
  /** Who serves reads. By default the leader; with "any", any node does after it has asked the leader. */
  readonly readFrom?: "leader" | "any" | undefined;
  /** Called when a node names another node as the leader. */
  readonly onRedirect?: ((leader: number, address: ServerAddress) => void) | undefined;
  /** Time, chance and connections; by default those of the runtime: Deno, Node or Bun. */
  readonly platform?: ClientPlatform | undefined;
}

/** The options of a single call. */
export interface CallOptions {
  /** How long this call may take with all its retries, in ms. By default the `timeoutMs` of the client. */
  readonly timeoutMs?: number | undefined;
  /**
   * Ends the call at once: it rejects with the reason of the signal. A write that the client has already sent may still
   * take effect.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options of a command or a question. */
export interface StateMachineCallOptions extends CallOptions {
  /**
   * The name of the state machine that the bytes are for. A cluster that runs another one refuses them, with the reason
   * `otherMachine`. By default any machine takes them.
   */
  readonly machine?: string | undefined;
}

/** The options of a read. */
export interface ReadOptions extends CallOptions {
  /** Reads a node's local state, which works without a quorum but may miss recent writes. */
  readonly stale?: boolean | undefined;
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

export const CALL_OPTIONS: OptionSchema<CallOptions> = { timeoutMs: "any", signal: "AbortSignal" };

/** Drops a call's own options, so that the rest can be passed to the layer below. */
export function pickCallOptions({ timeoutMs, signal }: CallOptions = {}): CallOptions {
  return { timeoutMs, signal };
}

/** The checked options, with the defaults filled in. */
export type CheckedOptions = ReturnType<typeof checkedOptions>;

export function checkedOptions(options: ClientOptions) {
  if (typeof options !== "object" || options === null) {
    throw new RequestError(`options is ${kindOf(options)}; give at least { servers: [{ host, port }] }`);
  }
  validateOptions("client options", options, CLIENT_OPTIONS);
  validateOptions("cluster", options.cluster, { id: "any", uid: "any" });
  const { servers, clientId, readFrom = "leader" } = options;
  if (!Array.isArray(servers)) {
    throw new RequestError(`servers is ${kindOf(servers)}; give a list of { host, port }`);
  }
  if (servers.length === 0) throw new RequestError("servers is empty; give at least one address");
  servers.forEach((server, i) => {
    if (typeof server !== "object" || server === null) {
      throw new RequestError(`servers[${i}] is ${kindOf(server)}; give { host, port }`);
    }
    checkHost(`servers[${i}].host`, server.host);
    checkWhole(`servers[${i}].port`, server.port, 1, MAX_PORT);
  });
  if (clientId !== undefined && !(clientId instanceof Uint8Array)) {
    throw new RequestError(`clientId is ${kindOf(clientId)}; give a Uint8Array of ${CLIENT_ID_BYTES} B`);
  }
  if (clientId !== undefined && clientId.length !== CLIENT_ID_BYTES) {
    throw new RequestError(`clientId has ${clientId.length} B; give ${CLIENT_ID_BYTES}`);
  }
  if (readFrom !== "leader" && readFrom !== "any") {
    throw new RequestError(`readFrom is ${readFrom}; give "leader" or "any"`);
  }
  const cluster = checkedCluster(options.cluster ?? {});
  const tls = checkedTls(options.tls);
  const token = checkedToken(options.token);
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
    token,
    readFrom,
    onRedirect: options.onRedirect,
    platform,
  };
}

function checkedCluster({ id = "", uid = "" }: { readonly id?: string; readonly uid?: string }) {
  if (typeof id !== "string" || new TextEncoder().encode(id).length > MAX_CLUSTER_ID_BYTES) {
    throw new RequestError(
      `cluster.id is ${JSON.stringify(id)}; give a text of up to ${MAX_CLUSTER_ID_BYTES} B`,
    );
  }
  if (typeof uid === "string" && /^([0-9a-f]{32})?$/.test(uid)) return { id, uid };
  throw new RequestError(
    `cluster.uid is ${JSON.stringify(uid)}; give its 32 hex digits`,
  );
}

/** The error does not show the token, because errors are logged. */
function checkedToken(token: string | undefined): string | undefined {
  if (token === undefined) return undefined;
  if (typeof token !== "string") throw new RequestError(`token is ${kindOf(token)}; give text`);
  if (/^[\x21-\x7e]+$/.test(token) && token.length <= MAX_TOKEN_BYTES) return token;
  if (token !== token.trim()) {
    throw new RequestError(
      "token starts or ends with whitespace, such as a file's final newline; trim() it",
      "untrimmedToken",
    );
  }
  throw new RequestError(
    `token has ${token.length} characters; give 1 to ${MAX_TOKEN_BYTES} of plain ASCII, without spaces`,
  );
}

export function checkedTimeout(name: string, ms: number): number {
  if (typeof ms === "number" && ms > 0 && ms <= MAX_TIMEOUT_MS) return ms;
  throw new RequestError(
    `${name} is ${shown(ms)}; give milliseconds, more than 0 and at most ${MAX_TIMEOUT_MS}`,
  );
}

/** A whole number from `min` to `max`. */
export function checkWhole(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): void {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return;
  throw new RequestError(`${name} is ${shown(value)}; give a whole number from ${min} to ${max}`);
}

export function checkHost(name: string, host: string): void {
  const isFitting = typeof host === "string" && host !== "" && host.isWellFormed() &&
    new TextEncoder().encode(host).length <= MAX_HOST_BYTES;
  if (isFitting) return;
  const given = typeof host === "string" ? JSON.stringify(host) : kindOf(host);
  throw new RequestError(`${name} is ${given}; give a name or an IP address of 1 to ${MAX_HOST_BYTES} B`);
}

/** Text in quotes: without them, a wrong "1" looks like the right 1. */
function shown(value: unknown): string {
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

/** "a number", "an array", "null": the kind of a wrong value, for error messages. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  const kind = Array.isArray(value) ? "array" : typeof value;
  return `${/^[aeiou]/.test(kind) ? "an" : "a"} ${kind}`;
}

/**
 * Keeps tokens off unencrypted networks. The token is in a connection's first packet, so a node cannot prevent the leak.
 *
 * Returns a platform that connects only to loopback addresses. Throws immediately if any of `servers` is not one.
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
  if (LOOPBACK.test(address.host)) return;
  throw new RequestError(
    `refusing to send the token to ${nameOf(address)} without mandatory TLS or the "insecure" option`,
    "cleartextToken",
  );
}
