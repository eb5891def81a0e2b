/**
 * Connects to `localhost` on the port given as an argument. DNS is stubbed to return two addresses, of which
 * the first refuses connections.
 *
 * @module
 */
import dns from "node:dns";
import { connectSocket } from "../../src/client/transport/node_socket.ts";

const ADDRESSES = [{ address: "::1", family: 6 }, { address: "127.0.0.1", family: 4 }];

// Must run before `node:net` loads. Uses proxies because Deno passes the permission only to a callback that
// it has tagged.
dns.lookup = new Proxy(dns.lookup, {
  apply: (lookup, _this, [host, options, found]) =>
    lookup(
      host,
      options,
      new Proxy(found, { apply: (_found, _this, [error, , ...rest]) => found(error, ADDRESSES, ...rest) }),
    ),
});

const stream = await connectSocket(
  { host: "localhost", port: Number(Deno.args[0]) },
  new AbortController().signal,
);
stream.close();
console.log("connected");
