/**
 * Client platforms for code that runs in a node's process.
 *
 * @module
 */
import { encodePacket, PacketReader } from "../../../packraft/mod.ts";
import type { Credentials } from "../../auth/mod.ts";
import {
  type ClientPlatform,
  runtimePlatform,
  type ServerAddress,
  tlsPlatform,
  writeAll,
} from "../../client/mod.ts";
import type { LocalConnection, Node } from "../mod.ts";

type ClientAddress = Pick<Node["address"], "host" | "clientPort">;

/** Returns the options for a client that has exactly the permissions of these credentials. */
export type Delegate = (
  credentials: Credentials,
) => { readonly platform: ClientPlatform; readonly token?: string };

/** Connects to the local node in-process and to other nodes over the network. */
export function createLocalPlatform(node: Node, own: ClientAddress = node.address): ClientPlatform {
  const platform = createNetworkPlatform(node);
  return {
    ...platform,
    connect: async (address, signal) =>
      hasAddress(own, address) ? requireOpen(node.connect()) : await platform.connect(address, signal),
  };
}

/**
 * Returns the function that lets the HTTP gateway create clients with a caller's credentials. A token can be
 * passed on to any node, but a certificate cannot. A certificate holder's connections therefore all go
 * through the local client port, which forwards them as it would for a direct client.
 */
export function createDelegate(node: Node): Delegate {
  const platform = createLocalPlatform(node);
  const findNodeId = (address: ServerAddress) => {
    const member = node.members.find((member) => hasAddress(member, address));
    if (member === undefined) throw new Error("no member has this address");
    return member.id;
  };
  return ({ token, certificateName: client }) => {
    if (token !== undefined || client === undefined) return { platform, token };
    const name = { cluster: node.options.config.clusterId, client };
    const connect: ClientPlatform["connect"] = async (address, signal) => {
      const target = hasAddress(node.address, address) ? undefined : findNodeId(address);
      const connection = requireOpen(node.connect({ name, problem: "" }));
      if (target !== undefined) await forward(connection, target, signal);
      return connection;
    };
    return { platform: { ...platform, connect } };
  };
}

/** Has the local node forward a new connection to `node`. Closes the connection if that fails. */
export async function forward(connection: LocalConnection, node: number, signal: AbortSignal): Promise<void> {
  const close = () => connection.close();
  signal.addEventListener("abort", close);
  try {
    signal.throwIfAborted();
    const message = { type: "ForwardRequest", node } as const;
    await writeAll(
      connection,
      encodePacket({ family: "request", envelope: { transactionId: "forward" }, message }),
    );
    const reader = new PacketReader();
    const buffer = new Uint8Array(1_024);
    for (let count = await connection.read(buffer); count !== null; count = await connection.read(buffer)) {
      reader.push(buffer.subarray(0, count));
      const response = reader.next()?.message;
      if (response?.type === "ErrorResponse") throw new Error(response.message);
      if (response !== undefined) return;
    }
    throw new Error(`the connection to node ${node} was closed`);
  } catch (error) {
    close();
    throw error;
  } finally {
    signal.removeEventListener("abort", close);
  }
}

function hasAddress({ host, clientPort }: ClientAddress, address: ServerAddress): boolean {
  return host === address.host && clientPort === address.port;
}

function requireOpen(connection: LocalConnection | undefined): LocalConnection {
  if (connection === undefined) throw new Error("the node is no longer accepting requests");
  return connection;
}

function createNetworkPlatform(
  { certificate, options: { config: { tls, clusterId } } }: Node,
): ClientPlatform {
  if (tls === undefined || certificate === undefined) return runtimePlatform();
  const { optional } = tls;
  // Use the CAs that the node has loaded instead of rereading the file, which may have become invalid since.
  return tlsPlatform({
    optional,
    get ca() {
      return certificate.ca;
    },
  }, clusterId);
}
