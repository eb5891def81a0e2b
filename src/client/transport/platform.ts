/**
 * What the client library needs from outside: time, chance and connections. `runtimes.ts` has those of the runtimes;
 * tests bring their own.
 *
 * @module
 */

/** Where a node serves clients. */
export interface ServerAddress {
  /** A name or an IP address, without brackets. */
  readonly host: string;
  /** The port for clients. */
  readonly port: number;
}

/** A connection: `Deno.Conn` is one. */
export interface ByteStream {
  /** Fills the start of `buffer`. Resolves to the number of bytes read, or to null at the end of the stream. */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Writes the start of `bytes`. Resolves to the number of bytes written; the caller may change `bytes` from then on.
   */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes both directions. */
  close(): void;
}

/** Certificates and keys, as text in PEM. `drafty cert` makes them. */
export interface TlsOptions {
  /** The certificates of the authorities that the cluster trusts. */
  readonly ca: string;
  /** The certificate of this client. It can stand for a token. */
  readonly cert?: string | undefined;
  /** The private key for that certificate. */
  readonly key?: string | undefined;
  /**
   * Whether to connect without TLS to servers that do not use it. That is for the time in which a cluster changes over:
   * whoever controls the network can then read all, tokens too.
   */
  readonly optional?: boolean | undefined;
}

/** What a client demands of a server with TLS. */
export interface ServerCheck {
  /** The files with the certificates. */
  readonly options: TlsOptions;
  /** What is wrong with a certificate that the authority has signed; undefined if the client may talk to its owner. */
  problemOf(alternativeNames: string | undefined): string | undefined;
}

/** What a client needs from the machine that it runs on. */
export interface ClientPlatform {
  /** A time in milliseconds that never goes back. */
  now(): number;
  /** A random number, evenly distributed in [0, 1). */
  random(): number;
  /** Calls `run` once after `delayMs`. The returned function cancels that. */
  after(delayMs: number, run: () => void): () => void;
  /**
   * Rejects with a `ClientError` only if a retry cannot help: a `PermissionError` if the program may not connect there.
   * With `tls`, the connection uses TLS, and the certificate of the server has to pass that check.
   */
  connect(address: ServerAddress, signal: AbortSignal, tls?: ServerCheck): Promise<ByteStream>;
  /** Called after many requests. The platform can now load what is slow to load and makes each request cheaper. */
  expectMany?(): void;
  /** True if every connection is encrypted, so that a token may be sent to any host. `tlsPlatform()` sets it. */
  readonly encrypted?: boolean;
}

/** A platform with the same clock and randomness that connects differently. */
export function withConnect(platform: ClientPlatform, connect: ClientPlatform["connect"]): ClientPlatform {
  return {
    now: () => platform.now(),
    random: () => platform.random(),
    after: (delayMs, run) => platform.after(delayMs, run),
    expectMany: () => platform.expectMany?.(),
    connect,
  };
}

/** `host:port`, an IPv6 address in brackets: names a server in messages and in maps. */
export function nameOf({ host, port }: ServerAddress): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether two addresses have the same name. It makes no strings: each attempt compares a dozen addresses. */
export function isSameServer(one: ServerAddress, other: ServerAddress | undefined): boolean {
  return one.port === other?.port && one.host === other.host;
}
