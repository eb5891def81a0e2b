/**
 * A program that connects to `localhost` at the port in its argument. Whatever the machine says, that name has two
 * addresses here, and nobody listens at the first.
 *
 * @module
 */
import dns from "node:dns";
import { connectSocket } from "../../src/client/transport/node_socket.ts";

const ADDRESSES = [{ address: "::1", family: 6 }, { address: "127.0.0.1", family: 4 }];

// Before `node:net` is loaded. Proxies, because Deno hands the permission only to a callback that bears its mark.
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
