/**
 * The client's runtime dependencies: clock, randomness and sockets. Implemented in `runtimes.ts` and by
 * tests.
 *
 * @module
 */

/** A node's client address. */
export interface ServerAddress {
  /** A host name or IP address, without brackets. */
  readonly host: string;
  /** The client port. */
  readonly port: number;
}

/** A way to reach a node: directly, or through the server at this address. */
export interface Route extends ServerAddress {
  /** The member to which this server forwards the connection, and that member's own address. */
  readonly forward?: { readonly node: number; readonly address: ServerAddress };
}

/** A bidirectional byte stream, such as a `Deno.Conn`. */
export interface ByteStream {
  /**
   * Fills the start of `buffer`. Resolves to the number of bytes read, or to null at the end of the stream.
   */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Writes a prefix of `bytes` and resolves to its length, after which `bytes` may be reused. */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes both directions. */
  close(): void;
}

/** Repeats a partial write until all of `bytes` are written. */
export async function writeAll(stream: Pick<ByteStream, "write">, bytes: Uint8Array): Promise<void> {
  for (let offset = 0; offset < bytes.length;) offset += await stream.write(bytes.subarray(offset));
}

/** PEM-encoded certificates and keys, as created by `drafty cert`. Each is a file's text or its bytes. */
export interface TlsOptions<Pem = string | Uint8Array> {
  /** The cluster's CA certificates. */
  readonly ca: Pem;
  /** A client certificate, which can authenticate instead of a token. */
  readonly cert?: Pem | undefined;
  /** The private key for the client certificate in `cert`. */
  readonly key?: Pem | undefined;
  /**
   * Falls back to cleartext if a server does not use TLS. Use it only while migrating a cluster: a network
   * attacker can force the fallback and read everything, including tokens.
   */
  readonly optional?: boolean | undefined;
}

/** How to verify a TLS server. */
export interface ServerCheck {
  /** The certificates and key to use, as text. */
  readonly options: TlsOptions<string>;
  /** Checks the names in a CA-signed certificate. Returns an error message, or undefined to accept it. */
  checkIdentity(alternativeNames: string | undefined): string | undefined;
}

/** The clock, randomness and sockets that a client uses. */
export interface ClientPlatform {
  /** The platform that this one wraps. Clients with the same one take turns, as parts of one process. */
  readonly base?: ClientPlatform;
  /** Monotonic time in milliseconds. */
  now(): number;
  /** Unix time in milliseconds. It reveals a suspended host. Without it, only `now()` is consulted. */
  wallTimeMs?(): number;
  /** A uniformly distributed number in [0, 1). */
  random(): number;
  /** Random bytes for ids, which no other client may get. Without it, they come from `crypto`. */
  randomBytes?(count: number): Uint8Array;
  /** Calls `run` once after `delayMs`. The returned function cancels that. */
  after(delayMs: number, run: () => void): () => void;
  /**
   * Opens a connection, verifying the server if `tls` is set. Rejects with a `ClientError`, such as
   * `PermissionError`, only if retrying cannot help.
   */
  connect(address: ServerAddress, signal: AbortSignal, tls?: ServerCheck): Promise<ByteStream>;
  /**
   * Resolves after the event loop has run its due timers and read its sockets. Without it, a loop over
   * results never pauses, which suits a simulated clock.
   */
  yieldToEventLoop?(): Promise<void>;
  /** A hint that the client is busy, so that optimizations with a high startup cost are worth loading. */
  expectMany?(): void;
  /** Prints a line about a lasting failure in the background. Without it, nothing is printed. */
  warn?(line: string): void;
  /** Identifies this process in `drafty locks`. */
  describeProcess?(): { readonly host: string | undefined; readonly pid: number } | undefined;
  /**
   * True if every connection is encrypted, so that a token may be sent to any host. `tlsPlatform()` sets it.
   */
  readonly encrypted?: boolean;
}

/**
 * The fraction of a TTL for which the client counts on a lease or a claim. The rest allows for clock drift
 * and late timers.
 */
export const SAFE_TTL_FRACTION = 0.85;

/** A moment by both of a platform's clocks. The monotonic one may stand still while its host is suspended. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function readClocks(platform: ClientPlatform): Instant {
  return { monotonicMs: platform.now(), wallMs: platform.wallTimeMs?.() ?? 0 };
}

export function drawRandomBytes(platform: ClientPlatform, count: number): Uint8Array {
  return platform.randomBytes?.(count) ?? crypto.getRandomValues(new Uint8Array(count));
}

/** A platform with the same clock and randomness that connects differently. */
export function withConnect(platform: ClientPlatform, connect: ClientPlatform["connect"]): ClientPlatform {
  return {
    base: platform.base ?? platform,
    now: () => platform.now(),
    wallTimeMs: () => platform.wallTimeMs?.() ?? 0,
    random: () => platform.random(),
    randomBytes: (count) => drawRandomBytes(platform, count),
    after: (delayMs, run) => platform.after(delayMs, run),
    yieldToEventLoop: async () => await platform.yieldToEventLoop?.(),
    expectMany: () => platform.expectMany?.(),
    warn: (line) => platform.warn?.(line),
    describeProcess: () => platform.describeProcess?.(),
    connect,
  };
}

/**
 * The lateness that is normal for a timer. A timer that is at least this late suggests that the process was
 * frozen or blocked.
 */
const TIMER_JITTER_MS = 3;
const CATCH_UP_MS = 5;

/**
 * Like `after()`, for a timeout that a response would cancel. When a frozen or blocked process continues, the
 * runtime runs overdue timers before it reads sockets. A late timer therefore waits once more, briefly, so
 * that the responses that have arrived are read first. A lease's deadline must not use this.
 */
export function startTimeout(
  clock: Pick<ClientPlatform, "now" | "after">,
  delayMs: number,
  run: () => void,
): () => void {
  const dueMs = clock.now() + delayMs;
  let cancel = clock.after(delayMs, () => {
    const lateMs = clock.now() - dueMs;
    if (lateMs < TIMER_JITTER_MS) run();
    else cancel = clock.after(CATCH_UP_MS, run);
  });
  return () => cancel();
}

/** Returns `host:port`, with IPv6 addresses in brackets. */
export function formatServerAddress({ host, port, forward }: Route): string {
  const address = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  return forward === undefined ? address : `node ${forward.node} via ${address}`;
}

/**
 * Whether two routes have the same host, port and forwarding target. Avoids building strings, because each
 * attempt compares a dozen addresses.
 */
export function isSameServer(one: Route, other: Route | undefined): boolean {
  return one.port === other?.port && one.host === other.host && one.forward?.node === other.forward?.node;
}
