/**
 * Tries a node's TLS files in a handshake with themselves, in memory.
 *
 * Files can be valid and still not work: Deno rejects every certificate of a CA that has a URI name
 * constraint, for example. Existing connections survive a reload, so such files would seem fine and break the
 * cluster weeks later. No peer takes part, because one that is down or has other files says nothing about
 * these.
 *
 * @module
 */
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { errorMessage } from "../../../packraft/mod.ts";
import { formatSize } from "../../text/mod.ts";
import {
  type CredentialPaths,
  type Credentials,
  CredentialsError,
  parseCertificates,
} from "./credentials.ts";
import { TlsIdentity } from "./tls.ts";

/** A dynamic import, so that CLI commands that don't use TLS never load it. */
const { duplexPair } = await import("node:stream");

/**
 * The size limit of a node's certificate chain in DER. Deno accepts a handshake message of 64 KiB, and this
 * limit leaves space for the framing and the messages around the chain.
 */
const MAX_CHAIN_BYTES = 60_000;
/**
 * The timeout of the trial handshake. The handshake takes only milliseconds, but Deno does not report every
 * failure.
 */
const TIMEOUT_MS = 30_000;

/** @throws {CredentialsError} unless the credentials work as both server and client */
export async function tryHandshake(credentials: Credentials, paths: CredentialPaths): Promise<void> {
  requireShortChain(credentials, paths);
  const [clientEnd, serverEnd] = duplexPair();
  const timeout = Promise.withResolvers<never>();
  const timer = setTimeout(() => timeout.reject(new Error("it did not finish")), TIMEOUT_MS);
  using sockets = new DisposableStack();
  try {
    const identity = new TlsIdentity(credentials);
    const sides = Promise.all([accept(identity, serverEnd), connect(identity, clientEnd)]);
    const secured = await Promise.race([sides, timeout.promise]);
    for (const socket of secured) sockets.defer(() => socket.destroy());
    for (const socket of secured) requireTrusted(identity, socket);
  } catch (error) {
    throw new CredentialsError(
      `tls.cert ${paths.cert} and tls.ca ${paths.ca} fail a TLS handshake with themselves: ${
        errorMessage(error)
      }`,
    );
  } finally {
    clearTimeout(timer);
    clientEnd.destroy();
    serverEnd.destroy();
  }
}

/**
 * Throws if the certificate and its CAs are too large for a handshake. Deno sends all of `tls.ca` as its
 * chain, and the receiver of too long a chain stalls without an error.
 */
function requireShortChain({ ca, cert }: Credentials, paths: CredentialPaths): void {
  const chain = parseCertificates(cert + ca, paths.ca);
  const chainBytes = chain.reduce((sum, { raw }) => sum + raw.length, 0);
  if (chainBytes <= MAX_CHAIN_BYTES) return;
  throw new CredentialsError(
    `tls.ca ${paths.ca} and tls.cert hold ${chain.length} certificates of ${
      formatSize(chainBytes)
    }, but a TLS ` +
      `handshake can carry ${
        formatSize(MAX_CHAIN_BYTES)
      }; list only the cluster's CAs, without the system's roots`,
  );
}

function accept(identity: TlsIdentity, stream: Duplex): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const server = identity.createServer();
    server.on("secureConnection", (socket: TLSSocket) => resolve(socket.on("error", reject)));
    server.on("tlsClientError", reject);
    server.emit("connection", stream);
  });
}

function connect(identity: TlsIdentity, stream: Duplex): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = identity.startHandshake(stream, "127.0.0.1");
    socket.once("secureConnect", () => resolve(socket));
    socket.on("error", reject);
  });
}

function requireTrusted(identity: TlsIdentity, socket: TLSSocket): void {
  if (!socket.authorized) {
    throw new Error(
      `Deno rejects the certificate (${socket.authorizationError}); check that its CA has no URI name constraint, ` +
        "which Deno does not support, and permits the certificate's other names",
    );
  }
  const { name, problem } = identity.verifyPeer(socket);
  if (name === undefined) throw new Error(problem);
}
