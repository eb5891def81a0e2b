/**
 * Finds and reads the configuration file.
 *
 * @module
 */
import { errorMessage } from "../../packraft/mod.ts";
import { decodeTextFile } from "../text/mod.ts";
import type { ClusterConfig } from "./cluster_config.ts";
import { ConfigError } from "./errors.ts";
import { DEFAULT_CLUSTER_SOURCE, DEFAULT_CLUSTER_TOML } from "./default_cluster.ts";
import { type Override, readSetting } from "./overrides.ts";
import { parseClusterConfig, parseRoot } from "./parse.ts";
import { tomlRoot } from "./toml_root.ts";
import { directoryPrefix, isAbsolutePath, withSlashes } from "./paths.ts";

/** The default configuration file, relative to the working directory. */
export const DEFAULT_CONFIG_PATH = "cluster.toml";
/**
 * The maximum size of a configuration file. It keeps a mistyped path to a huge file from exhausting memory.
 */
const MAX_CONFIG_BYTES = 256 * 1024;

/**
 * Reads and validates a configuration file, and resolves its relative paths against its directory. Requires
 * read permission. Environment variables are not consulted.
 *
 * @example
 * ```ts
 * import { loadClusterConfig } from "@drafty/drafty";
 *
 * if (Deno.permissions.querySync({ name: "read", path: "cluster.toml" }).state === "granted") {
 *   console.log(loadClusterConfig().clusterId);
 * }
 * ```
 *
 * @param path defaults to `./cluster.toml`, or to the built-in configuration if that file does not exist
 * @throws {ConfigError} with code `noConfiguration` if `path` does not exist, or `badConfiguration` if the
 * file is unreadable, invalid or larger than 256 KiB
 */
export function loadClusterConfig(path?: string): ClusterConfig {
  return loadSettings(path, []).config;
}

/** A configuration that knows where its values came from. */
export interface Settings {
  readonly config: ClusterConfig;
  /**
   * Returns a setting's effective value and where it came from: a flag, a variable, the file or "default".
   * The value is null if the setting is unset or chosen at startup.
   */
  describe(name: string): { readonly value: unknown; readonly source: string };
}

/**
 * Loads the configuration file as {@linkcode loadClusterConfig} does, and applies `overrides` on top of it.
 * The last override of a setting wins.
 */
export function loadSettings(path: string | undefined, overrides: readonly Override[]): Settings {
  const byName = new Map(overrides.map((override) => [override.name, override]));
  const text = readConfigFile(path);
  const isCustom = ["nodes", "cluster.id", "cluster.expected_uid"].some((name) => byName.has(name));
  const label = isCustom ? "the configuration from variables and flags" : DEFAULT_CLUSTER_SOURCE;
  const source = text === undefined ? label : path ?? DEFAULT_CONFIG_PATH;
  // Without a file, take only the node list from the built-in configuration. The rest sets explicit timings,
  // such as the election timeout, which would not adapt to an overridden heartbeat or preset.
  const defaults = DEFAULT_CLUSTER_TOML.slice(DEFAULT_CLUSTER_TOML.indexOf("\n[[nodes]]"));
  const root = tomlRoot(text ?? defaults, source, [...byName.values()]);
  const config = mapPaths(
    parseRoot(root, source),
    (name, value) =>
      withSlashes(byName.has(name) || isAbsolutePath(value) ? value : configDirectory(path) + value),
  );
  return {
    config,
    describe(name) {
      const [table = "", key] = name.split(".");
      const raw = key === undefined ? root.raw(table) : root.table(table).raw(key);
      return {
        value: readSetting(config, name) ?? raw ?? (name === "cluster.preset" ? "production" : null),
        source: byName.get(name)?.source ?? (text === undefined || raw === undefined ? "default" : source),
      };
    },
  };
}

/** A configuration that consists only of `overrides` and defaults. */
export function parseOverrides(overrides: readonly Override[], source: string): ClusterConfig {
  return parseRoot(tomlRoot("", source, overrides), source);
}

/** The prefix for a configuration's relative paths: its directory with a trailing slash, or "" for a pipe. */
export function configDirectory(path = DEFAULT_CONFIG_PATH): string {
  return /^\/(dev\/stdin$|(dev|proc\/self)\/fd\/)/.test(path) ? "" : directoryPrefix(path);
}

function mapPaths(config: ClusterConfig, map: (name: string, path: string) => string): ClusterConfig {
  const { storageDirectory, tokensFile, tls } = config;
  return {
    ...config,
    storageDirectory: map("storage.directory", storageDirectory),
    tokensFile: tokensFile && map("access.tokens", tokensFile),
    tls: tls && {
      ...tls,
      ca: map("tls.ca", tls.ca),
      ...(tls.cert && tls.key ? { cert: map("tls.cert", tls.cert), key: map("tls.key", tls.key) } : {}),
    },
  };
}

/**
 * Returns the text of the configuration file, or undefined if no path is specified and the default file does
 * not exist.
 */
function readConfigFile(path: string | undefined): string | undefined {
  const name = path ?? DEFAULT_CONFIG_PATH;
  const bytes = readUpTo(name, MAX_CONFIG_BYTES);
  if (bytes !== undefined) return decodeText(bytes, name);
  // A dangling symlink suggests an unmounted volume, so don't fall back to the built-in configuration.
  if (isLink(name)) throw new ConfigError(name, "is a dangling symlink; check its target");
  if (path === undefined) return undefined;
  throw new ConfigError(name, "no such file", { code: "noConfiguration" });
}

/**
 * Returns the built-in configuration: three nodes on localhost.
 *
 * @example
 * ```ts
 * import { defaultClusterConfig } from "@drafty/drafty";
 *
 * const config = { ...defaultClusterConfig(), storageDirectory: "/var/lib/drafty" };
 * console.log(config.nodes.length); // 3
 * ```
 */
export function defaultClusterConfig(): ClusterConfig {
  return parseClusterConfig(DEFAULT_CLUSTER_TOML, DEFAULT_CLUSTER_SOURCE);
}

/**
 * Reads a whole file, and throws if it exceeds `maxBytes`. The limit also applies to pipes and devices.
 * Returns undefined if the file does not exist.
 */
function readUpTo(path: string, maxBytes: number): Uint8Array | undefined {
  try {
    using file = Deno.openSync(path);
    if (file.statSync().isDirectory) {
      throw new ConfigError(path, "is a directory; specify a file");
    }
    const buffer = new Uint8Array(maxBytes + 1);
    let length = 0;
    while (length < buffer.length) {
      const count = file.readSync(buffer.subarray(length));
      if (count === null) return buffer.subarray(0, length);
      length += count;
    }
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    if (error instanceof ConfigError || !(error instanceof Error)) throw error;
    throw new ConfigError(path, `cannot be read: ${formatReadError(error)}`);
  }
  throw new ConfigError(path, `exceeds the ${maxBytes} B limit for a configuration file; check the path`);
}

function isLink(path: string): boolean {
  try {
    return Deno.lstatSync(path).isSymlink;
  } catch {
    return false;
  }
}

function formatReadError(error: Error): string {
  if (error instanceof Deno.errors.IsADirectory) return "it is a directory";
  if (error instanceof Deno.errors.PermissionDenied) return "permission denied";
  if (error instanceof Deno.errors.NotCapable) return "this process lacks Deno's read permission for it";
  return error.message.split("\n")[0] ?? error.name;
}

function decodeText(bytes: Uint8Array, source: string): string {
  try {
    return decodeTextFile(bytes);
  } catch (error) {
    throw new ConfigError(source, errorMessage(error));
  }
}
