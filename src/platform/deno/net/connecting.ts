/**
 * Connects to a host that may have several addresses.
 *
 * @module
 */
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { ByteStream } from "../../../node/mod.ts";
import type { HostNames } from "./host_names.ts";
import { closeQuietly, SocketStream } from "./socket_stream.ts";

/** Opens a connection to an IP address. */
export type Dialer = (
  address: string,
  port: number,
  signal: AbortSignal,
  traffic: Traffic,
) => Promise<ByteStream>;

/** Tries each of the host's addresses in order. Rejects with the last error. */
export async function connectTo(
  names: HostNames,
  host: string,
  port: number,
  signal: AbortSignal,
  traffic: Traffic = { receivedBytes: 0, sentBytes: 0 },
  dial: Dialer = dialPlaintext,
): Promise<ByteStream> {
  let failure: unknown = new Error(`no addresses found for ${host}`);
  for (const address of await abortable(names.resolve(host), signal)) {
    try {
      return await dial(address, port, signal, traffic);
    } catch (error) {
      failure = error;
    }
    names.reportFailure(host, address);
    if (signal.aborted) break;
  }
  throw failure;
}

export const dialPlaintext: Dialer = async (address, port, signal, traffic) => {
  signal.throwIfAborted();
  // Deno rechecks the signal after connecting and, if it was aborted, throws and leaks the socket.
  const unchecked = Object.assign(AbortSignal.any([signal]), { throwIfAborted() {} });
  const connection = await Deno.connect({ hostname: address, port, signal: unchecked });
  if (signal.aborted) {
    closeQuietly(connection);
    throw signal.reason;
  }
  if (isSelfConnect(connection)) {
    closeQuietly(connection);
    throw new Error("nothing is listening (TCP self-connect)");
  }
  connection.setNoDelay(true);
  return new SocketStream(connection, traffic);
};

/**
 * Detects a TCP self-connect: with no listener on a local port, the OS can pick it as the ephemeral source
 * port, and the socket then receives its own writes.
 */
function isSelfConnect({ localAddr, remoteAddr }: Deno.TcpConn): boolean {
  return localAddr.port === remoteAddr.port && localAddr.hostname === remoteAddr.hostname;
}

/** Rejects on abort. The underlying lookup cannot be cancelled. */
function abortable<Result>(promise: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
