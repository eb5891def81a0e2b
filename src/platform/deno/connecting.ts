/**
 * Connects to a host that may have several addresses.
 *
 * @module
 */
import { openConnection } from "../../client/deno_connection.ts";
import type { Traffic } from "../../metrics/mod.ts";
import type { ByteStream } from "../../node/platform.ts";
import type { HostNames } from "./host_names.ts";
import { SocketStream } from "./socket_stream.ts";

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

export const openWithoutTls: Open = async (address, port, signal, traffic) =>
  new SocketStream(await openConnection(address, port, signal), traffic);

/** Stops waiting for a resolver when the signal comes. The resolver itself cannot be stopped. */
function whileWanted<Result>(promise: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const giveUp = () => reject(signal.reason);
    if (signal.aborted) return giveUp();
    signal.addEventListener("abort", giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", giveUp));
  });
}
