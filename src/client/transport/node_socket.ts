/**
 * A TCP connection through `node:net`, in the form that the client library needs.
 *
 * @module
 */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { requireCertificateChecks, requireClusterNode, requirePair } from "./certificate_checks.ts";
import { PermissionError } from "../errors.ts";
import { type ByteStream, nameOf, type ServerAddress, type ServerCheck } from "./platform.ts";
import {
  hideTlsChain,
  keepNetPermission,
  limitTlsIntake,
} from "../../platform/deno/workarounds/node_sockets.ts";

/** Error messages in Deno's words, so that people read the same in every runtime. */
const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "connection reset by peer",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "network is unreachable",
  ENOTFOUND: "no address is known for this name",
  ETIMEDOUT: "connection timed out",
};

/** The codes of errors about certificates, such as SELF_SIGNED_CERT_IN_CHAIN. */
const CERTIFICATE_CODE = /CERT|ISSUER|SIGNATURE/;
const CLOSED = "the connection was closed";

/** The server has ended the handshake. Most likely it does not use TLS. */
export class HandshakeError extends Error {
  override readonly name = "HandshakeError";
}

/** Opens a connection. Rejects with the reason in plain words, or when `signal` says that nobody waits any longer. */
export async function connectSocket(
  address: ServerAddress,
  signal: AbortSignal,
  tls?: ServerCheck,
): Promise<ByteStream> {
  signal.throwIfAborted();
  const socket = tls === undefined ? await openSocket(address) : await openTlsSocket(address, tls);
  const abort = () => socket.destroy();
  signal.addEventListener("abort", abort);
  if (signal.aborted) abort(); // while the modules were loaded
  let isOpen = false;
  socket.once("connect", () => isOpen = true);
  try {
    await new Promise<void>((resolve, reject) => {
      socket.once(tls === undefined ? "connect" : "secureConnect", resolve);
      // This listener stays, because an error without a listener ends the process. Reads and writes learn of errors by
      // themselves.
      socket.on("error", reject);
      socket.once("close", () => reject(new Error(CLOSED)));
    });
    if (tls !== undefined) {
      if (socket.destroyed) throw new Error(CLOSED); // it shows no certificate any more
      await requireClusterNode(socket as TLSSocket, tls);
    }
    return new SocketStream(socket);
  } catch (error) {
    socket.destroy();
    if (tls !== undefined && isOpen && codeOf(error) === "ECONNRESET") {
      throw new HandshakeError("it ended the TLS handshake: does it use TLS?", { cause: error });
    }
    throw plainErrorOf(error, address);
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

// The modules are imported here and not at the top: a program without connections, or in Deno, would load them at its
// start.

async function openSocket({ host, port }: ServerAddress): Promise<Socket> {
  const { connect } = await import("node:net");
  return keepNetPermission(connect({ host, port, noDelay: true }));
}

async function openTlsSocket({ host, port }: ServerAddress, check: ServerCheck): Promise<Socket> {
  const { connect } = await import("node:tls");
  const { ca, cert, key } = check.options;
  await requireCertificateChecks(ca);
  if (cert !== undefined && key !== undefined) await requirePair(cert, key);
  const socket = connect({
    host,
    port,
    ca,
    cert,
    key,
    minVersion: "TLSv1.3",
    // Said, because NODE_TLS_REJECT_UNAUTHORIZED=0, set for some proxy, would switch it off.
    rejectUnauthorized: true,
    // The name in the certificate counts, and not the address: nodes move.
    checkServerIdentity: () => undefined,
  });
  hideTlsChain(socket);
  socket.once("connect", () => limitTlsIntake(socket));
  return keepNetPermission(socket).setNoDelay(true);
}

class SocketStream implements ByteStream {
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Uint8Array, unknown>;
  /** The part of the last chunk that has not been read. */
  #rest: Uint8Array = new Uint8Array(0);

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#chunks = socket[Symbol.asyncIterator]();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    if (this.#rest.length === 0) {
      const next = await this.#chunks.next();
      if (next.done === true) return null;
      this.#rest = next.value;
    }
    const count = Math.min(buffer.length, this.#rest.length);
    buffer.set(this.#rest.subarray(0, count));
    this.#rest = this.#rest.subarray(count);
    return count;
  }

  write(bytes: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => error ? reject(plainErrorOf(error)) : resolve(bytes.length));
    });
  }

  close(): void {
    this.#socket.destroy();
  }
}

function plainErrorOf(error: unknown, address?: ServerAddress): unknown {
  const code = codeOf(error);
  // The second is Deno's.
  const isForbidden = code === "ERR_ACCESS_DENIED" || (error instanceof Error && error.name === "NotCapable");
  if (isForbidden && address !== undefined) {
    return new PermissionError(
      `this program may not connect to ${nameOf(address)}; run it with --allow-net`,
    );
  }
  const reason = REASONS[code] ??
    (CERTIFICATE_CODE.test(code)
      ? `its certificate is not valid for this client (${code}): has it ended, and is tls.ca that of the cluster?`
      : undefined);
  return reason === undefined ? error : new Error(reason, { cause: error });
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}
