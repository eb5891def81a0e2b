/**
 * Every key of `cluster.toml`, with its description. The parser accepts only these keys, and
 * `docs/reference/configuration.md` is generated from them.
 *
 * @module
 */

/** Markdown descriptions, by table and key. */
export const SETTINGS = {
  cluster: {
    id: "Cluster name. Nodes reject messages and data directories that belong to another cluster.",
    expected_uid:
      "Accept only the cluster with this UID (32 hex digits), and never bootstrap. Set it once the cluster is running.",
    bootstrap:
      'Whether empty nodes form a new cluster by themselves (`"auto"`) or wait for `drafty bootstrap` (`"manual"`). The default is `"auto"` only if every `host` is a loopback address.',
    preset:
      '`"production"` or `"classroom"`. Supplies the defaults for timing, `console`, `log_messages` and `polite`.',
    heartbeat_ms: "Interval between the leader's heartbeats.",
    election_timeout_ms:
      "Range of the randomized election timeout, which nodes lengthen while the cluster is slow. Defaults to 2.5 to 3 heartbeats, and must be at least 2.5.",
    linger_ms: "How long an idle peer connection stays open. 0 is one-shot mode: one connection per message.",
    read_from: 'Where clients send reads: `"leader"` or `"any"` node. Both are linearizable.',
    kv_failover:
      'Direct `Deno.openKv(url)` to another node, so that it survives the failure of either: `"always"`, `"never"`, or `"auto"` if the URL is the advertised address.',
    etcd_version:
      "The version that the etcd API reports, for programs that require a minimum. It changes no behavior.",
    watch_buffer_bytes:
      "Size of each node's watch buffer. Lets a watcher resume on another node without missing events.",
    console: "Allow console connections from the node's own host.",
    log_messages: "Log every message.",
    polite: "Use the courteous classroom wording.",
    insecure:
      "Let nodes listen on non-loopback addresses without TLS and tokens, and clients send tokens without TLS.",
  },
  access: {
    tokens: "Path of the token file, which is reloaded when it changes. Without it, authentication is off.",
  },
  tls: {
    ca: "Path of the trusted CA certificates. Required to enable TLS.",
    cert: "Path of the node's certificate. `{node}` expands to the node ID. Clients do not need it.",
    key: "Path of the node's private key. Required with `cert`.",
    optional:
      "If `true`, also allow plaintext connections. Use only while migrating a running cluster to TLS.",
    common_names:
      "If `true`, the HTTP port identifies a client certificate without a `drafty://` URI by its common name, as etcd does.",
  },
  limits: {
    memory_bytes:
      "Memory budget for connections, watches, requests and responses. The default depends on the available memory, and is between 120 and 2,600 MiB.",
    client_connections:
      "Maximum connections on the client port. The default depends on `memory_bytes` and the open file limit.",
    http_connections: "Maximum authenticated connections on the HTTP port, with the same default.",
    token_percent:
      "How much of each pool one non-admin token may hold, as a percentage of what the other tokens leave.",
  },
  storage: {
    directory: "Node N stores its data in `directory/N`.",
    quota_bytes:
      "Limit on the store's size in memory, including per-key overhead. The smallest among the voters applies. The default depends on the available memory.",
    segment_bytes: "Approximate size of a write-ahead log segment.",
    snapshot_after_bytes:
      "Log growth that triggers a snapshot and compaction. The size of the stored data applies if it is larger. A pause in writes can trigger one sooner.",
  },
  nodes: {
    id: "Unique node ID. Required.",
    host: "Host name or IP address advertised to peers and clients. Required.",
    listen: 'Address to bind to, such as `"0.0.0.0"`. Defaults to `host`.',
    peer_port: "Port for Raft traffic. Required.",
    client_port: "Port for clients. Required.",
    http_port:
      "Port for the JSON, Deno KV and etcd APIs, health checks, metrics and the dashboard. Without it, HTTP is off.",
  },
} as const;
