/**
 * A built-in copy of `cluster.toml`, so that the executable runs without other files. A test keeps the two
 * equal.
 *
 * @module
 */

/** The label for the built-in configuration in errors and startup logs. */
export const DEFAULT_CLUSTER_SOURCE = "the built-in cluster.toml";

/** The default configuration as TOML: three nodes on localhost. */
export const DEFAULT_CLUSTER_TOML =
  `# Cluster configuration, shared by all nodes and clients. docs/reference/configuration.md lists every setting.
# drafty uses a built-in copy of this file when there is no ./cluster.toml and no --config option.

[cluster]
# Cluster name. Nodes reject messages and data directories that belong to another cluster.
id = "drafty"

# Unless every host below is a loopback address, empty nodes wait for "drafty bootstrap", so that unmounted
# volumes cannot start a second cluster. To choose for yourself: bootstrap = "manual"

# A cluster gets a random UID at bootstrap, shown by "drafty status". To tell clusters with the same name apart,
# pin it afterwards: expected_uid = "32 hex digits"

# Interval between the leader's heartbeats.
heartbeat_ms = 90

# A follower starts an election after a random time in this range without contact from a leader. The minimum
# must be at least 2.5 times heartbeat_ms, so that one late heartbeat does not trigger an election.
election_timeout_ms = [225, 270]

# How long an idle peer connection stays open, at most 4000. 0 is one-shot mode: connect, send, close.
linger_ms = 3000

# Where clients send reads: to the "leader" or to "any" node. Reads are linearizable either way.
read_from = "leader"

# Direct Deno.openKv(url) to another node, so that it survives the failure of either: "always", "never", or
# "auto" if the URL is the advertised address.
kv_failover = "auto"

# Size of each node's watch buffer. Lets a watcher resume on another node without missing events.
# The default holds about 30,000 changes of 256 bytes: watch_buffer_bytes = 8388608

# Enables "drafty console" from the node's own host. The console shows client data and can make a leader step down.
console = false

# A node won't listen on non-loopback addresses until TLS and tokens are configured. To override this on a
# trusted network: insecure = true

# Defaults for the settings that this file omits. "classroom" slows the cluster down and logs every message;
# remove the timing and console settings above to use it (docs/learn/classroom.md).
preset = "production"

# To enable TLS, run "drafty cert init" and then "drafty cert node 1", which prints the [tls] table to add here.

[access]
# Authentication is off until a token file is configured. "drafty token add NAME --role read" creates the file
# and adds the setting. Nodes reload the file when it changes: tokens = "tokens.toml"

# Connection, memory and request limits go in a [limits] table.

[storage]
# Node N stores its data in directory/N, relative to this file. --data overrides this.
directory = "data"

# Approximate size of a write-ahead log segment. A segment is deleted once a snapshot covers it.
segment_bytes = 67108864

# A node takes a snapshot once its log has grown by this much, or by the size of the stored data if that is larger.
snapshot_after_bytes = 67108864

# One [[nodes]] table per node, at most 7. Use an odd number: 3 nodes tolerate 1 failure, and 5 tolerate 2.
# \`host\` is the advertised address. \`peer_port\` carries Raft traffic and \`client_port\` serves clients. The optional
# \`http_port\` serves the JSON, Deno KV and etcd APIs, health checks, metrics and the dashboard. To bind to an
# address other than \`host\`, as in a container, add: listen = "0.0.0.0"

[[nodes]]
id = 1
host = "127.0.0.1"
peer_port = 8001
client_port = 9001
http_port = 9101

[[nodes]]
id = 2
host = "127.0.0.1"
peer_port = 8002
client_port = 9002
http_port = 9102

[[nodes]]
id = 3
host = "127.0.0.1"
peer_port = 8003
client_port = 9003
http_port = 9103
`;
