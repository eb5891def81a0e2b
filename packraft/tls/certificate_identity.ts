/**
 * The identity in a certificate: a URI subject alternative name (SAN) of the form `drafty://CLUSTER/node/1`
 * or `drafty://CLUSTER/client/NAME`. Host names cannot identify nodes, because addresses change.
 *
 * @module
 */

/** A node or a client of a cluster. One of `node` and `client` is set. */
export interface CertificateIdentity {
  /** The name of the cluster, as in its configuration. */
  readonly cluster: string;
  /** The id of the node. */
  readonly node?: number;
  /** The name of the client. */
  readonly client?: string;
}

const URI = /^drafty:\/\/([^/]+)\/(?:node\/([1-9]\d{0,8})|client\/([^/]+))$/;

/** Formats an identity as a `drafty://` URI. */
export function formatIdentityUri({ cluster, node, client = "" }: CertificateIdentity): string {
  const who = node === undefined ? `client/${encodeURIComponent(client)}` : `node/${node}`;
  return `drafty://${encodeURIComponent(cluster)}/${who}`;
}

/** Parses a `drafty://` URI. Returns `undefined` if it is invalid. */
export function parseIdentityUri(uri: string): CertificateIdentity | undefined {
  const [, cluster = "", node, client = ""] = URI.exec(uri) ?? [];
  if (cluster === "") return undefined;
  try {
    const name = { cluster: decodeURIComponent(cluster) };
    return node === undefined
      ? { ...name, client: decodeURIComponent(client) }
      : { ...name, node: Number(node) };
  } catch {
    return undefined; // invalid percent-encoding
  }
}

/**
 * Extracts the identity from a SAN list in Node's format (`URI:…, DNS:…`). Returns `undefined` unless there
 * is exactly one drafty URI.
 */
export function parseCertificateIdentity(
  alternativeNames: string | undefined,
): CertificateIdentity | undefined {
  const uris = (alternativeNames ?? "").split(", ").filter((name) => name.startsWith("URI:drafty:"));
  return uris.length === 1 ? parseIdentityUri((uris[0] ?? "").slice(4)) : undefined;
}

/** Formats an identity for messages: `node 1 of cluster "drafty"`. */
export function formatCertificateIdentity({ cluster, node, client = "" }: CertificateIdentity): string {
  const who = node === undefined ? `client ${JSON.stringify(client)}` : `node ${node}`;
  return `${who} of cluster ${JSON.stringify(cluster)}`;
}
