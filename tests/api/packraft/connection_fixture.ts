import { IN_PROCESS } from "../../../src/auth/mod.ts";
import { ClientConnection, type WriteResources } from "../../../src/api/packraft/client_connection.ts";
import { PLATFORM } from "../../support/loopback.ts";
import { SocketStream } from "../../../src/runtime/deno/net/socket_stream.ts";

/** Wraps a socket in a write-only ClientConnection. */
export function createClientConnection(connection: Deno.TcpConn, shared: WriteResources): ClientConnection {
  const stream = new SocketStream(connection);
  const client = new ClientConnection("client-connection-1", stream, PLATFORM, shared);
  client.identity = IN_PROCESS;
  stream.start({
    onRead: () => {},
    onWritten: (bytesLeft) => client.onWritten(bytesLeft),
    onError: () => client.close(),
  });
  return client;
}
