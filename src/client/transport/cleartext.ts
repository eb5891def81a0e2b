/**
 * Keeps tokens off unencrypted networks. The token is in a connection's first packet, so a node cannot prevent the leak.
 *
 * @module
 */
import { RequestError } from "../errors.ts";
import { type ClientPlatform, nameOf, type ServerAddress, withConnect } from "./platform.ts";

/** Literal addresses and "localhost" only: any other name, such as 127.example.com, may resolve to another host. */
const LOOPBACK = /^(localhost|::1|(0:){7}1|(::ffff:)?127(\.(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3})$/i;

/** Returns a platform that connects only to loopback addresses. Throws immediately if any of `servers` is not one. */
export function restrictToLoopback(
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
