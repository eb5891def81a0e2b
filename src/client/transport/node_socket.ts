/**
 * A TCP connection through `node:net`, in the form that the client library needs.
 *
 * @module
 */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { genuineCertificate } from "../../../packraft/mod.ts";
import {
  hideTlsChain,
  keepNetPermission,
  limitTlsIntake,
} from "../../platform/deno/workarounds/node_sockets.ts";
import { PermissionError, RequestError } from "../errors.ts";
import { type ByteStream, nameOf, type ServerAddress, type ServerCheck } from "./platform.ts";

const NOT_VALID = "its certificate has ended, or no authority in tls.ca has signed it";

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

// What a client checks of certificates: its own before it connects, and the server's before it says anything.
//
// Each function imports `node:crypto` itself, so that a program without TLS does not load it.

/**
 * Throws unless the server is a node of the cluster. This cannot be left to `checkServerIdentity`: Bun 1.3.0 and
 * Deno 2.6 go on whatever that says, and the token would reach anybody who has a certificate of the same authority.
 */
async function requireClusterNode(socket: TLSSocket, check: ServerCheck): Promise<void> {
  const { raw, subjectaltname, valid_from, valid_to } = socket.getPeerCertificate() ?? {};
  const { X509Certificate } = await import("node:crypto");
  // The runtime has checked the certificate already, but Deno lets forged ones through.
  const genuine = genuineCertificate((from) => new X509Certificate(from), raw, check.options.ca);
  if (genuine?.issuers.every(({ validTo }) => Date.parse(validTo) < Date.now())) {
    throw new Error("the authority of its certificate has ended; give tls.ca and the nodes a new one");
  }
  const isInTime = Date.parse(valid_from) <= Date.now() && Date.now() <= Date.parse(valid_to);
  const problem = genuine !== undefined && isInTime ? check.problemOf(subjectaltname) : NOT_VALID;
  if (problem !== undefined) throw new Error(problem);
}

/** Tries what the check of a server needs. Else an old runtime would call every certificate forged. */
async function requireCertificateChecks(ca: string): Promise<void> {
  const { X509Certificate } = await import("node:crypto");
  try {
    void new X509Certificate(ca).raw;
  } catch (error) {
    if (X509Certificate !== undefined && (error as { code?: unknown }).code !== "ERR_NOT_IMPLEMENTED") return;
    throw new RequestError(
      "tls is set, and this runtime cannot check certificates; use Deno 2.8, Bun 1.3, Node 20 or later ones",
    );
  }
}

/** Else each handshake would fail, and the error would send people to look at nodes that are well. */
async function requirePair(cert: string, key: string): Promise<void> {
  const { createPrivateKey, X509Certificate } = await import("node:crypto");
  try {
    if (new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) return;
  } catch {
    // One of them is not what it should be: the two may have changed places.
  }
  throw new RequestError(
    "the client's key (tls.key) does not belong to its certificate (tls.cert); give the two that were made together",
  );
}
