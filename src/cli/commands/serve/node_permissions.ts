/**
 * What Deno has to allow a node, and what a running node gives up.
 *
 * @module
 */
import { type ClusterConfig, type NodeAddress, nodeAddress } from "../../../config/mod.ts";
import { RELAY_HOST } from "../../../server/mod.ts";
import { isAddress } from "../../../platform/deno/mod.ts";

/** The variables that a node reads: who it is to the cluster that it joins. */
const VARIABLES = ["DRAFTY_TOKEN", "DRAFTY_TOKEN_FILE"];

export interface PermissionsOptions {
  readonly config: ClusterConfig;
  /** The file where the node looks for the configuration. */
  readonly configPath: string;
  /** The directory above the data directories. */
  readonly storageDirectory: string;
  /** Where that is, if a link leads to it. Deno asks for both names when a node makes a file. */
  readonly linkedDirectory?: string | undefined;
  /** Where the thread of an HTTP port reads the program. */
  readonly programPaths?: readonly string[];
  /** Undefined for flags that work for every node of the configuration. */
  readonly node: number | undefined;
}

/** The flags for `deno run` with which a node can do all that this configuration asks for, and nothing else. */
export function permissionsOf(options: PermissionsOptions): string[] {
  const { config, configPath, storageDirectory, linkedDirectory, programPaths = [], node } = options;
  const directories = [storageDirectory, linkedDirectory].filter((path) => path !== undefined);
  const { tokensFile, tls, nodes } = config;
  const own = node === undefined ? nodes : [nodeAddress(config, node)];
  const secrets = [tokensFile, tls?.ca, tls?.cert, tls?.key].filter((path) => path !== undefined);
  const secretsOfOwn = own.flatMap(({ id }) => secrets.map((path) => path.replaceAll("{node}", `${id}`)));
  const program = own.some(({ httpPort }) => httpPort !== undefined) ? programPaths : [];
  // The directory above is opened, too: to make a new data directory in it durable.
  const readable = new Set([configPath, ...directories, ...secretsOfOwn, ...program]);
  return [
    `--allow-net${netListOf(nodes, own)}`,
    `--allow-read=${[...readable].join(",")}`,
    `--allow-write=${directories.flatMap((path) => own.map(({ id }) => `${path}/${id}`)).join(",")}`,
    `--allow-env=${VARIABLES.join(",")}`,
    "--allow-sys=statfs,systemMemoryInfo",
  ];
}

/** Where our own nodes listen, and where they find the others. */
function netListOf(nodes: readonly NodeAddress[], own: readonly NodeAddress[]): string {
  // Deno asks for the permission of an address, and nobody knows today which one a name will have tomorrow.
  if (!nodes.every(({ host, listen = host }) => isAddress(host) && isAddress(listen))) return "";
  const addresses = [
    ...nodes.flatMap((
      { host, peerPort, clientPort },
    ) => [addressOf(host, peerPort), addressOf(host, clientPort)]),
    ...own.flatMap(({ host, listen = host, peerPort, clientPort, httpPort }) =>
      [peerPort, clientPort, httpPort].filter((port) => port !== undefined).map((port) =>
        addressOf(listen, port)
      )
    ),
    ...own.some(({ httpPort }) => httpPort !== undefined) ? [RELAY_HOST] : [],
  ];
  return `=${[...new Set(addresses)].join(",")}`;
}

function addressOf(host: string, port: number): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/**
 * Gives up what a node does not need once it runs, so that an intruder does not get it either. A console on this
 * terminal is a process of its own, and only it needs `run`.
 */
export function giveUpPermissions({ hasConsole }: { readonly hasConsole: boolean }): void {
  if (!hasConsole) Deno.permissions.revokeSync({ name: "run" });
  for (const name of ["ffi", "env", "import"] as const) Deno.permissions.revokeSync({ name });
}
