/**
 * Turns the text of a `cluster.toml` into a {@linkcode ClusterConfig}, or into an error that says what to change.
 *
 * @module
 */
import { MAX_NODE_ID } from "../../packraft/mod.ts";
import { plainHostOf } from "./addresses/host_normalization.ts";
import { isAnyAddress } from "./addresses/wildcard_address.ts";
import type { ClusterConfig, NodeAddress, TlsConfig } from "./cluster_config.ts";
import { ConfigError } from "./errors.ts";
import type { Table } from "./fields.ts";
import { limitsOf } from "./limits.ts";
import { SETTINGS } from "./settings.ts";
import { tomlRoot } from "./toml_root.ts";

const PRESETS = {
  /** These values were measured: `docs/internals/design/replication.md`. */
  production: { heartbeatMs: 90, lingerMs: 3_000, hasConsole: false, logsMessages: false, isPolite: false },
  /** Slow enough to read along: one heartbeat a second, and time to bet on the next leader. */
  classroom: {
    heartbeatMs: 1_000,
    electionTimeoutMs: { min: 5_000, max: 10_000 },
    lingerMs: 0,
    hasConsole: true,
    logsMessages: true,
    isPolite: true,
  },
} as const satisfies Readonly<Record<string, Preset>>;
const PRESET_NAMES = Object.keys(PRESETS) as (keyof typeof PRESETS)[];

/** The greatest number of nodes. With each further node, a write has to wait for more of them. */
export const MAX_NODES = 7;
/** A late or lost heartbeat must not start an election, so a timeout has to cover at least this many heartbeats. */
const MIN_HEARTBEATS_PER_ELECTION_TIMEOUT = 2.5;
/** What fits into an envelope and into a redirect. These are limits of packraft; a test compares them. */
export const MAX_CLUSTER_ID_BYTES = 64;
export const MAX_HOST_BYTES = 255;
const MAX_HEARTBEAT_MS = 10_000;
/** A node closes a connection after 5 s of silence. A message that was sent just then would be lost. */
const MAX_LINGER_MS = 4_000;
const MAX_ELECTION_TIMEOUT_MS = 600_000;
const MAX_PATH_BYTES = 4_096;

const MIB = 1024 * 1024;
const DEFAULT_SEGMENT_BYTES = 64 * MIB;
const DEFAULT_SNAPSHOT_AFTER_BYTES = 64 * MIB;
/** Smaller segments would be too many files. Larger ones would be freed too late. */
const SEGMENT_BYTES = { min: 4_096, max: 1024 * MIB, what: "a whole number of bytes" };
const SNAPSHOT_AFTER_BYTES = { min: 4_096, max: 1024 * 1024 * MIB, what: "a whole number of bytes" };
const DEFAULT_WATCH_HISTORY_BYTES = 8 * MIB;
const WATCH_HISTORY_BYTES = { min: MIB, max: 1024 * MIB, what: "a whole number of bytes" };
const PORT = { min: 1, max: 65_535, what: "a port" };

/**
 * Reads a configuration.
 *
 * @param source the name of the text in errors: the path of the file
 * @throws {ConfigError} for the first mistake, with its line
 */
export function parseClusterConfig(text: string, source: string): ClusterConfig {
  const root = tomlRoot(text, source);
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
    ? cluster.wholeNumber("heartbeat_ms", {
      min: 1,
      max: MAX_HEARTBEAT_MS,
      what: "a whole number of milliseconds",
    })
    : preset.heartbeatMs;
  return {
    source,
    clusterId: cluster.has("id") ? cluster.text("id", MAX_CLUSTER_ID_BYTES) : "drafty",
    idPin: cluster.has("expected_uid") ? cluster.clusterUid("expected_uid") : undefined,
    heartbeatMs,
    electionTimeoutMs: electionTimeoutOf(cluster, heartbeatMs, preset),
    lingerMs: cluster.has("linger_ms")
      ? cluster.wholeNumber("linger_ms", {
        min: 0,
        max: MAX_LINGER_MS,
        what: "a whole number of milliseconds",
      })
      : preset.lingerMs,
    hasConsole: cluster.has("console") ? cluster.flag("console") : preset.hasConsole,
    logsMessages: cluster.has("log_messages") ? cluster.flag("log_messages") : preset.logsMessages,
    isPolite: cluster.has("polite") ? cluster.flag("polite") : preset.isPolite,
    readFrom: cluster.has("read_from") ? cluster.oneOf("read_from", ["leader", "any"]) : "leader",
    tls: root.has("tls") ? tlsOf(root.table("tls")) : undefined,
    isInsecure: cluster.has("insecure") && cluster.flag("insecure"),
    tokensFile: access.has("tokens") ? access.text("tokens", MAX_PATH_BYTES) : undefined,
    limits: limitsOf(root.table("limits")),
    watchHistoryBytes: cluster.has("watch_history_bytes")
      ? cluster.wholeNumber("watch_history_bytes", WATCH_HISTORY_BYTES)
      : DEFAULT_WATCH_HISTORY_BYTES,
    storageDirectory: storage.has("directory") ? directoryOf(storage) : "data",
    segmentBytes: storage.has("segment_bytes")
      ? storage.wholeNumber("segment_bytes", SEGMENT_BYTES)
      : DEFAULT_SEGMENT_BYTES,
    snapshotAfterBytes: storage.has("snapshot_after_bytes")
      ? storage.wholeNumber("snapshot_after_bytes", SNAPSHOT_AFTER_BYTES)
      : DEFAULT_SNAPSHOT_AFTER_BYTES,
    nodes: nodesOf(root, source),
  };
}

function electionTimeoutOf(
  cluster: Table,
  heartbeatMs: number,
  { electionTimeoutMs: usual }: Preset,
): ClusterConfig["electionTimeoutMs"] {
  const key = "election_timeout_ms";
  const least = Math.ceil(heartbeatMs * MIN_HEARTBEATS_PER_ELECTION_TIMEOUT);
  // Without a value, the timeout follows from the heartbeat: for the default of 90 ms it is [225, 270].
  if (!cluster.has(key) && usual !== undefined && usual.min >= least) return usual;
  if (!cluster.has(key)) return { min: least, max: Math.ceil(heartbeatMs * 3) };
  const [min, max] = cluster.pair(key, {
    min: 1,
    max: MAX_ELECTION_TIMEOUT_MS,
    what: "a whole number of milliseconds",
  });
  if (min < least) {
    throw cluster.wrong(
      key,
      `starts below ${MIN_HEARTBEATS_PER_ELECTION_TIMEOUT} × heartbeat_ms; give a minimum of ${least} or more`,
    );
  }
  if (max <= min) {
    throw cluster.wrong(key, "leaves no room for chance; give a maximum above the minimum, best twice it");
  }
  return { min, max };
}

function directoryOf(storage: Table): string {
  const path = storage.text("directory", MAX_PATH_BYTES);
  // It would be made, and whoever removes it with "rm -r ~" removes far more.
  if (!/^~(\/|$)/.test(path)) return path;
  throw storage.wrong("directory", "begins with ~, which only a shell understands; give the whole path");
}

function tlsOf(table: Table): TlsConfig {
  table.allowOnly(Object.keys(SETTINGS.tls));
  const [given, missing] = table.has("cert") ? ["cert", "key"] : ["key", "cert"];
  if (table.has(given) && !table.has(missing)) {
    throw table.missing(
      missing,
      `a certificate and its key belong together: give the path of its ${missing} too`,
    );
  }
  return {
    ca: table.text("ca", MAX_PATH_BYTES),
    ...(table.has("cert")
      ? { cert: table.text("cert", MAX_PATH_BYTES), key: table.text("key", MAX_PATH_BYTES) }
      : {}),
    optional: table.has("optional") && table.flag("optional"),
  };
}

function nodesOf(root: Table, source: string): NodeAddress[] {
  const tables = root.tables("nodes");
  if (tables.length === 0) {
    throw new ConfigError(source, "there are no nodes; give at least one [[nodes]] table");
  }
  if (tables.length > MAX_NODES) {
    throw new ConfigError(source, `there are ${tables.length} nodes; give at most ${MAX_NODES}`);
  }
  const users = new Map<string, string>();
  const ids = new Map<number, string>();
  return tables.map((table) => {
    const node = nodeOf(table);
    const sameId = ids.get(node.id);
    if (sameId !== undefined) throw table.wrong("id", `is the id of ${sameId} too; give each node its own`);
    ids.set(node.id, table.path);
    const ports = { peer_port: node.peerPort, client_port: node.clientPort, http_port: node.httpPort };
    for (const [key, port] of Object.entries(ports)) {
      if (port === undefined) continue;
      const address = `${plainHostOf(node.host)} ${port}`;
      const user = users.get(address);
      if (user !== undefined) {
        throw table.wrong(key, `on ${node.host} is ${user} too; give each its own port`);
      }
      users.set(address, `${table.path}.${key}`);
    }
    return node;
  });
}

function nodeOf(table: Table): NodeAddress {
  table.allowOnly(Object.keys(SETTINGS.nodes));
  return {
    id: table.wholeNumber("id", { min: 1, max: MAX_NODE_ID, what: "a node id" }),
    host: findableHostOf(table),
    ...(table.has("listen") ? { listen: hostOf(table, "listen") } : {}),
    peerPort: table.wholeNumber("peer_port", PORT),
    clientPort: table.wholeNumber("client_port", PORT),
    ...(table.has("http_port") ? { httpPort: table.wholeNumber("http_port", PORT) } : {}),
  };
}

function findableHostOf(table: Table): string {
  const host = hostOf(table, "host");
  if (!isAnyAddress(host)) return host;
  throw table.wrong(
    "host",
    `is every address of a machine, so that each node would find itself there; give the one at which the others ` +
      `find it, and beside it listen = "${host}"`,
  );
}

function hostOf(table: Table, key: "host" | "listen"): string {
  const host = table.text(key, MAX_HOST_BYTES);
  if (/^[^:]+(:\d+){1,2}$/.test(host)) {
    throw table.wrong(
      key,
      "has a port in it; give the host alone and the ports as peer_port and client_port",
    );
  }
  const isName = /^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$/.test(host);
  const isIpv6 = /^[0-9A-Fa-f:.]+$/.test(host) && URL.canParse(`http://[${host}]`);
  // Systems fill in what is left out: 192.168.1 would be the machine 192.168.0.1.
  const isBadIpv4 = /^[\d.]+$/.test(host) && !isAnyAddress(host) &&
    !/^((25[0-5]|(2[0-4]|1?\d)?\d)(\.|$)){4}$/.test(host);
  if ((!isName && !isIpv6) || isBadIpv4) {
    throw table.wrong(
      key,
      'is no host name or IP address; give one such as "127.0.0.1" or "node1.example"',
    );
  }
  return host;
}

/** Groups of settings that belong together. A setting in the file overrides that of the preset. */
type Preset =
  & Pick<
    ClusterConfig,
    "heartbeatMs" | "lingerMs" | "hasConsole" | "logsMessages" | "isPolite"
  >
  & {
    /** By default the timeouts follow from the heartbeat. */
    readonly electionTimeoutMs?: ClusterConfig["electionTimeoutMs"];
  };
