/**
 * How nodes and clients dial, with workarounds for bugs in Deno's sockets. Those for `node:net` and
 * `node:tls` rely on undocumented socket internals and emit a process warning if those are missing.
 *
 * The client library ships this file, so it must run on Node and Bun and import nothing at run time.
 *
 * @module
 */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

/**
 * The most TLS ciphertext that a socket may receive without producing plaintext. It is twice the largest
 * handshake message that Deno accepts. An application data record is at most 17 KiB.
 */
const MAX_BYTES_WITHOUT_DATA = 128 * 1024;

/** The number of event loop ticks after which Deno polls its sockets, if the loop is never idle. */
export const TICKS_PER_IO_POLL = 61;

/** Creates the error for a socket that closed, without an error of its own, before it was ready for use. */
function createClosedError(): Error {
  return Object.assign(new Error("the connection was closed"), { isClosed: true });
}

/** Whether `waitUntilOpen` or `startTls` failed only because the socket closed. */
export function isClosedError(error: Error): boolean {
  return "isClosed" in error;
}

interface SocketHandle {
  readonly _nativeTcpHandle?: { readStart?(): void; readStop?(): void };
  /** Receives ciphertext from the network. */
  receive?(bytes: Uint8Array): unknown;
  /** Total plaintext bytes so far. */
  getBytesRead?(): number;
  setNetPermToken?(token: unknown): void;
}

const warned = new Set<string>();

/**
 * Opens a TCP connection on Deno. Rejects with Deno's error, or with the signal's reason if aborted first.
 */
export async function openConnection(
  hostname: string,
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  signal.throwIfAborted();
  // Give Deno a signal whose `throwIfAborted` does nothing. Deno calls that method after connecting, and if
  // it throws, the socket is never closed.
  const attempt = new AbortController();
  const unchecked = Object.assign(attempt.signal, { throwIfAborted() {} });
  const abort = () => attempt.abort();
  signal.addEventListener("abort", abort, { once: true });
  let connection: Deno.TcpConn | undefined;
  try {
    connection = await Deno.connect({ hostname, port, signal: unchecked });
    signal.throwIfAborted();
    if (isSelfConnection(connection)) {
      throw new Deno.errors.ConnectionRefused("nothing is listening (TCP self-connection)");
    }
    trySocketOption(() => connection?.setNoDelay(true));
    return connection;
  } catch (error) {
    connection?.close();
    throw signal.aborted ? signal.reason : error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

/** Sets a socket option that the connection can do without, and ignores a failure. */
export function trySocketOption(set: () => void): void {
  try {
    set();
  } catch {
    // Deno throws while a write is blocked. If the socket is broken, the next read or write reports that.
  }
}

/**
 * Whether a socket is connected to itself. That can happen if nothing listens on a local port, because the OS
 * may pick that port as the source port.
 */
function isSelfConnection({ localAddr, remoteAddr }: Deno.TcpConn): boolean {
  return localAddr.port === remoteAddr.port && localAddr.hostname === remoteAddr.hostname;
}

/**
 * Waits until a new socket is connected, or has completed its handshake if it is a TLS socket. An abort
 * destroys it.
 */
export function waitUntilOpen(socket: Socket, signal: AbortSignal): Promise<void> {
  const abort = () => socket.destroy();
  signal.addEventListener("abort", abort);
  return new Promise<void>((resolve, reject) => {
    socket.once("encrypted" in socket ? "secureConnect" : "connect", resolve);
    // Keep this listener even after connecting, because an unhandled "error" event kills the process. Reads
    // and writes detect later errors by themselves.
    socket.on("error", reject);
    socket.once("close", () => reject(createClosedError()));
    if (signal.aborted) abort();
  }).finally(() => signal.removeEventListener("abort", abort));
}

/**
 * Waits for a TCP socket to connect, and only then wraps it in TLS. The result owns the TCP socket.
 *
 * Never let `node:tls` connect by itself: Deno 2.9 never frees a TLS socket whose TCP connection failed or
 * was aborted, which leaks 20 kB per attempt for as long as a server is down.
 *
 * @param wrap calls `tls.connect` with the `socket` option
 */
export async function startTls(tcp: Socket, signal: AbortSignal, wrap: () => TLSSocket): Promise<TLSSocket> {
  try {
    await waitUntilOpen(tcp, signal);
    const socket = wrap();
    hideTlsChain(socket);
    limitTlsIntake(socket);
    await waitUntilOpen(socket, signal);
    // A socket that closed right after the handshake no longer has the certificate that callers must check.
    if (socket.destroyed) throw createClosedError();
    return socket;
  } catch (error) {
    tcp.destroy();
    throw error;
  }
}

export function getHandle(socket: Socket): SocketHandle {
  return Reflect.get(socket, "_handle") ?? {};
}

/**
 * Warns that a socket lacks one of Deno's internals. It stays silent on other runtimes, which need no
 * workaround, and for a destroyed socket, which has no handle.
 */
function warnMissing(socket: Socket, internal: string, consequence: string): void {
  if ("Deno" in globalThis && !socket.destroyed) warnMissingInternal(internal, consequence);
}

/**
 * Emits a process warning that this Deno version lacks an undocumented internal that drafty uses, once per
 * internal. `docs/internals/maintaining.md` lists them.
 */
export function warnMissingInternal(internal: string, consequence: string): void {
  if (warned.has(internal)) return;
  warned.add(internal);
  Reflect.get(globalThis, "process").emitWarning(
    `drafty: this Deno version lacks the internal ${internal}, so ${consequence}; use Deno 2.9.11`,
    { code: "WARN_DENO_INTERNALS" },
  );
}

/**
 * Makes a TLS socket expose only the peer's leaf certificate. Chain verification is unaffected.
 *
 * Deno 2.9 parses the whole chain after the handshake and throws an uncatchable error on a malformed
 * certificate, so any server could crash the process that connects to it.
 */
function hideTlsChain(socket: { getPeerCertificate(withChain?: boolean): unknown }): void {
  const getCertificate = socket.getPeerCertificate.bind(socket);
  socket.getPeerCertificate = () => getCertificate();
}

/**
 * Destroys a connected TLS socket that receives too much ciphertext without producing plaintext.
 *
 * Once an incomplete handshake message fills its record buffer, Deno 2.9 silently buffers all further input.
 */
export function limitTlsIntake(socket: Socket): void {
  if (!("Deno" in globalThis)) return;
  const handle = getHandle(socket);
  const receive = handle.receive?.bind(handle);
  const getBytesRead = handle.getBytesRead?.bind(handle);
  if (!handle._nativeTcpHandle || !receive || !getBytesRead) {
    return warnMissing(socket, "TLS receive hook", "TLS handshake buffering is unlimited");
  }
  let withoutData = 0;
  handle.receive = (bytes) => {
    const before = getBytesRead();
    const result = receive(bytes);
    withoutData = getBytesRead() > before ? 0 : withoutData + bytes.length;
    const error = checkTlsIntake(withoutData);
    if (error !== undefined) socket.destroy(error);
    return result;
  };
}

/** Returns an error if that much ciphertext should have produced plaintext. */
export function checkTlsIntake(bytesWithoutData: number): Error | undefined {
  if (bytesWithoutData <= MAX_BYTES_WITHOUT_DATA) return undefined;
  const message = `received ${bytesWithoutData} bytes of TLS without application data, limit is ` +
    `${MAX_BYTES_WITHOUT_DATA}; check what is running at that address`;
  return Object.assign(new Error(message), { code: "EPROTO" });
}

/**
 * Starts or stops reading from the TCP connection under a TLS socket. Does nothing for a plaintext socket.
 *
 * Deno 2.9 keeps reading and buffering while a TLS socket is paused, which defeats backpressure.
 */
export function setTlsReading(socket: Socket, reading: boolean): void {
  if (!("encrypted" in socket)) return;
  const tcp = getHandle(socket)._nativeTcpHandle;
  if (!tcp?.readStart || !tcp.readStop) {
    warnMissing(socket, "_nativeTcpHandle", "TLS connections have no backpressure");
  } else if (reading) tcp.readStart();
  else tcp.readStop();
}

/**
 * Carries a connecting socket's network permission over to each address it tries.
 *
 * With `--allow-net=HOST`, Deno 2.9 permits only the host's first address and throws an uncatchable error on
 * the second.
 */
export function keepNetPermission(socket: Socket): Socket {
  const first = getHandle(socket);
  const setToken = first.setNetPermToken?.bind(first);
  if (setToken === undefined) {
    warnMissing(socket, "setNetPermToken", "--allow-net=HOST may cover only the host's first address");
    return socket;
  }
  first.setNetPermToken = (token) => {
    setToken(token);
    socket.on("connectionAttempt", () => {
      const handle = getHandle(socket);
      if (handle !== first) handle.setNetPermToken?.(token);
    });
  };
  return socket;
}
