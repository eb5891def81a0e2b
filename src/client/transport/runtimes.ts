/**
 * Deno, Node and Bun as platforms of the client library.
 *
 * @module
 */
import { offerNativeCrc32 } from "../../../packraft/mod.ts";
import { PermissionError } from "../errors.ts";
import { type ClientPlatform, nameOf } from "./platform.ts";

/** What all runtimes share. */
const COMMON = {
  now: () => performance.now(),
  random: Math.random,
  after(delayMs: number, run: () => void): () => void {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
  // Deno takes 40 ms to load this. That is too long for a command with one request, and nothing for a program that
  // sends thousands.
  expectMany(): void {
    const offer = async () => {
      const { crc32 } = await import("node:zlib");
      if (crc32 !== undefined) offerNativeCrc32(crc32); // Node has it since 20.15
    };
    offer().catch(() => {}); // all works without it
  },
} satisfies Partial<ClientPlatform>;

/** The platform of the runtime that this program runs in. */
export function runtimePlatform(): ClientPlatform {
  return typeof Deno === "undefined" ? nodePlatform() : denoPlatform();
}

/** The clock, the chance and the TCP sockets of Deno. */
export function denoPlatform(): ClientPlatform {
  return {
    ...COMMON,
    async connect(address, signal, tls) {
      if (tls !== undefined) return await connectWithNode(address, signal, tls);
      try {
        return await openConnection(address.host, address.port, signal);
      } catch (error) {
        if (!(error instanceof Deno.errors.NotCapable)) throw error;
        throw new PermissionError(
          `this program may not connect to ${nameOf(address)}; run deno with --allow-net`,
        );
      }
    },
  };
}

/** The same for Node, and for Bun, which has Node's modules. */
export function nodePlatform(): ClientPlatform {
  return {
    ...COMMON,
    connect: connectWithNode,
  };
}

/** Deno uses this for TLS only: its own connections do not show the certificate of the other side. */
const connectWithNode: ClientPlatform["connect"] = async (...args) => {
  // Imported here, because Deno loads it slowly.
  const { connectSocket } = await import("./node_socket.ts");
  return await connectSocket(...args);
};

/**
 * Opens a client's TCP connection with Deno.
 *
 * Rejects with Deno's error if that fails, and with the reason of the signal if that comes first.
 */
export async function openConnection(
  hostname: string,
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  signal.throwIfAborted();
  // Deno looks at its signal once more when the connection stands, and then throws without closing the socket.
  const attempt = new AbortController();
  const unchecked = Object.assign(attempt.signal, { throwIfAborted() {} });
  const abort = () => attempt.abort();
  signal.addEventListener("abort", abort, { once: true });
  let connection: Deno.TcpConn | undefined;
  try {
    connection = await Deno.connect({ hostname, port, signal: unchecked });
    signal.throwIfAborted();
    if (isToItself(connection)) {
      throw new Deno.errors.ConnectionRefused("nobody listens there: the connection came back to itself");
    }
    connection.setNoDelay(true);
    return connection;
  } catch (error) {
    connection?.close();
    throw signal.aborted ? signal.reason : error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

/**
 * Whether a connection leads to itself. This happens when the system gives an outgoing connection the very port that it
 * connects to, because nobody listens there. Whatever is sent then comes back.
 */
function isToItself({ localAddr, remoteAddr }: Deno.TcpConn): boolean {
  return localAddr.port === remoteAddr.port && localAddr.hostname === remoteAddr.hostname;
}
