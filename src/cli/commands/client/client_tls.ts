/**
 * How a command connects: with TLS if the configuration says so.
 *
 * @module
 */
import { type ClientPlatform, runtimePlatform, tlsPlatform } from "../../../client/mod.ts";
import { loadClusterConfig, type TlsConfig } from "../../../config/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { hasToken } from "./credentials.ts";
import { environmentVariable } from "../../environment.ts";
import { CommandError } from "../../errors.ts";

/** Paths that override those of the configuration. A command without one needs the first. */
const VARIABLES = { ca: "DRAFTY_TLS_CA", cert: "DRAFTY_TLS_CERT", key: "DRAFTY_TLS_KEY" } as const;

type Paths = Partial<Pick<TlsConfig, "ca" | "cert" | "key">>;

/**
 * The platform of a client. It takes its own certificate from the environment only: those in the configuration belong to
 * nodes.
 */
export function clientPlatform(tls: TlsConfig | undefined, cluster = ""): ClientPlatform {
  const configured = tls === undefined ? {} : { ca: tls.ca };
  const named = Object.entries(VARIABLES).flatMap(([name, variable]) => {
    const path = environmentVariable(variable);
    return path === undefined ? [] : [[name, path]];
  });
  const paths: Paths = { ...configured, ...Object.fromEntries(named) };
  // A user who names a certificate believes that the connection is encrypted.
  const missing = (["ca", "cert", "key"] as const).find((name) => paths[name] === undefined);
  if (missing !== undefined && (paths.cert ?? paths.key) !== undefined) {
    throw new CommandError(
      "badCertificate",
      `${VARIABLES[missing]} is not set; a client certificate needs ${Object.values(VARIABLES).join(", ")}`,
    );
  }
  return platformFor(paths, cluster, tls?.optional);
}

/**
 * The platform of a command that needs no configuration. A token leaves with the first message, before a node can ask
 * for TLS. So with `--server` and a token, `[tls]` of `./cluster.toml` counts, unless the environment names files.
 */
export function addressPlatform(given: Pick<Arguments, "values">): ClientPlatform {
  const isNamed = Object.values(VARIABLES).some((variable) => environmentVariable(variable) !== undefined);
  const isExposed = given.values.has("server") && hasToken(given) && !isNamed;
  return clientPlatform(isExposed ? loadClusterConfig().tls : undefined);
}

/** The environment in which another process of this program trusts the authority that this node trusts. */
export function trustingEnvironment(tls: TlsConfig | undefined, node: number): Record<string, string> {
  return tls === undefined ? {} : { [VARIABLES.ca]: tls.ca.replaceAll("{node}", `${node}`) };
}

/** The platform of a client that is a node, and shows the certificate of that node. */
export function nodePlatform(tls: TlsConfig | undefined, cluster: string, node: number): ClientPlatform {
  if (tls === undefined) return runtimePlatform();
  const own = (path = "") => path.replaceAll("{node}", `${node}`);
  return platformFor({ ca: own(tls.ca), cert: own(tls.cert), key: own(tls.key) }, cluster, tls.optional);
}

function platformFor({ ca, cert, key }: Paths, cluster: string, optional = false): ClientPlatform {
  if (ca === undefined) return runtimePlatform();
  const pair = cert === undefined || key === undefined ? {} : { cert: textOf(cert), key: textOf(key) };
  return tlsPlatform({ ca: textOf(ca), ...pair, optional }, cluster);
}

function textOf(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "no such file" : String(error);
    throw new CommandError(
      "badCertificate",
      `${path} cannot be read: ${why}; see [tls] in the configuration, and ${
        Object.values(VARIABLES).join(", ")
      }`,
    );
  }
}
