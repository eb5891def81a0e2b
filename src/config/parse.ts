/**
 * Parses and validates `cluster.toml`.
 *
 * @module
 */
import { isLoopbackHost, MAX_CLUSTER_ID_BYTES, MAX_HOST_BYTES, MAX_NODE_ID } from "../../packraft/mod.ts";
import { normalizeHost } from "./addresses/host_normalization.ts";
import { isWildcardAddress } from "./addresses/wildcard_address.ts";
import type { ClusterConfig, NodeAddress, TlsConfig } from "./cluster_config.ts";
import { ConfigError } from "./errors.ts";
import type { Table } from "./fields.ts";
import { parseLimits } from "./limits.ts";
import { SETTINGS } from "./settings.ts";
import { tomlRoot } from "./toml_root.ts";

const PRESETS = {
  /** See `docs/internals/design/replication.md` for the reasons behind these values. */
  production: { heartbeatMs: 90, lingerMs: 3_000, consoleEnabled: false, logMessages: false, polite: false },
  /** Slow enough to follow heartbeats and elections by eye. */
  classroom: {
    heartbeatMs: 1_000,
    electionTimeoutMs: { min: 5_000, max: 10_000 },
    lingerMs: 0,
    consoleEnabled: true,
    logMessages: true,
    polite: true,
  },
} as const satisfies Readonly<Record<string, Preset>>;
const PRESET_NAMES = Object.keys(PRESETS) as (keyof typeof PRESETS)[];

/** The maximum cluster size. Larger quorums make writes slower. */
export const MAX_NODES = 7;
/**
 * The lowest allowed ratio of the election timeout to the heartbeat interval. It keeps a single late or lost
 * heartbeat from triggering an election.
 */
const MIN_HEARTBEATS_PER_ELECTION_TIMEOUT = 2.5;
const MAX_HEARTBEAT_MS = 10_000;
/**
 * The highest allowed `linger_ms`, the time for which an idle peer connection stays open. It is below the
 * receiver's 5 s idle timeout, because a message that races with the receiver's close is lost.
 */
const MAX_LINGER_MS = 4_000;
const MAX_ELECTION_TIMEOUT_MS = 600_000;
const MAX_PATH_BYTES = 4_096;
/** The version that the etcd API reports by default. It is the etcd release that drafty is compared with. */
const DEFAULT_ETCD_VERSION = "3.5.30";

const MIB = 1024 * 1024;
const DEFAULT_SEGMENT_BYTES = 64 * MIB;
const DEFAULT_SNAPSHOT_AFTER_BYTES = 64 * MIB;
const QUOTA_BYTES = { min: 1_024, max: 2 ** 40, typeName: "an integer number of bytes" };
/**
 * The valid range of the log segment size. Smaller segments mean too many files; larger ones delay reclaiming
 * disk space.
 */
const SEGMENT_BYTES = { min: 4_096, max: 1024 * MIB, typeName: "an integer number of bytes" };
const SNAPSHOT_AFTER_BYTES = { min: 4_096, max: 1024 * 1024 * MIB, typeName: "an integer number of bytes" };
const DEFAULT_WATCH_BUFFER_BYTES = 8 * MIB;
const WATCH_BUFFER_BYTES = { min: MIB, max: 1024 * MIB, typeName: "an integer number of bytes" };
const PORT = { min: 1, max: 65_535, typeName: "a port" };

/**
 * Parses and validates a TOML configuration, filling in defaults.
 *
 * @example
 * ```ts
 * import { parseClusterConfig } from "@drafty/drafty";
 *
 * const toml = 'nodes = [{ id = 1, host = "127.0.0.1", peer_port = 8001, client_port = 9001 }]';
 * console.log(parseClusterConfig(toml, "example.toml").heartbeatMs); // 90
 * ```
 *
 * @param source the file path or label to show in errors
 * @throws {ConfigError} for the first invalid setting, with its line number
 */
export function parseClusterConfig(text: string, source: string): ClusterConfig {
  return parseRoot(tomlRoot(text, source), source);
}

export function parseRoot(root: Table, source: string): ClusterConfig {
  root.allowOnly(Object.keys(SETTINGS));

  const cluster = root.table("cluster");
  cluster.allowOnly(Object.keys(SETTINGS.cluster));
  const preset: Preset =
    PRESETS[cluster.has("preset") ? cluster.oneOf("preset", PRESET_NAMES) : "production"];
  const access = root.table("access");
  access.allowOnly(Object.keys(SETTINGS.access));
  const storage = root.table("storage");
  storage.allowOnly(Object.keys(SETTINGS.storage));
  const heartbeatMs = cluster.has("heartbeat_ms")
    ? cluster.integer("heartbeat_ms", {
      min: 1,
      max: MAX_HEARTBEAT_MS,
      typeName: "an integer number of milliseconds",
    })
    : preset.heartbeatMs;
  const config = {
    source,
    clusterId: cluster.has("id") ? cluster.text("id", MAX_CLUSTER_ID_BYTES) : "drafty",
    expectedUid: cluster.has("expected_uid") ? cluster.clusterUid("expected_uid") : undefined,
    heartbeatMs,
    electionTimeoutMs: parseElectionTimeout(cluster, heartbeatMs, preset),
    lingerMs: cluster.has("linger_ms")
      ? cluster.integer("linger_ms", {
        min: 0,
        max: MAX_LINGER_MS,
        typeName: "an integer number of milliseconds",
      })
      : preset.lingerMs,
    consoleEnabled: cluster.has("console") ? cluster.flag("console") : preset.consoleEnabled,
    logMessages: cluster.has("log_messages") ? cluster.flag("log_messages") : preset.logMessages,
    polite: cluster.has("polite") ? cluster.flag("polite") : preset.polite,
    readFrom: cluster.has("read_from") ? cluster.oneOf("read_from", ["leader", "any"]) : "leader",
    kvFailover: cluster.has("kv_failover")
      ? cluster.oneOf("kv_failover", ["auto", "always", "never"])
      : "auto",
    etcdVersion: cluster.has("etcd_version") ? parseEtcdVersion(cluster) : DEFAULT_ETCD_VERSION,
    tls: root.has("tls") ? parseTls(root.table("tls")) : undefined,
    insecure: cluster.has("insecure") && cluster.flag("insecure"),
    tokensFile: access.has("tokens") ? access.text("tokens", MAX_PATH_BYTES) : undefined,
    limits: parseLimits(root.table("limits")),
    watchBufferBytes: cluster.has("watch_buffer_bytes")
      ? cluster.integer("watch_buffer_bytes", WATCH_BUFFER_BYTES)
      : DEFAULT_WATCH_BUFFER_BYTES,
    storageDirectory: storage.has("directory") ? parseDirectory(storage) : "data",
    segmentBytes: storage.has("segment_bytes")
      ? storage.integer("segment_bytes", SEGMENT_BYTES)
      : DEFAULT_SEGMENT_BYTES,
    snapshotAfterBytes: storage.has("snapshot_after_bytes")
      ? storage.integer("snapshot_after_bytes", SNAPSHOT_AFTER_BYTES)
      : DEFAULT_SNAPSHOT_AFTER_BYTES,
    ...(storage.has("quota_bytes") && { quotaBytes: storage.integer("quota_bytes", QUOTA_BYTES) }),
    nodes: parseNodes(root, source),
  } as const;
  const isLocal = config.nodes.every(({ host }) => isLoopbackHost(host));
  const bootstrap = cluster.has("bootstrap") ? cluster.oneOf("bootstrap", ["auto", "manual"]) : undefined;
  return { ...config, bootstrap: bootstrap ?? (isLocal ? "auto" : "manual") };
}

function parseElectionTimeout(
  cluster: Table,
  heartbeatMs: number,
  { electionTimeoutMs: defaultValue }: Preset,
): ClusterConfig["electionTimeoutMs"] {
  const key = "election_timeout_ms";
  const minimum = Math.ceil(heartbeatMs * MIN_HEARTBEATS_PER_ELECTION_TIMEOUT);
  // The default is the preset's timeout. If that is missing or too short for this heartbeat, use 2.5 to 3
  // heartbeats: [225, 270] for a heartbeat of 90 ms.
  if (!cluster.has(key) && defaultValue !== undefined && defaultValue.min >= minimum) return defaultValue;
  if (!cluster.has(key)) return { min: minimum, max: Math.ceil(heartbeatMs * 3) };
  const [min, max] = cluster.integerPair(key, {
    min: 1,
    max: MAX_ELECTION_TIMEOUT_MS,
    typeName: "an integer number of milliseconds",
  });
  if (min < minimum) {
    throw cluster.invalid(
      key,
      `starts below ${MIN_HEARTBEATS_PER_ELECTION_TIMEOUT} × heartbeat_ms; the minimum must be at least ${minimum}`,
    );
  }
  if (max <= min) {
    throw cluster.invalid(
      key,
      "cannot be randomized; the maximum must exceed the minimum, ideally by a factor of 2",
    );
  }
  return { min, max };
}

function parseEtcdVersion(cluster: Table): string {
  const version = cluster.raw("etcd_version");
  if (typeof version === "string" && /^3(\.\d{1,4}){2}$/.test(version)) return version;
  throw cluster.invalid(
    "etcd_version",
    `must have the form 3.MINOR.PATCH, such as "${DEFAULT_ETCD_VERSION}"`,
  );
}

function parseDirectory(storage: Table): string {
  const path = storage.text("directory", MAX_PATH_BYTES);
  // Reject a leading "~". It would create a directory named "~", which invites a disastrous "rm -r ~".
  if (!/^~(\/|$)/.test(path)) return path;
  throw storage.invalid("directory", "starts with ~, which only a shell expands; use an absolute path");
}

function parseTls(table: Table): TlsConfig {
  table.allowOnly(Object.keys(SETTINGS.tls));
  const [given, missing] = table.has("cert") ? ["cert", "key"] : ["key", "cert"];
  if (table.has(given) && !table.has(missing)) {
    throw table.missing(
      missing,
      "cert and key must be set together",
    );
  }
  return {
    ca: table.text("ca", MAX_PATH_BYTES),
    ...(table.has("cert")
      ? { cert: table.text("cert", MAX_PATH_BYTES), key: table.text("key", MAX_PATH_BYTES) }
      : {}),
    optional: table.has("optional") && table.flag("optional"),
    commonNames: table.has("common_names") && table.flag("common_names"),
  };
}

function parseNodes(root: Table, source: string): NodeAddress[] {
  const tables = root.tables("nodes");
  if (tables.length === 0) {
    throw new ConfigError(source, "no nodes configured; add at least one [[nodes]] table");
  }
  if (tables.length > MAX_NODES) {
    throw new ConfigError(source, `too many nodes: ${tables.length}; the limit is ${MAX_NODES}`);
  }
  const users = new Map<string, string>();
  const ids = new Map<number, string>();
  return tables.map((table) => {
    const node = parseNode(table);
    const sameId = ids.get(node.id);
    if (sameId !== undefined) {
      throw table.invalid("id", `is already used by ${sameId}; node IDs must be unique`);
    }
    ids.set(node.id, table.path);
    const ports = { peer_port: node.peerPort, client_port: node.clientPort, http_port: node.httpPort };
    for (const [key, port] of Object.entries(ports)) {
      if (port === undefined) continue;
      const address = `${normalizeHost(node.host)} ${port}`;
      const user = users.get(address);
      if (user !== undefined) {
        throw table.invalid(key, `on ${node.host} conflicts with ${user}; use a different port`);
      }
      users.set(address, `${table.path}.${key}`);
    }
    return node;
  });
}

function parseNode(table: Table): NodeAddress {
  table.allowOnly(Object.keys(SETTINGS.nodes));
  return {
    id: table.integer("id", { min: 1, max: MAX_NODE_ID, typeName: "a node id" }),
    host: parseAdvertisedHost(table),
    ...(table.has("listen") ? { listen: parseHost(table, "listen") } : {}),
    peerPort: table.integer("peer_port", PORT),
    clientPort: table.integer("client_port", PORT),
    ...(table.has("http_port") ? { httpPort: table.integer("http_port", PORT) } : {}),
  };
}

function parseAdvertisedHost(table: Table): string {
  const host = parseHost(table, "host");
  if (!isWildcardAddress(host)) return host;
  throw table.invalid(
    "host",
    `is a wildcard address; use one that other nodes can reach, and add listen = "${host}"`,
  );
}

function parseHost(table: Table, key: "host" | "listen"): string {
  const host = table.text(key, MAX_HOST_BYTES);
  if (/^[^:]+(:\d+){1,2}$/.test(host)) {
    throw table.invalid(
      key,
      "must not include a port; use peer_port and client_port",
    );
  }
  const isName = /^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$/.test(host);
  const isIpv6 = /^[0-9A-Fa-f:.]+$/.test(host) && URL.canParse(`http://[${host}]`);
  // Reject abbreviated IPv4 addresses, which resolvers expand: 192.168.1 would mean 192.168.0.1.
  const isBadIpv4 = /^[\d.]+$/.test(host) && !isWildcardAddress(host) &&
    !/^((25[0-5]|(2[0-4]|1?\d)?\d)(\.|$)){4}$/.test(host);
  if ((!isName && !isIpv6) || isBadIpv4) {
    throw table.invalid(
      key,
      'must be a host name or IP address, such as "127.0.0.1" or "node1.example"',
    );
  }
  return host;
}

/** A named set of defaults, which explicit settings override. */
type Preset =
  & Pick<
    ClusterConfig,
    "heartbeatMs" | "lingerMs" | "consoleEnabled" | "logMessages" | "polite"
  >
  & {
    /** Derived from the heartbeat interval if omitted. */
    readonly electionTimeoutMs?: ClusterConfig["electionTimeoutMs"];
  };
