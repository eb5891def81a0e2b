/**
 * The Deno permissions that a node needs, and those it revokes at startup.
 *
 * @module
 */
import { type ClusterConfig, type NodeAddress, nodeAddress } from "../../../config/mod.ts";
import { RELAY_HOST } from "../../../server/mod.ts";
import { isIpAddress } from "../../../platform/deno/mod.ts";

export interface PermissionsOptions {
  readonly config: ClusterConfig;
  readonly configPath: string;
  /** The parent of the data directories. */
  readonly storageDirectory: string;
  /** Its real path, if it involves a symlink. Deno checks both paths when creating a file. */
  readonly linkedDirectory?: string | undefined;
  /** The program files that the HTTP worker loads. */
  readonly programPaths?: readonly string[];
  /** Undefined for flags that work for every node of the configuration. */
  readonly node: number | undefined;
}

/** The minimal `deno run` flags for this configuration. */
export function permissionFlags(options: PermissionsOptions): string[] {
  const { config, configPath, storageDirectory, linkedDirectory, programPaths = [], node } = options;
  const directories = [storageDirectory, linkedDirectory].filter((path) => path !== undefined);
  const { tokensFile, tls, nodes } = config;
  const own = node === undefined ? nodes : [nodeAddress(config, node)];
  const secrets = [tokensFile, tls?.ca, tls?.cert, tls?.key].filter((path) => path !== undefined);
  const secretPaths = own.flatMap(({ id }) => secrets.map((path) => path.replaceAll("{node}", `${id}`)));
  const program = own.some(({ httpPort }) => httpPort !== undefined) ? programPaths : [];
  // The parent directory is opened to fsync the creation of a data directory.
  const readable = new Set([configPath, ...directories, ...secretPaths, ...program]);
  return [
    `--allow-net${netAllowList(nodes, own)}`,
    `--allow-read=${[...readable].join(",")}`,
    `--allow-write=${directories.flatMap((path) => own.map(({ id }) => `${path}/${id}`)).join(",")}`,
    "--allow-env=DRAFTY_*",
    "--allow-sys=statfs,systemMemoryInfo",
  ];
}

/** All advertised addresses, plus the listen addresses of the `own` nodes. */
function netAllowList(nodes: readonly NodeAddress[], own: readonly NodeAddress[]): string {
  // Deno checks resolved addresses, and DNS records can change, so host names need unrestricted access.
  if (!nodes.every(({ host, listen = host }) => isIpAddress(host) && isIpAddress(listen))) return "";
  const addresses = [
    ...nodes.flatMap((
      { host, peerPort, clientPort },
    ) => [formatHostPort(host, peerPort), formatHostPort(host, clientPort)]),
    ...own.flatMap(({ host, listen = host, peerPort, clientPort, httpPort }) =>
      [peerPort, clientPort, httpPort].filter((port) => port !== undefined).map((port) =>
        formatHostPort(listen, port)
      )
    ),
    ...own.some(({ httpPort }) => httpPort !== undefined) ? [RELAY_HOST] : [],
  ];
  return `=${[...new Set(addresses)].join(",")}`;
}

function formatHostPort(host: string, port: number): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Limits the damage that a compromised node can do. `run` is needed only to spawn an attached console. */
export function revokePermissions({ hasConsole }: { readonly hasConsole: boolean }): void {
  if (!hasConsole) Deno.permissions.revokeSync({ name: "run" });
  for (const name of ["ffi", "env", "import"] as const) Deno.permissions.revokeSync({ name });
}
