/**
 * Checks a connection's certificate identity against its purpose. With TLS, a node accepts peer messages only
 * from nodes of its own cluster, and no node can impersonate another.
 *
 * @module
 */
import { formatCertificateIdentity } from "../../packraft/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import type { ByteStream, CertificateVerification } from "../runtime/mod.ts";

export type TrustConfig = Pick<ClusterConfig, "clusterId" | "tls">;

/** A TLS connection without a certificate, which is normal for clients that use a token. */
export const NO_CERTIFICATE: CertificateVerification = {
  name: undefined,
  problem: "no certificate presented",
};

/**
 * Returns an error message unless the remote side is node `node` of this cluster. If `node` is omitted, any
 * node of the cluster is accepted.
 */
export function checkPeerIdentity(
  stream: Pick<ByteStream, "verification">,
  trust: TrustConfig,
  node?: number,
): string | undefined {
  const { verification } = stream;
  if (verification === undefined) return checkEncryption(stream, trust);
  const { name, problem } = verification;
  if (name === undefined) return problem;
  if (name.cluster !== trust.clusterId || name.node === undefined) {
    return `certificate was issued to ${formatCertificateIdentity(name)}, expected a node of cluster ` +
      `${JSON.stringify(trust.clusterId)}`;
  }
  if (node === undefined || name.node === node) return undefined;
  return `certificate was issued to node ${name.node}, expected node ${node}; ` +
    "check for swapped certificates or addresses";
}

/** Whether the remote side proved with a certificate that it is a node of this cluster. */
export function isAuthenticatedPeer(stream: Pick<ByteStream, "verification">, trust: TrustConfig): boolean {
  return stream.verification !== undefined && checkPeerIdentity(stream, trust) === undefined;
}

/** Returns an error message if the connection is plaintext and TLS is required. */
export function checkEncryption(
  { verification, isInProcess = false }: Pick<ByteStream, "verification" | "isInProcess">,
  { tls }: TrustConfig,
): string | undefined {
  const isRejected = verification === undefined && !isInProcess && tls !== undefined && !tls.optional;
  return isRejected ? "this cluster requires TLS" : undefined;
}

/** The name in the client certificate, if one was presented for this cluster. */
export function getClientCertificateName(
  { verification }: Pick<ByteStream, "verification">,
  { clusterId }: TrustConfig,
): string | undefined {
  return verification?.name?.cluster === clusterId ? verification.name.client : undefined;
}

/** The name that an HTTP client's certificate proves, or else the problem with it. */
export interface HttpCertificate {
  readonly name?: string;
  readonly isCommonName?: boolean;
  readonly problem?: string;
}

/**
 * Determines the name that an HTTP client's certificate proves, or the problem with the certificate. Returns
 * undefined if the client presented none.
 */
export function checkHttpCertificate(
  stream: Pick<ByteStream, "verification">,
  trust: TrustConfig,
): HttpCertificate | undefined {
  const name = getClientCertificateName(stream, trust);
  if (name !== undefined) return { name };
  const commonName = stream.verification?.commonName;
  if (commonName !== undefined && trust.tls?.commonNames) return { name: commonName, isCommonName: true };
  const problem = commonName === undefined
    ? describePeerCertificate(stream)
    : `certificate has no drafty:// URI; set tls.common_names = true to identify it as ${
      JSON.stringify(commonName)
    }`;
  return problem === undefined ? undefined : { problem };
}

/** Describes a rejected client's certificate, if it presented one. The text starts with "certificate". */
export function describePeerCertificate(
  { verification }: Pick<ByteStream, "verification">,
): string | undefined {
  if (verification === undefined || verification === NO_CERTIFICATE) return undefined;
  return verification.name === undefined
    ? verification.problem
    : `certificate was issued to ${formatCertificateIdentity(verification.name)}`;
}
