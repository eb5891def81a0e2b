/**
 * Starts a node on the Deno platform, without the HTTP gateway.
 *
 * @module
 */
import { registerNativeCrc32 } from "../../../packraft/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import {
  type BareNode,
  type BareNodeOptions,
  LocalPort,
  Node,
  type NodeAddresses,
  type NodeExit,
  type NodeOptions,
  resolveNodeAddresses,
} from "../mod.ts";
import { isLoopback } from "../../runtime/mod.ts";
import type { Log } from "../../observability/console/mod.ts";
import {
  collectMetrics,
  type Family,
  gauge,
  NodeMetrics,
  trafficFamilies,
  WriteTracer,
} from "../../observability/metrics/mod.ts";
import {
  closePorts,
  createDenoTracer,
  createLineLog,
  DenoPlatform,
  findLockHolder,
  getProcessLimits,
  type HostMonitor,
  ListenError,
  openHttpPort,
  type OpenPorts,
  openPorts,
  PortInUseError,
  startHostMonitor,
  systemLookup,
} from "../../runtime/deno/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import { nodeList } from "../../replica/mod.ts";

/**
 * Recovers the data directory, then serves the peer and client ports.
 *
 * @throws {DraftyError} if the configuration is invalid, the data directory is unusable or belongs to another
 * node, or a port is in use
 */
export async function startBareNode(options: BareNodeOptions): Promise<BareNode> {
  // Imported lazily: it takes longer to load than everything that a client command needs.
  registerNativeCrc32((await import("node:zlib")).crc32);
  const log = options.log ?? createLineLog();
  const nodeLog: Log = (message, details) => log(`node ${options.node} ${message}`, details);
  logMemoryLimit(nodeLog);
  const tls = await createTlsTransport(options, nodeLog);
  const platform = new DenoPlatform(tls?.dial);
  const exit = Promise.withResolvers<NodeExit>();
  const approve = (addresses: readonly string[]) => requireProtection(addresses, options.config);
  const open = (address: MemberAddress) =>
    openPorts(address, nodeLog, systemLookup, tls?.createPort, approve);
  const insecureWarning = getInsecureWarning(options.config);
  if (insecureWarning !== undefined) log(`node ${options.node} is ${insecureWarning}`, { level: "warn" });
  let ports: OpenPorts | undefined;
  let node: Node | undefined;
  let monitor: HostMonitor | undefined;
  try {
    // Bind ports before opening files, so that starting a node twice fails without touching its data.
    const known = resolveNodeAddresses(options, platform.files);
    ports = known && await openKnownPorts(options, known, open);
    const tokenHealth = () => ({
      mismatchedPeers: node?.peersWithOtherTokens ?? [],
      hasReloadFailed: options.access?.hasReloadFailed ?? false,
    });
    monitor = await startHostMonitor(
      options.dataDirectory,
      () =>
        [insecureWarning, tls?.warning, ...formatTokenWarnings(tokenHealth()), ...getPoolWarnings(node)]
          .filter((warning) => warning !== undefined),
    );
    const now = () => platform.now();
    const tracer = createDenoTracer();
    const metrics = new NodeMetrics({
      now,
      wallNow: () => platform.wallNow(),
      requestCounts: () => node?.internals.messageLogger.requestCounts ?? [],
    });
    node = new Node(options, {
      platform,
      metrics,
      tracer: tracer && new WriteTracer(tracer, options.node),
      log,
      addresses: known,
      hostInfo: monitor.sample,
      hostMemoryBytes: getProcessLimits().memoryBytes,
      openFileLimit: getProcessLimits().openFiles,
      residentBytes: () => Deno.memoryUsage().rss,
      stopTimeoutMs: 20_000, // enough for fsyncs that take seconds, and less than the 30 s that Kubernetes allows
      onExit: (exited) => {
        tls?.close();
        monitor?.stop();
        exit.resolve(exited);
      },
    });
    await monitor.measureFreeSpace();
    ports ??= await open(node.address);
    const client = new LocalPort(ports.client, platform);
    const { internals, capacity } = node;
    nodeLog(describeCapacity(capacity), { level: "info", fields: { event: "capacity" } });
    node.listen({ peer: ports.peer, client });
    const traffic = { peer: [ports.peer.traffic, platform.traffic], client: [ports.client.traffic] };
    const metricsSource = {
      recent: metrics.recent,
      listeners: internals.listeners,
      memory: internals.memory,
      report: () => internals.replica.status(),
      families: () => [
        ...collectMetrics(internals, metrics),
        ...trafficFamilies(traffic),
        ...collectTokenMetrics(tokenHealth()),
        ...(tls === undefined ? [] : [certificateExpiryGauge(tls.expiresAtMs)]),
      ],
    };
    options.watchStatus?.(() => readStatus(internals));
    const { host } = node.address;
    return createNodeHandle(node, {
      platform,
      certificate: tls,
      exited: exit.promise,
      metrics: metricsSource,
      local: node.local,
      capacity,
      connect: (as) => client.connect(as),
      openHttpPort: (port) => openHttpPort(host, port, nodeLog, tls?.createHttpsPort(capacity.limits)),
    });
  } catch (error) {
    if (ports !== undefined) closePorts(ports);
    node?.releaseDirectory();
    monitor?.stop();
    tls?.close();
    throw error;
  }
}

/** Imports the TLS code lazily: it loads slowly, and most test and local nodes don't need it. */
async function createTlsTransport({ config, node }: NodeOptions, nodeLog: Log) {
  const { tls, clusterId } = config;
  if (tls === undefined) return undefined;
  const { TlsTransport } = await import("../../runtime/deno/tls/tls_transport.ts");
  return new TlsTransport({ tls, clusterId, node, log: nodeLog });
}

function readStatus({ replica }: Node["internals"]) {
  return { ...replica.status(), writeCount: replica.store.appliedWriteCount };
}

/** The other pools fill up briefly in any burst. */
function getPoolWarnings(node: Node | undefined): (string | undefined)[] {
  return [node?.capacity.connections.warning, node?.capacity.watches.warning];
}

function logMemoryLimit(log: Log): void {
  const { memoryMessage, isMemoryLimitUnreadable: unreadable } = getProcessLimits();
  log(memoryMessage, {
    level: "info",
    fields: { event: "memory_limit", ...(unreadable && { unreadable }) },
  });
}

function describeCapacity({ limits, pools }: BareNode["capacity"]): string {
  const { connections, clientConnections, httpConnections } = limits;
  const totalBytes = Object.values(pools).reduce((sum, bytes) => sum + bytes);
  return `allows ${connections} connections (client port: ${Math.min(connections, clientConnections)}, ` +
    `HTTP port: ${Math.min(connections, httpConnections)}, ` +
    `open file limit: ${getProcessLimits().openFiles || "unknown"}); ` +
    `limits.memory_bytes is ${totalBytes}, with ${pools.watchBytes} B for watches`;
}

function certificateExpiryGauge(expiresAtMs: number): Family {
  return gauge(
    "drafty_certificate_expiration_timestamp_seconds",
    "Unix time at which the node's certificate or its CA expires, whichever is earlier.",
    expiresAtMs / 1_000,
  );
}

function createNodeHandle(
  node: Node,
  parts: Omit<BareNode, "logMessages" | "address" | "isConsoleAttached" | "stop">,
): BareNode {
  return {
    ...parts,
    logMessages(enabled) {
      node.internals.messageLogger.isVerbose = enabled;
    },
    get address() {
      return node.address;
    },
    get isConsoleAttached() {
      return node.isConsoleAttached;
    },
    async stop() {
      node.stop();
      await parts.exited;
    },
  };
}

/** Binds the ports before the data directory is opened. */
async function openKnownPorts(
  { node, dataDirectory }: NodeOptions,
  { listenAddress }: NodeAddresses,
  open: (address: MemberAddress) => Promise<OpenPorts>,
): Promise<OpenPorts> {
  try {
    return await open(listenAddress);
  } catch (error) {
    // If the directory is locked too, this node is already running, and suggesting another port would
    // mislead.
    const holder = error instanceof PortInUseError ? findLockHolder(dataDirectory) : undefined;
    if (holder === undefined) throw error;
    throw new ListenError(
      `node ${node} is already running: data directory ${dataDirectory} is in use ${holder}`,
      "alreadyRunning",
    );
  }
}

type SecurityConfig = Pick<ClusterConfig, "insecure" | "tls" | "tokensFile">;

/** Returns a phrase such as "without TLS and without tokens", or undefined if both are enforced. */
function describeMissingProtection({ tls, tokensFile }: SecurityConfig): string | undefined {
  const missing = [
    // Optional TLS is no protection, since an attacker can decline it.
    ...(tls === undefined || tls.optional ? ["without TLS"] : []),
    ...(tokensFile === undefined ? ["without tokens"] : []),
  ];
  return missing.length === 0 ? undefined : missing.join(" and ");
}

/**
 * Non-loopback addresses require TLS and tokens, unless the operator has opted into insecure mode.
 *
 * @throws {ListenError} with code `exposed`
 */
function requireProtection(addresses: readonly string[], security: SecurityConfig): void {
  const exposed = addresses.find((address) => !isLoopback(address));
  const missing = describeMissingProtection(security);
  if (exposed === undefined || missing === undefined || security.insecure) return;
  throw new ListenError(
    `refusing to listen on ${exposed} ${missing}: other hosts could read and modify all data`,
    "exposed",
  );
}

/** Returns a warning if the node is unprotected because of insecure mode. */
function getInsecureWarning(security: SecurityConfig): string | undefined {
  const missing = describeMissingProtection(security);
  if (!security.insecure || missing === undefined) return undefined;
  return `running in insecure mode, ${missing}; anyone who can reach its ports can read and modify all data`;
}

/** Token files that differ between nodes or cannot be reloaded, for warnings and metrics. */
interface TokenHealth {
  readonly mismatchedPeers: readonly number[];
  readonly hasReloadFailed: boolean;
}

function formatTokenWarnings({ mismatchedPeers, hasReloadFailed }: TokenHealth): string[] {
  const warnings = [];
  // Only the log has the reason, because it quotes the file and any token may read the status.
  if (hasReloadFailed) {
    warnings.push(
      "the changed token file could not be loaded, so the previous tokens still apply; see the node's log",
    );
  }
  if (mismatchedPeers.length > 0) {
    warnings.push(
      `token file differs from that of ${nodeList(mismatchedPeers)}; copy the current file to every node`,
    );
  }
  return warnings;
}

function collectTokenMetrics({ mismatchedPeers, hasReloadFailed }: TokenHealth): Family[] {
  return [
    gauge(
      "drafty_token_file_mismatched_peers",
      "Peers in contact with this node that have loaded different tokens.",
      mismatchedPeers.length,
    ),
    gauge(
      "drafty_token_file_reload_failed",
      "1 while the changed token file cannot be loaded.",
      Number(hasReloadFailed),
    ),
  ];
}
