/**
 * Holds what a certificate says against what a connection is for. With TLS, a node takes messages only from nodes of its
 * cluster, and each node only sends its own.
 *
 * @module
 */
import { wordsOfName } from "../../../packraft/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import type { ByteStream, Proof } from "../platform.ts";

/** The part of the configuration that says whom to trust. */
export type Trust = Pick<ClusterConfig, "clusterId" | "tls">;

/** What somebody proves who uses TLS and has no certificate. For a client with a token that is the usual thing. */
export const NO_CERTIFICATE: Proof = { name: undefined, problem: "it shows no certificate" };

/**
 * Why the other side of this connection is not node `node` of the cluster; undefined if it is. Without `node`, every node
 * of the cluster is right.
 */
export function peerProblemOf(
  stream: Pick<ByteStream, "proof">,
  trust: Trust,
  node?: number,
): string | undefined {
  const { proof } = stream;
  if (proof === undefined) return encryptionProblemOf(stream, trust);
  const { name, problem } = proof;
  if (name === undefined) return problem;
  if (name.cluster !== trust.clusterId || name.node === undefined) {
    return `its certificate is that of ${wordsOfName(name)}, and a node of cluster ` +
      `${JSON.stringify(trust.clusterId)} is expected`;
  }
  if (node === undefined || name.node === node) return undefined;
  return `its certificate is that of node ${name.node}, and node ${node} is expected; are certificates or addresses ` +
    "swapped?";
}

/** Why a connection without TLS is refused; undefined if there is no reason. */
export function encryptionProblemOf(
  { proof, isOwnProcess = false }: Pick<ByteStream, "proof" | "isOwnProcess">,
  { tls }: Trust,
): string | undefined {
  const isRefused = proof === undefined && !isOwnProcess && tls !== undefined && !tls.optional;
  return isRefused ? "it does not use TLS, which this cluster demands" : undefined;
}

/** The name in the certificate of a client; undefined if it has shown none of this cluster. */
export function clientNameIn({ proof }: Pick<ByteStream, "proof">, { clusterId }: Trust): string | undefined {
  return proof?.name?.cluster === clusterId ? proof.name.client : undefined;
}

/** What to tell a client of its certificate, when it is not let in; undefined if it has shown none. */
export function wordsOfProof({ proof }: Pick<ByteStream, "proof">): string | undefined {
  if (proof === undefined || proof === NO_CERTIFICATE) return undefined;
  return proof.name === undefined ? proof.problem : `its certificate is that of ${wordsOfName(proof.name)}`;
}
