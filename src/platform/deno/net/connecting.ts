/**
 * Connects to a host that may have several addresses.
 *
 * @module
 */
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { ByteStream } from "../../../node/mod.ts";
import type { HostNames } from "./host_names.ts";
import { closeQuietly, SocketStream } from "./socket_stream.ts";

/** Opens a connection to an IP address. Rejects with the reason if that fails. */
export type Open = (
  address: string,
  port: number,
  signal: AbortSignal,
  traffic: Traffic,
) => Promise<ByteStream>;

/** Opens a connection. Rejects with the reason of the last attempt. */
export async function connectTo(
  names: HostNames,
  host: string,
  port: number,
  signal: AbortSignal,
  traffic: Traffic = { receivedBytes: 0, sentBytes: 0 },
  open: Open = openWithoutTls,
): Promise<ByteStream> {
  let failure: unknown = new Error(`${host} has no address`);
  for (const address of await whileWanted(names.addressesOf(host), signal)) {
    try {
      return await open(address, port, signal, traffic);
    } catch (error) {
      failure = error;
    }
    names.failed(host, address);
    if (signal.aborted) break;
  }
  throw failure;
}

export const openWithoutTls: Open = async (address, port, signal, traffic) => {
  signal.throwIfAborted();
  // Deno looks at its signal once more when the connection stands, and then throws without closing the socket.
  const unchecked = Object.assign(AbortSignal.any([signal]), { throwIfAborted() {} });
  const connection = await Deno.connect({ hostname: address, port, signal: unchecked });
  if (signal.aborted) {
    closeQuietly(connection);
    throw signal.reason;
  }
  if (isToItself(connection)) {
    closeQuietly(connection);
    throw new Error("nobody listens there: the connection came back to itself");
  }
  connection.setNoDelay(true);
  return new SocketStream(connection, traffic);
};

/**
 * Whether a connection leads to itself. This happens when the system gives an outgoing connection the very port that it
 * connects to, because nobody listens there. Whatever is sent then comes back.
 */
function isToItself({ localAddr, remoteAddr }: Deno.TcpConn): boolean {
  return localAddr.port === remoteAddr.port && localAddr.hostname === remoteAddr.hostname;
}

/** Stops waiting for a resolver when the signal comes. The resolver itself cannot be stopped. */
function whileWanted<Result>(promise: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const giveUp = () => reject(signal.reason);
    if (signal.aborted) return giveUp();
    signal.addEventListener("abort", giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", giveUp));
  });
}
