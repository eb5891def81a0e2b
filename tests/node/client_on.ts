import { OWN_PROCESS } from "../../src/auth/mod.ts";
import { ClientConnection, type SharedWriting } from "../../src/node/clients/client_connection.ts";
import { PLATFORM } from "./loopback.ts";
import { SocketStream } from "../../src/platform/deno/net/socket_stream.ts";

/** The answering side of a connection, as the listener has it; nothing is read from it. */
export function clientOn(connection: Deno.TcpConn, shared: SharedWriting): ClientConnection {
  const stream = new SocketStream(connection);
  const client = new ClientConnection("client-connection-1", stream, PLATFORM, shared);
  client.identity = OWN_PROCESS;
  stream.begin({
    came: () => {},
    taken: (bytesLeft) => client.taken(bytesLeft),
    ended: () => client.close(),
  });
  return client;
}
