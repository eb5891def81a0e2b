/**
 * What a client expects of the certificates of servers.
 *
 * @module
 */
import { nameInCertificate, wordsOfName } from "../../../packraft/mod.ts";
import { RequestError } from "../errors.ts";
import { type ClientPlatform, type ServerCheck, type TlsOptions, withConnect } from "./platform.ts";
import { HandshakeError } from "./node_socket.ts";
import { runtimePlatform } from "./runtimes.ts";
import { validateOptions } from "../validation.ts";

/** Checks that all servers are nodes of one cluster: else a redirect could lead a token to another one. */
class ClusterCheck implements ServerCheck {
  readonly options: TlsOptions;
  /** The name of the cluster. Without one, that of the first server counts. */
  #cluster: string;

  constructor(options: TlsOptions, cluster: string) {
    this.options = options;
    this.#cluster = cluster;
  }

  /** What is wrong with a certificate that the authority has signed; undefined if the client may talk to its owner. */
  problemOf(alternativeNames: string | undefined): string | undefined {
    const name = nameInCertificate(alternativeNames);
    if (name?.node === undefined) return "its certificate is not that of a node";
    if (this.#cluster === "") this.#cluster = name.cluster;
    if (name.cluster === this.#cluster) return undefined;
    return `its certificate is that of ${wordsOfName(name)}, and this client talks to cluster ${
      JSON.stringify(this.#cluster)
    }`;
  }
}

/**
 * The platform of a client with TLS on all connections, to nodes of one cluster.
 *
 * @param cluster its name; without one, that of the first node counts
 */
export function tlsPlatform(
  tls: TlsOptions,
  cluster = "",
  platform: ClientPlatform = runtimePlatform(),
): ClientPlatform {
  const check = new ClusterCheck(tls, cluster);
  const secured = withConnect(platform, async (address, signal) => {
    try {
      return await platform.connect(address, signal, check);
    } catch (error) {
      if (tls.optional !== true || !(error instanceof HandshakeError)) throw error;
      return await platform.connect(address, signal);
    }
  });
  // An attacker can force optional TLS back to cleartext.
  return { ...secured, encrypted: tls.optional !== true };
}

export function checkedTls(tls: TlsOptions | undefined): TlsOptions | undefined {
  if (tls === undefined) return undefined;
  validateOptions("tls", tls, { ca: "any", cert: "any", key: "any", optional: "boolean" });
  for (const [name, text] of Object.entries({ ca: tls.ca, cert: tls.cert, key: tls.key })) {
    if (text === undefined && name !== "ca") continue;
    if (typeof text === "string" && text.includes("-----BEGIN ")) continue;
    throw new RequestError(`tls.${name} is no text in PEM; give what the file holds, and not its path`);
  }
  if ((tls.cert === undefined) === (tls.key === undefined)) return tls;
  throw new RequestError("tls has only one of cert and key; give both, or none");
}
