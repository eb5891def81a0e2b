/**
 * Who a certificate speaks for. The name is a URI among the certificate's subject alternative names:
 * `drafty://CLUSTER/node/1` or `drafty://CLUSTER/client/NAME`. Host names do not tell nodes apart, because addresses
 * move.
 *
 * @module
 */

/** A node or a client of a cluster. One of `node` and `client` is set. */
export interface CertifiedName {
  /** The name of the cluster, as in its configuration. */
  readonly cluster: string;
  /** The id of the node. */
  readonly node?: number;
  /** The name of the client. */
  readonly client?: string;
}

const URI = /^drafty:\/\/([^/]+)\/(?:node\/([1-9]\d{0,8})|client\/([^/]+))$/;

/** Writes a name as a URI. */
export function uriOfName({ cluster, node, client = "" }: CertifiedName): string {
  const who = node === undefined ? `client/${encodeURIComponent(client)}` : `node/${node}`;
  return `drafty://${encodeURIComponent(cluster)}/${who}`;
}

/** The name in a URI; undefined if it is not a name of drafty. */
export function nameOfUri(uri: string): CertifiedName | undefined {
  const [, cluster = "", node, client = ""] = URI.exec(uri) ?? [];
  if (cluster === "") return undefined;
  try {
    const name = { cluster: decodeURIComponent(cluster) };
    return node === undefined
      ? { ...name, client: decodeURIComponent(client) }
      : { ...name, node: Number(node) };
  } catch {
    return undefined; // a broken escape
  }
}

/**
 * The name in a certificate whose subject alternative names are written as Node writes them: `URI:…, DNS:…`. A
 * certificate with several names of drafty speaks for none of them.
 */
export function nameInCertificate(alternativeNames: string | undefined): CertifiedName | undefined {
  const uris = (alternativeNames ?? "").split(", ").filter((name) => name.startsWith("URI:drafty:"));
  return uris.length === 1 ? nameOfUri((uris[0] ?? "").slice(4)) : undefined;
}

/** The name in words: `node 1 of cluster "drafty"`. */
export function wordsOfName({ cluster, node, client = "" }: CertifiedName): string {
  const who = node === undefined ? `client ${JSON.stringify(client)}` : `node ${node}`;
  return `${who} of cluster ${JSON.stringify(cluster)}`;
}
