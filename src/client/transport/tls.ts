/**
 * TLS options and server identity checks.
 *
 * @module
 */
import { formatCertificateIdentity, parseCertificateIdentity } from "../../../packraft/mod.ts";
import { describeKind, isBytes, RequestError, validateOptions } from "../../calls/mod.ts";
import { type ClientPlatform, type TlsOptions, withConnect } from "./platform.ts";
import { type CredentialProvider, keepLastValid } from "./credential_provider.ts";
import { HandshakeError, parseKeyPair } from "./node_socket.ts";
import { runtimePlatform } from "./runtimes.ts";

/** Requires all servers to be nodes of one cluster, so that a redirect cannot leak the token to another. */
class ClusterCheck {
  /**
   * The cluster name that server certificates must have. If it is empty, the name in the first server's
   * certificate is pinned.
   */
  #cluster: string;

  constructor(cluster: string) {
    this.#cluster = cluster;
  }

  checkIdentity(alternativeNames: string | undefined): string | undefined {
    const name = parseCertificateIdentity(alternativeNames);
    if (name?.node === undefined) {
      return "the server's certificate is not a node certificate: it lacks the URI SAN drafty://CLUSTER/node/ID";
    }
    if (this.#cluster === "") this.#cluster = name.cluster;
    if (name.cluster === this.#cluster) return undefined;
    return `server certificate belongs to ${formatCertificateIdentity(name)}, expected cluster ${
      JSON.stringify(this.#cluster)
    }`;
  }
}

/**
 * Wraps a platform so that it connects with TLS, and only to nodes of one cluster.
 *
 * @param cluster the cluster name; defaults to the first node's
 */
export function tlsPlatform(
  tls: TlsOptions<string> | CredentialProvider<TlsOptions>,
  cluster = "",
  platform: ClientPlatform = runtimePlatform(),
  optional: boolean = typeof tls !== "function" && tls.optional === true,
): ClientPlatform {
  const check = new ClusterCheck(cluster);
  const checkIdentity = (names: string | undefined) => check.checkIdentity(names);
  const source = typeof tls === "function" ? keepLastValid(() => loadTls(tls)) : tls;
  const secured = withConnect(platform, async (address, signal) => {
    const options = typeof source === "function" ? await source() : source;
    try {
      return await platform.connect(address, signal, { options, checkIdentity });
    } catch (error) {
      if (!optional || !(error instanceof HandshakeError)) throw error;
      return await platform.connect(address, signal);
    }
  });
  // Optional TLS does not count as encrypted, because an attacker can force the fallback to cleartext.
  return { ...secured, encrypted: !optional };
}

async function loadTls(provider: CredentialProvider<TlsOptions>): Promise<TlsOptions<string>> {
  const tls = checkedTls(await provider());
  if (tls === undefined || tls.optional === true) {
    throw new RequestError('a tls function must return { ca } or { ca, cert, key }, without "optional"');
  }
  if (tls.cert !== undefined && tls.key !== undefined) await parseKeyPair(tls.cert, tls.key);
  return tls;
}

export function checkedTls(tls: TlsOptions | undefined): TlsOptions<string> | undefined {
  if (tls === undefined) return undefined;
  validateOptions(tls, { ca: "any", cert: "any", key: "any", optional: "boolean" }, "tls");
  const ca = toPemText("ca", tls.ca);
  const cert = tls.cert === undefined ? undefined : toPemText("cert", tls.cert);
  const key = tls.key === undefined ? undefined : toPemText("key", tls.key);
  if ((cert === undefined) === (key === undefined)) return { ca, cert, key, optional: tls.optional };
  throw new RequestError("tls.cert and tls.key must be specified together");
}

/** Decodes and checks the option `tls[name]`. The errors never quote it, because it may be a private key. */
function toPemText(name: string, pem: unknown): string {
  if (typeof pem !== "string" && !isBytes(pem)) {
    throw new RequestError(`tls.${name} must be one PEM string or Uint8Array, got ${describeKind(pem)}`);
  }
  const text = typeof pem === "string" ? pem : new TextDecoder().decode(pem);
  if (text.includes("-----BEGIN ")) return text;
  throw new RequestError(
    typeof pem === "string"
      ? `tls.${name} must be PEM, as a string or bytes; pass the file's contents, not its path`
      : `tls.${name} has ${pem.length} bytes that are not PEM; pass a file with a "-----BEGIN" line, not DER`,
  );
}
