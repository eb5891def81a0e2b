/**
 * Opens a client's TCP connection with Deno.
 *
 * @module
 */

/** Rejects with Deno's error if that fails, and with the reason of the signal if that comes first. */
export async function openConnection(
  hostname: string,
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  signal.throwIfAborted();
  // Deno looks at its signal once more when the connection stands, and then throws without closing the socket.
  const attempt = new AbortController();
  const unchecked = Object.assign(attempt.signal, { throwIfAborted() {} });
  const abort = () => attempt.abort();
  signal.addEventListener("abort", abort, { once: true });
  let connection: Deno.TcpConn | undefined;
  try {
    connection = await Deno.connect({ hostname, port, signal: unchecked });
    signal.throwIfAborted();
    if (isToItself(connection)) {
      throw new Deno.errors.ConnectionRefused("nobody listens there: the connection came back to itself");
    }
    connection.setNoDelay(true);
    return connection;
  } catch (error) {
    connection?.close();
    throw signal.aborted ? signal.reason : error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

/**
 * Whether a connection leads to itself. This happens when the system gives an outgoing connection the very port that it
 * connects to, because nobody listens there. Whatever is sent then comes back.
 */
function isToItself({ localAddr, remoteAddr }: Deno.TcpConn): boolean {
  return localAddr.port === remoteAddr.port && localAddr.hostname === remoteAddr.hostname;
}
