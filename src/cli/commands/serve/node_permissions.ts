/**
 * The Deno permissions that a node needs, and those it revokes at startup.
 *
 * @module
 */
import type { ClusterConfig } from "../../../config/mod.ts";

export interface PermissionsOptions {
  readonly config: ClusterConfig;
  readonly configPath: string;
  /** The parent of the data directories. */
  readonly storageDirectory: string;
  /**
   * The real path of `storageDirectory`, if that involves a symlink. Deno checks both paths when creating a
   * file.
   */
  readonly linkedDirectory?: string | undefined;
  /** The file with the token for `--join`. */
  readonly joinTokenFile?: string | undefined;
  /**
   * The node that the flags are for, or undefined for flags that work for every node of the configuration.
   */
  readonly node: number | undefined;
}

/** The minimal `deno run` flags for this configuration. */
export function permissionFlags(options: PermissionsOptions): string[] {
  const { config, configPath, storageDirectory, linkedDirectory, node } = options;
  const directories = [storageDirectory, linkedDirectory].filter((path) => path !== undefined);
  const { tokensFile, tls, nodes } = config;
  // Do not require `node` to be in `config.nodes`: a node that joins with --join need not be listed there.
  const own = node === undefined ? nodes : [{ id: node }];
  const secrets = [tokensFile, options.joinTokenFile, tls?.ca, tls?.cert, tls?.key].filter((path) =>
    path !== undefined
  );
  const secretPaths = own.flatMap(({ id }) => secrets.map((path) => path.replaceAll("{node}", `${id}`)));
  // Allow reading all of `directories`, not just the node's own data directory inside them. After creating
  // its data directory, a node opens and fsyncs the parent.
  const readable = new Set([configPath, ...directories, ...secretPaths]);
  return [
    // Allow all hosts: permissions are fixed at startup, and a member can be added at any address later.
    "--allow-net",
    `--allow-read=${[...readable].join(",")}`,
    `--allow-write=${directories.flatMap((path) => own.map(({ id }) => `${path}/${id}`)).join(",")}`,
    "--allow-env=DRAFTY_*",
    "--allow-sys=statfs,systemMemoryInfo",
  ];
}

/**
 * Revokes some Deno permissions that a running node does not need, to limit the damage if it is compromised.
 * `run` is kept only to spawn an attached console.
 */
export function revokePermissions({ hasConsole }: { readonly hasConsole: boolean }): void {
  if (!hasConsole) Deno.permissions.revokeSync({ name: "run" });
  for (const name of ["ffi", "env", "import"] as const) Deno.permissions.revokeSync({ name });
}
