/**
 * What a client checks of certificates: its own before it connects, and the server's before it says anything.
 *
 * Each function imports `node:crypto` itself, so that a program without TLS does not load it.
 *
 * @module
 */
import type { TLSSocket } from "node:tls";
import { genuineCertificate } from "../../../packraft/mod.ts";
import { RequestError } from "../errors.ts";
import type { ServerCheck } from "./platform.ts";

const NOT_VALID = "its certificate has ended, or no authority in tls.ca has signed it";

/**
 * Throws unless the server is a node of the cluster. This cannot be left to `checkServerIdentity`: Bun 1.3.0 and
 * Deno 2.6 go on whatever that says, and the token would reach anybody who has a certificate of the same authority.
 */
export async function requireClusterNode(socket: TLSSocket, check: ServerCheck): Promise<void> {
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
export async function requireCertificateChecks(ca: string): Promise<void> {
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
export async function requirePair(cert: string, key: string): Promise<void> {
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
