/**
 * Settings from outside the configuration file, such as environment variables and flags.
 *
 * @module
 */
import { DEFAULT_CLIENT_PORT, splitAddress } from "../../packraft/mod.ts";
import { formatHost } from "./addresses/host_normalization.ts";
import type { ClusterConfig } from "./cluster_config.ts";
import { ConfigError } from "./errors.ts";
import { SETTINGS } from "./settings.ts";

/** A value that takes precedence over the file. */
export interface Override {
  /** One of {@linkcode SETTING_NAMES}. */
  readonly name: string;
  readonly text: string;
  /** The variable or flag, for messages. */
  readonly source: string;
}

/** "table.key" for every setting. The node list is a single setting, "nodes". */
export const SETTING_NAMES: readonly string[] = Object.entries(SETTINGS).flatMap(([table, keys]) =>
  table === "nodes" ? [table] : Object.keys(keys).map((key) => `${table}.${key}`)
);

/** Matches the names of the settings whose values are strings even if they look like numbers. */
const TEXT_SETTINGS =
  /^(cluster\.(id|expected_uid|etcd_version)|access\.tokens|storage\.directory|tls\.(ca|cert|key))$/;

/** The peer, client and HTTP ports of a node that is listed without any. */
const DEFAULT_PORTS = [8_001, DEFAULT_CLIENT_PORT, 9_101];

/**
 * Maps a setting to its property of {@linkcode ClusterConfig}, where that is not simply the setting's key in
 * camel case.
 */
const PROPERTIES: Readonly<Record<string, keyof ClusterConfig>> = {
  "cluster.id": "clusterId",
  "cluster.console": "consoleEnabled",
  "access.tokens": "tokensFile",
  "storage.directory": "storageDirectory",
};

/** Returns a setting's environment variable: "cluster.heartbeat_ms" → DRAFTY_CLUSTER_HEARTBEAT_MS. */
export function variableName(setting: string): string {
  return `DRAFTY_${setting.replace(".", "_").toUpperCase()}`;
}

/**
 * Converts an override's text to the value that the TOML parser would return, so that overrides are validated
 * like settings from the file.
 */
export function parseOverride({ name, text, source }: Override): unknown {
  if (name === "nodes") {
    return text.split(",").map((item, index) => parseNode(item.trim(), index + 1, source));
  }
  if (TEXT_SETTINGS.test(name)) return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

function parseNode(text: string, position: number, source: string): Record<string, unknown> {
  const [, id = position, address = ""] = /^(?:(\d+)=)?(.*)$/s.exec(text) ?? [];
  const { host, ports = [] } = splitAddress(address) ?? {};
  if (host === undefined || ![0, 2, 3].includes(ports.length)) {
    throw new ConfigError(
      source,
      `invalid node ${
        JSON.stringify(text)
      }; expected [ID=]HOST[:PEER:CLIENT[:HTTP]], with IPv6 addresses in brackets`,
      { field: "nodes" },
    );
  }
  const [peer, client, http] = ports.length === 0 ? DEFAULT_PORTS : ports;
  return { id: Number(id), host, peer_port: peer, client_port: client, http_port: http };
}

/** A setting's value in the form that an override takes; undefined if it is unset or chosen at startup. */
export function readSetting(config: ClusterConfig, name: string): unknown {
  if (name === "cluster.election_timeout_ms") {
    return [config.electionTimeoutMs.min, config.electionTimeoutMs.max];
  }
  if (name === "nodes") {
    return config.nodes.map(({ id, host, peerPort, clientPort, httpPort }) =>
      [`${id}=${formatHost(host)}`, peerPort, clientPort, httpPort ?? []].flat().join(
        ":",
      )
    ).join();
  }
  const [table, key = ""] = name.split(".");
  const owner = table === "limits" || table === "tls" ? config[table] : config;
  const property = PROPERTIES[name] ?? key.replaceAll(/_(.)/g, (_, letter) => letter.toUpperCase());
  return Reflect.get(owner ?? {}, property);
}
