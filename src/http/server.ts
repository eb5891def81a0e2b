/**
 * Opens the HTTP port of a node, with all that stands behind it: databases, metrics, health and the page.
 *
 * It knows the node only as a {@linkcode NodeBehindDoor}, so that it can run in another thread (`thread/`).
 *
 * @module
 */
import type { AccessPolicy } from "../auth/mod.ts";
import { type ClientPlatform, runtimePlatform, tlsPlatform } from "../client/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import { type ClusterAdviser, clusterStatuses, fetchReport, MAX_WAIT_MS } from "../diagnostics/mod.ts";
import {
  type LocalConnection,
  type Log,
  memorySharesOf,
  type NodeCertificate,
  TroubleLog,
} from "../node/mod.ts";
import { listenErrorOf, machineBytes } from "../platform/deno/mod.ts";
import { Callers } from "./authenticator.ts";
import { AccessGuard } from "./guard.ts";
import { DatabaseMetrics, type FigureSource, metricsRoutes } from "./admin/metrics.ts";
import { FrontDoor } from "./router.ts";
import { healthRoutes } from "./admin/health.ts";
import { HttpListener } from "./listener.ts";
import { limitConcurrency } from "./route.ts";
import { statusRoute } from "./admin/status.ts";
import { ClusterStore } from "./kv_connect/cluster_store.ts";
import { databaseIdOf, KvConnectGateway, systemClock } from "./kv_connect/mod.ts";
import { pageOf } from "./ui/mod.ts";

/** Each has a connection to every node, and waits for those that are silent. */
const MAX_STATUS_VISITS = 16;

/** Which port to open, and for which node. It is plain data. */
export interface DoorPlan {
  readonly config: ClusterConfig;
  readonly node: number;
  readonly host: string;
  readonly clientPort: number;
  readonly httpPort: number;
  /** Only drafty's own store has databases; another state machine has none. */
  readonly hasDatabases: boolean;
}

/** What the port needs of its node. */
export interface NodeBehindDoor extends FigureSource {
  readonly access: AccessPolicy;
  /** With it the port serves HTTPS only, unless TLS is optional. */
  readonly certificate: Omit<NodeCertificate, "endsMs"> | undefined;
  readonly tell: Log;
  /** Undefined once the node takes no more connections. */
  connect(): Promise<LocalConnection | undefined>;
  /** Resolves when the loop of the node has turned. */
  ping(): Promise<void>;
}

export interface Door {
  /** Resolves when the open requests have ended. It may be called twice. */
  close(): Promise<void>;
}

export type OpenDoor = typeof openDoor;

/** @throws {ListenError} if the port cannot be opened */
export async function openDoor(
  plan: DoorPlan,
  node: NodeBehindDoor,
  advise: ClusterAdviser | undefined,
): Promise<Door> {
  const { host, httpPort, config: { clusterId, isInsecure, limits, tls } } = plan;
  // While a cluster changes over to TLS, its HTTP clients go on without TLS.
  const certificate = tls?.optional === true ? undefined : node.certificate;
  const own = { node: plan.node, address: { host, port: plan.clientPort } };
  const platform = platformBeside(node, plan);
  const callers = new Callers(node.access, isInsecure);
  const metrics = new DatabaseMetrics();
  const trouble = new TroubleLog(node.tell, () => performance.now());
  const furtherConnections = { count: 0 };
  const shares = memorySharesOf(limits.memoryBytes, machineBytes());
  const databases = plan.hasDatabases
    ? new KvConnectGateway({
      callers,
      storeFor: (token) => new ClusterStore(own.address, platform, token, limits, furtherConnections),
      databaseId: await databaseIdOf(clusterId),
      shares,
      limits,
      clock: systemClock,
      metrics,
      onOverload: (why) => trouble.say("overloaded", `http port: answers 503: ${why}`),
    })
    : undefined;
  const page = pageOf(
    own,
    platform,
    databases &&
      { counter: databases, identify: ({ request, peerHost }) => callers.identityOf(request, peerHost) },
    advise,
  );
  const asking = { timeoutMs: MAX_WAIT_MS, platform };
  let listener: HttpListener | undefined;
  const memory = () => [...databases?.memory ?? [], ...listener?.memory ?? []];
  const front = new FrontDoor({
    databases,
    routes: [
      ...metricsRoutes(node, metrics, () => listener?.counts, memory),
      ...healthRoutes(
        async () => (await fetchReport(own, asking)).report,
        () => platform.now(),
        () => node.ping(),
      ),
      ...limitConcurrency(MAX_STATUS_VISITS, [
        statusRoute((token) =>
          clusterStatuses([own], { ...asking, ...(token === undefined ? {} : { token }) })
        ),
      ]),
      ...page.routes,
    ],
    guard: new AccessGuard(callers),
  });
  try {
    const door = listener = new HttpListener(front, {
      hostname: host,
      port: httpPort,
      limits,
      backlogBytes: shares.httpRequestBytes,
      onTrouble: (kind, what) => trouble.say(kind, what),
      certificate,
      isKnown: (request, peerHost) => callers.identityOf(request, peerHost) !== undefined,
    });
    const stopRenewing = certificate?.onChange(() => door.renew());
    const giveUp = () => {
      page.close();
      databases?.giveUp();
    };
    return {
      close() {
        stopRenewing?.();
        return door.close(giveUp);
      },
    };
  } catch (error) {
    throw listenErrorOf(error, host, httpPort, "http");
  }
}

/**
 * The platform of a client in the process of a node. It reaches that node without a socket, and all others over the
 * network.
 */
function platformBeside(node: NodeBehindDoor, plan: DoorPlan): ClientPlatform {
  const platform = platformOf(node, plan);
  return {
    ...platform,
    async connect(address, signal) {
      if (address.host !== plan.host || address.port !== plan.clientPort) {
        return platform.connect(address, signal);
      }
      const connection = await node.connect();
      if (connection === undefined) throw new Error("the node takes no more requests");
      return connection;
    },
  };
}

/** How the other nodes are reached. */
function platformOf(
  { certificate }: NodeBehindDoor,
  { config: { tls, clusterId } }: DoorPlan,
): ClientPlatform {
  if (tls === undefined || certificate === undefined) return runtimePlatform();
  const { optional } = tls;
  // What the node trusts at present, and not what the file holds: that may be of no use.
  return tlsPlatform({
    optional,
    get ca() {
      return certificate.ca;
    },
  }, clusterId);
}
