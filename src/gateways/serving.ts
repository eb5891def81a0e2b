/**
 * Starts a node with all gateways that its configuration asks for. The node itself serves packraft. The gateway for
 * HTTP uses the node as any client does.
 *
 * @module
 */
import {
  type BareNode,
  directoryErrorOf,
  harmlessLog,
  type Log,
  memorySharesOf,
  type NodeEnd,
  type NodeOptions,
  requireOptions,
  type RunningNode,
  TroubleLog,
} from "../node/mod.ts";
import { listenErrorOf } from "../platform/deno/listen.ts";
import { followedAccess, lineLog, machineBytes, startNode as startBareNode } from "../platform/deno/mod.ts";
import { type ClientPlatform, nameOf, runtimePlatform, tlsPlatform } from "../client/mod.ts";
import type { ClusterAdviser } from "../explanation/advice.ts";
import { MAX_WAIT_MS, reportOf } from "../explanation/cluster_reports.ts";
import { clusterStatuses } from "../explanation/node_status.ts";
import type { AccessPolicy } from "../access/mod.ts";
import { Callers } from "./callers.ts";
import { type JoiningClient, membersToJoin } from "./joining.ts";
import { ClusterStore } from "./kv_connect/cluster_store.ts";
import {
  AccessGuard,
  DatabaseMetrics,
  fewAtOnce,
  FrontDoor,
  healthRoutes,
  HttpListener,
  metricsRoutes,
  type Route,
  statusRoute,
} from "./http/mod.ts";
import { databaseIdOf, KvConnectGateway, systemClock } from "./kv_connect/mod.ts";
import { pageOf } from "./page/mod.ts";

/** Each has a connection to every node, and waits for those that are silent. */
const MAX_STATUS_VISITS = 16;

type MemberAddress = RunningNode["address"];

/** The options of a node and of its gateways. */
export interface ServingOptions extends NodeOptions {
  /** Returns the advice that the page of the node shows, in the words of the program that runs it. */
  readonly adviseOnCluster?: ClusterAdviser;
  /**
   * A `DraftyClient` of the running cluster that this node joins. The start waits until the node is registered there;
   * close the client to give up. Give it at every start: a node with data does not wait for a silent cluster.
   */
  readonly join?: JoiningClient | undefined;
}

/**
 * Starts a node on this machine: recovers its log, then listens.
 *
 * @throws {DraftyError} with a code and a one-line message, for a wrong configuration, data directory or identity, for
 * corruption, for a port that is in use, and for a cluster that refuses the client of `join`
 */
export async function startNode(options: ServingOptions): Promise<RunningNode> {
  requireOptions("startNode", options, ["config", "node", "dataDirectory", "levels", "join", "log"]);
  try {
    return await startWithAccess(options, harmlessLog(options.log ?? lineLog()));
  } catch (error) {
    throw directoryErrorOf(error, options.dataDirectory);
  }
}

async function startWithAccess(options: ServingOptions, log: Log): Promise<RunningNode> {
  const tell: Log = (sentence, details) => log(`node ${options.node} ${sentence}`, details);
  const members = options.join && await membersToJoin(options.join, options, tell);
  const { access, stop } = await followedAccess(options.config, tell);
  try {
    const node = await startWithDoors({ ...options, ...(members && { members }), log, access }, tell);
    void node.ended.then(stop);
    return node;
  } catch (error) {
    stop();
    throw error;
  }
}

/** The options of a node that knows who may do what. */
type OptionsWithAccess = ServingOptions & { readonly access: AccessPolicy };

async function startWithDoors(options: OptionsWithAccess, tell: Log): Promise<RunningNode> {
  const node = await startBareNode(options);
  const httpPort = httpPortOf(options, node.address);
  if (httpPort === undefined) return node;
  try {
    const door = await openDoor(node, httpPort, options, tell);
    const url = `${schemeOf(node, options)}://${nameOf({ host: node.address.host, port: httpPort })}`;
    const whom = options.access.isOpen
      ? options.config.isInsecure ? "everybody" : "this machine only, as there are no tokens"
      : "those who have a token";
    tell(
      `${
        hasDatabases(options) ? `is a database for Deno.openKv("${url}")` : `answers at ${url}`
      }, for ${whom}`,
    );
    return new ServingNode(node, door);
  } catch (error) {
    await node.stop();
    throw error;
  }
}

/** Only drafty's own store has databases; another state machine has none. */
function hasDatabases({ machine }: NodeOptions): boolean {
  return machine === undefined;
}

/** The program's options come first, then the file, then what the cluster knows of the node. */
function httpPortOf({ address, config, node }: NodeOptions, known: MemberAddress): number | undefined {
  const portIn = (member?: MemberAddress) => member?.endpoints?.find(({ name }) => name === "http")?.port;
  return portIn(address) ?? config.nodes.find(({ id }) => id === node)?.httpPort ?? portIn(known);
}

interface Door {
  close(): Promise<void>;
}

async function openDoor(
  node: BareNode,
  httpPort: number,
  options: OptionsWithAccess,
  tell: Log,
): Promise<Door> {
  const { host, clientPort } = node.address;
  const platform = platformBeside(node, platformOf(options));
  const callers = new Callers(options.access, options.config.isInsecure);
  const metrics = new DatabaseMetrics();
  const trouble = new TroubleLog(tell, () => performance.now());
  const databases = hasDatabases(options)
    ? new KvConnectGateway({
      callers,
      storeFor: (token) => new ClusterStore({ host, port: clientPort }, platform, token),
      databaseId: await databaseIdOf(options.config.clusterId),
      shares: memorySharesOf(options.config.limits.memoryBytes, machineBytes()),
      limits: options.config.limits,
      clock: systemClock,
      metrics,
      onOverload: (why) => trouble.say("overloaded", `http port: answers 503: ${why}`),
    })
    : undefined;
  const page = pageOf(
    { node: options.node, address: { host, port: clientPort } },
    platform,
    databases &&
      { counter: databases, identify: ({ request, peerHost }) => callers.identityOf(request, peerHost) },
    options.adviseOnCluster,
  );
  let listener: HttpListener | undefined;
  const front = new FrontDoor({
    databases,
    routes: [
      ...metricsRoutes(node.figures, metrics, () => listener?.counts, () => databases?.memory ?? []),
      ...routesTo(node, options.node, platform),
      ...page.routes,
    ],
    guard: new AccessGuard(callers),
  });
  try {
    const { limits } = options.config;
    const certificate = schemeOf(node, options) === "https" ? node.certificate : undefined;
    const door = listener = new HttpListener(front, {
      hostname: host,
      port: httpPort,
      limits,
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

/** What there is to see at the port, besides databases. */
function routesTo({ address }: RunningNode, node: number, platform: ClientPlatform): readonly Route[] {
  const self = { node, address: { host: address.host, port: address.clientPort } };
  const asking = { timeoutMs: MAX_WAIT_MS, platform };
  return [
    ...healthRoutes(() => reportOf(self, asking), () => platform.now()),
    ...fewAtOnce(MAX_STATUS_VISITS, [
      statusRoute((token) =>
        clusterStatuses([self], { ...asking, ...(token === undefined ? {} : { token }) })
      ),
    ]),
  ];
}

/** While a cluster changes over to TLS, its HTTP clients go on without TLS. */
function schemeOf({ certificate }: BareNode, { config: { tls } }: NodeOptions): "http" | "https" {
  return certificate === undefined || tls?.isOptional === true ? "http" : "https";
}

/** How the other nodes are reached. */
function platformOf({ config: { tls, clusterId }, node }: NodeOptions): ClientPlatform {
  if (tls === undefined) return runtimePlatform();
  const { isOptional } = tls;
  const path = tls.ca.replaceAll("{node}", `${node}`);
  // Read for each connection: the file may change.
  return tlsPlatform({
    isOptional,
    get ca() {
      return Deno.readTextFileSync(path);
    },
  }, clusterId);
}

/**
 * The platform of a client in the process of a node. It reaches that node without a socket, and all others over the
 * network.
 */
function platformBeside(node: RunningNode, platform: ClientPlatform): ClientPlatform {
  const { host, clientPort } = node.address;
  return {
    ...platform,
    connect(address, signal) {
      if (address.host !== host || address.port !== clientPort) return platform.connect(address, signal);
      const connection = node.connect();
      return connection === undefined
        ? Promise.reject(new Error("the node takes no more requests"))
        : Promise.resolve(connection);
    },
  };
}

class ServingNode implements RunningNode {
  readonly #node: BareNode;
  readonly #door: Door;
  readonly ended: Promise<NodeEnd>;

  constructor(node: BareNode, door: Door) {
    this.#node = node;
    this.#door = door;
    this.ended = node.ended.then(async (end) => {
      await door.close();
      return end;
    });
  }

  get address() {
    return this.#node.address;
  }

  logMessages(isWanted: boolean) {
    this.#node.logMessages(isWanted);
  }

  get isWatched() {
    return this.#node.isWatched;
  }

  connect() {
    return this.#node.connect();
  }

  /** The gateway closes first, because its open requests need the node. */
  async stop(): Promise<void> {
    await this.#door.close();
    await this.#node.stop();
    await this.ended;
  }
}
