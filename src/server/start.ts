/**
 * Starts a node on this machine.
 *
 * @module
 */
import { offerNativeCrc32 } from "../../packraft/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import {
  type BareNode,
  type BareNodeOptions,
  isLoopback,
  knownAddresses,
  LocalPort,
  type Log,
  Node,
  type NodeAddresses,
  type NodeCertificate,
  type NodeEnd,
  type NodeOptions,
} from "../node/mod.ts";
import {
  familiesOf,
  familiesOfTraffic,
  type Family,
  gauge,
  MeasuredReplica,
  type NodeFigures,
  NodeMetrics,
  paceReportsOf,
  TracedReplica,
} from "../observability/metrics/mod.ts";
import {
  closePorts,
  DenoPlatform,
  denoTracer,
  holderOf,
  hostFactsOf,
  lineLog,
  ListenError,
  machineBytes,
  type OpenPorts,
  openPorts,
  PortInUseError,
  systemLookup,
} from "../platform/deno/mod.ts";
import type { MemberAddress } from "../raft/mod.ts";

/**
 * Starts a node on this machine: recovers its log, then listens.
 *
 * @throws {DraftyError} with a code and a one-line message, for a wrong configuration, data directory or identity, for
 * corruption, and for a port that is in use
 */
export async function startNode(options: BareNodeOptions): Promise<BareNode> {
  // Imported here because it loads more slowly than all that a command without a node needs.
  offerNativeCrc32((await import("node:zlib")).crc32);
  const log = options.log ?? lineLog();
  const tell: Log = (sentence, details) => log(`node ${options.node} ${sentence}`, details);
  const tls = await tlsDoorOf(options, tell);
  const platform = new DenoPlatform(tls?.open);
  const end = Promise.withResolvers<NodeEnd>();
  const approve = (addresses: readonly string[]) => requireProtection(addresses, options.config);
  const open = (address: MemberAddress) => openPorts(address, tell, systemLookup, tls?.makePort, approve);
  const insecurity = insecurityOf(options.config);
  if (insecurity !== undefined) log(`node ${options.node} is ${insecurity}`, { level: "warn" });
  let ports: OpenPorts | undefined;
  let node: Node | undefined;
  try {
    // Ports are opened before files, so that a second start of the same node fails without touching its data.
    const known = knownAddresses(options, platform.files);
    ports = known && await openKnownPorts(options, known, open);
    const hostFacts = await hostFactsOf(
      options.dataDirectory,
      () => [insecurity, tls?.warning].filter((warning) => warning !== undefined),
    );
    const now = () => platform.now();
    const tracer = denoTracer();
    const outgoing = { headers: undefined };
    const metrics = new NodeMetrics({
      now,
      wallNow: () => platform.wallNow(),
      requestCounts: () => node?.inside.narrator.requestCounts ?? [],
    });
    node = new Node(options, {
      platform,
      makeReplica: (...parts) => {
        return tracer === undefined
          ? new MeasuredReplica(metrics, now, ...parts)
          : new TracedReplica({ tracer, outgoing }, metrics, now, ...parts);
      },
      outgoing,
      log,
      addresses: known,
      hostFacts,
      paces: () => paceReportsOf(metrics.recent),
      machineBytes: machineBytes(),
      ended: (ended) => {
        tls?.close();
        void platform.files.whenRemoved().then(() => end.resolve(ended));
      },
    });
    ports ??= await open(node.address);
    const client = new LocalPort(ports.client, platform);
    node.listenAt({ peer: ports.peer, client });
    const { inside } = node;
    const traffic = { peer: [ports.peer.traffic, platform.traffic], client: [ports.client.traffic] };
    const figures = {
      recent: metrics.recent,
      doors: inside.doors,
      memory: inside.memory,
      families: () => [
        ...familiesOf(inside, metrics),
        ...familiesOfTraffic(traffic),
        ...(tls === undefined ? [] : [certificateEnd(tls.endsMs)]),
      ],
    };
    return runningNode(node, client, end.promise, figures, tls);
  } catch (error) {
    if (ports !== undefined) closePorts(ports);
    node?.letGo();
    tls?.close();
    throw error;
  }
}

/** Imported here because it loads slowly, and most nodes in tests and on one machine do without. */
async function tlsDoorOf({ config, node }: NodeOptions, tell: Log) {
  const { tls, clusterId } = config;
  if (tls === undefined) return undefined;
  const { TlsDoor } = await import("../platform/deno/tls/tls_transport.ts");
  return new TlsDoor({ tls, clusterId, node, tell });
}

function certificateEnd(endsMs: number): Family {
  return gauge(
    "drafty_certificate_expiration_timestamp_seconds",
    "Unix time at which the node's certificate or its CA expires, whichever is earlier.",
    endsMs / 1_000,
  );
}

/** The node in the form that callers get. */
function runningNode(
  node: Node,
  clientPort: LocalPort,
  ended: Promise<NodeEnd>,
  figures: NodeFigures,
  certificate: NodeCertificate | undefined,
): BareNode {
  return {
    certificate,
    ended,
    figures,
    connect: () => clientPort.connect(),
    logMessages(isWanted) {
      node.inside.narrator.isVerbose = isWanted;
    },
    get address() {
      return node.address;
    },
    get isWatched() {
      return node.isWatched;
    },
    async stop() {
      node.stop();
      await ended;
    },
  };
}

/** Opens the ports, if the address is known before the directory is opened. */
async function openKnownPorts(
  { node, dataDirectory }: NodeOptions,
  { listensAt }: NodeAddresses,
  open: (address: MemberAddress) => Promise<OpenPorts>,
): Promise<OpenPorts> {
  try {
    return await open(listensAt);
  } catch (error) {
    // If this very node has the ports, its directory is in use too. Another port would be wrong advice.
    const holder = error instanceof PortInUseError ? holderOf(dataDirectory) : undefined;
    if (holder === undefined) throw error;
    throw new ListenError(
      `node ${node} runs already: data directory ${dataDirectory} is in use ${holder}`,
      "alreadyRuns",
    );
  }
}

type Protection = Pick<ClusterConfig, "isInsecure" | "tls" | "tokensFile">;

/** "without TLS and without tokens": what a cluster does without; undefined if it has both. */
function missingIn({ tls, tokensFile }: Protection): string | undefined {
  const missing = [
    // Whoever may do without TLS will.
    ...(tls === undefined || tls.optional ? ["without TLS"] : []),
    ...(tokensFile === undefined ? ["without tokens"] : []),
  ];
  return missing.length === 0 ? undefined : missing.join(" and ");
}

// Who can reach a node, and what stands between them and its data. On loopback only this machine does. Anywhere else a
// node wants TLS and tokens, unless its operator says that he knows better.

/** @throws {ListenError} if others could reach the node at these addresses, and nothing would stop them */
function requireProtection(addresses: readonly string[], protection: Protection): void {
  const exposed = addresses.find((address) => !isLoopback(address));
  const missing = missingIn(protection);
  if (exposed === undefined || missing === undefined || protection.isInsecure) return;
  throw new ListenError(
    `the node would listen at ${exposed}, where other machines may reach it, ${missing}: they could read and change ` +
      "everything",
    "exposed",
  );
}

/** What people should know about a node that is insecure on purpose; undefined for any other. */
function insecurityOf(protection: Protection): string | undefined {
  const missing = missingIn(protection);
  if (!protection.isInsecure || missing === undefined) return undefined;
  return `insecure on purpose, ${missing}; whoever reaches the ports can read and change everything`;
}
