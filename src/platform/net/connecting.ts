/**
 * Connects to a host that may have several addresses.
 *
 * @module
 */
import type { ByteStream, Traffic } from "../../runtime/mod.ts";
import { openConnection } from "../../sockets/mod.ts";
import type { HostNames } from "./host_names.ts";
import { SocketStream } from "./socket_stream.ts";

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

export const dialPlaintext: Dialer = async (address, port, signal, traffic) =>
  new SocketStream(await openConnection(address, port, signal), traffic);

/**
 * Settles like `promise`, but rejects as soon as `signal` is aborted. The work behind the promise, a DNS
 * lookup, cannot be cancelled.
 */
function abortable<Result>(promise: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
