/**
 * Client TLS settings from the configuration and the environment.
 *
 * @module
 */
import { errorMessage } from "../../../../packraft/mod.ts";
import { type ClientPlatform, runtimePlatform, tlsPlatform } from "../../../client/mod.ts";
import type { TlsConfig } from "../../../config/mod.ts";
import { environmentVariable } from "../../environment.ts";
import { CommandError } from "../../errors.ts";
import type { ClientArguments } from "../../options.ts";
import { loadConfig } from "../../settings.ts";
import { readSmallTextFile } from "../../terminal/io.ts";
import { createFileProvider, hasToken } from "./credentials.ts";

/**
 * The environment variables that override the configured TLS file paths. Without a configuration,
 * DRAFTY_TLS_CA enables TLS.
 */
const VARIABLES = { ca: "DRAFTY_TLS_CA", cert: "DRAFTY_TLS_CERT", key: "DRAFTY_TLS_KEY" } as const;

type Paths = Partial<Pick<TlsConfig, "ca" | "cert" | "key">>;

/**
 * Creates the platform through which a client connects, with TLS if `--ca`, the environment or `tls` names a
 * CA. The client certificate comes only from the environment: the configuration's certificates belong to
 * nodes.
 */
export function clientPlatform(
  args: ClientArguments,
  tls: TlsConfig | undefined,
  cluster = "",
): ClientPlatform {
  const configured = tls === undefined ? {} : { ca: tls.ca };
  const overrides = Object.entries(VARIABLES).flatMap(([name, variable]) => {
    const path = (name === "ca" ? args.ca : undefined) ?? environmentVariable(variable);
    // Ignore a cert or key path that contains the "{node}" placeholder. In a node's container, these
    // variables may name the node's own certificate, which is not meant for clients.
    return path === undefined || (name !== "ca" && path.includes("{node}")) ? [] : [[name, path]];
  });
  const paths: Paths = { ...configured, ...Object.fromEntries(overrides) };
  // Never fall back to plaintext when the user has specified a certificate.
  const missing = (["ca", "cert", "key"] as const).find((name) => paths[name] === undefined);
  if (missing !== undefined && (paths.cert ?? paths.key) !== undefined) {
    throw new CommandError(
      "badCertificate",
      `${VARIABLES[missing]} is not set; a client certificate needs ${Object.values(VARIABLES).join(", ")}`,
    );
  }
  return createPlatform(paths, cluster, tls?.optional);
}

/**
 * Creates the client platform, with its TLS settings, for commands that need no configuration. The token is
 * sent in the first message, before a node can demand TLS. So with `--server` and a token, `[tls]` in
 * `./cluster.toml` applies unless `--ca` or a TLS variable is set.
 */
export function addressPlatform(args: ClientArguments): ClientPlatform {
  const hasOverride = args.ca !== undefined ||
    Object.values(VARIABLES).some((variable) => environmentVariable(variable) !== undefined);
  const isExposed = args.server !== undefined && hasToken(args) && !hasOverride;
  return clientPlatform(args, isExposed ? loadConfig(args).tls : undefined);
}

/** Environment variables that make a child process trust this node's CA. */
export function caEnvironment(tls: TlsConfig | undefined, node: number): Record<string, string> {
  return tls === undefined ? {} : { [VARIABLES.ca]: tls.ca.replaceAll("{node}", `${node}`) };
}

/**
 * Creates the platform for a node that acts as a client. With TLS, it presents the node's own certificate.
 */
export function nodePlatform(tls: TlsConfig | undefined, cluster: string, node: number): ClientPlatform {
  if (tls === undefined) return runtimePlatform();
  const own = (path = "") => path.replaceAll("{node}", `${node}`);
  return createPlatform({ ca: own(tls.ca), cert: own(tls.cert), key: own(tls.key) }, cluster, tls.optional);
}

function createPlatform({ ca, cert, key }: Paths, cluster: string, optional = false): ClientPlatform {
  if (ca === undefined) return runtimePlatform();
  const readCertificate = (path: string) => readPem(path, "CERTIFICATE");
  const readCa = createFileProvider(ca, readCertificate);
  const readCert = cert === undefined ? undefined : createFileProvider(cert, readCertificate);
  const readKey = key === undefined
    ? undefined
    : createFileProvider(key, (path) => readPem(path, "PRIVATE KEY"));
  const load = () => ({ ca: readCa(), cert: readCert?.(), key: readKey?.() });
  return tlsPlatform(load, cluster, runtimePlatform(), optional);
}

/**
 * Reads a PEM file, and throws if it has no block of the given `kind`. Without this early check, every
 * connection would fail, and the nodes would seem to be down.
 */
function readPem(path: string, kind: "CERTIFICATE" | "PRIVATE KEY"): string {
  let text: string;
  try {
    text = readSmallTextFile(path);
  } catch (error) {
    const reason = error instanceof Deno.errors.NotFound ? "no such file" : errorMessage(error);
    throw badFile(`cannot read ${path}: ${reason}`);
  }
  if (new RegExp(`-----BEGIN [A-Z ]*${kind}-----`).test(text)) return text;
  throw badFile(`${path} is not a PEM file with a BEGIN ${kind} block`);
}

function badFile(problem: string): CommandError {
  const sources = `--ca, [tls] in the configuration, and ${Object.values(VARIABLES).join(", ")}`;
  return new CommandError("badCertificate", `${problem}; check ${sources}`);
}
