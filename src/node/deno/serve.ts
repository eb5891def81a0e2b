/**
 * Starts a node and, if configured, its HTTP server.
 *
 * @module
 */
import type { AccessPolicy } from "../../auth/mod.ts";
import { formatServerAddress } from "../../client/mod.ts";
import {
  type ClusterConfig,
  type ClusterSettings,
  ConfigError,
  createClusterConfig,
} from "../../config/mod.ts";
import type { ClusterAdviser } from "../../observability/diagnostics/mod.ts";
import { type BareNodeOptions, type NodeOptions, type RunningNode, validateNodeOptions } from "../mod.ts";
import { createSafeLog } from "../../observability/mod.ts";
import type { Log } from "../../observability/console/mod.ts";
import { toDirectoryError } from "../../storage/mod.ts";
import {
  createLineLog,
  requireDenoVersion,
  untestedDenoWarning,
  watchAccessPolicy,
} from "../../runtime/deno/mod.ts";
import { createEmbeddedNode, type EmbeddedNode, LeadershipTracker } from "./embedded_node.ts";
import { joinCluster, type JoiningClient, type JoinOptions } from "./join.ts";
import { startBareNode } from "./start.ts";

/** Maps each state machine instance in use to its node id. */
const machineOwners = new WeakMap<object, number>();

type MemberAddress = RunningNode["address"];

/** Options for {@linkcode startNode}. */
export interface EmbeddedNodeOptions extends Omit<StartNodeOptions, "config"> {
  /** A settings object, or the result of `loadClusterConfig()` or `parseClusterConfig()`. */
  readonly config: ClusterSettings | ClusterConfig;
}

/** The options for starting a node whose configuration has been validated. */
export interface StartNodeOptions extends NodeOptions {
  /** Returns application-specific advice for a notice on the dashboard, such as a command to run. */
  readonly adviseOnCluster?: ClusterAdviser;
  /**
   * The running cluster to join. Startup waits until the node has been added as a member. Pass it on every start: a
   * node that has data does not wait for an unreachable cluster.
   */
  readonly join?: JoinOptions | JoiningClient | undefined;
}

/**
 * Starts a node in this process: recovers its data directory, then starts listening. It does not wait for a
 * leader to be elected. Relative paths are resolved against the working directory at the time of the call.
 *
 * @example Start and stop a single-node cluster
 * ```ts
 * import { startNode } from "@drafty/drafty/node";
 *
 * await using node = await startNode({
 *   config: { nodes: [{ id: 1, host: "127.0.0.1", peerPort: 8102, clientPort: 9102 }] },
 *   node: 1,
 *   dataDirectory: await Deno.makeTempDir(),
 * });
 * node.onLeadershipChange(({ isLeader }) => console.log(isLeader ? "leading" : "not leading"));
 * const client = await node.client();
 * await client.put("colour", "green");
 * ```
 *
 * @throws {DraftyError} if the options are invalid, the data directory is unusable or belongs to another
 * node, a port is in use, Deno is too old, or the cluster rejects the `join` request. `code` identifies the
 * cause.
 */
export async function startNode(options: EmbeddedNodeOptions): Promise<EmbeddedNode> {
  const config = options?.config;
  return await startConfiguredNode({
    ...options,
    config: withAbsolutePaths(isSettings(config) ? createClusterConfig(config) : config),
    dataDirectory: toAbsolutePath(options?.dataDirectory),
  });
}

function isSettings(config: ClusterSettings | ClusterConfig): config is ClusterSettings {
  return Array.isArray(config?.nodes) && !("source" in config);
}

/** These files are reloaded on change. With relative paths, a later `chdir` would break token revocation. */
function withAbsolutePaths(config: ClusterConfig): ClusterConfig {
  const { tokensFile, tls } = config ?? {};
  if (tokensFile === undefined && tls === undefined) return config;
  return {
    ...config,
    tokensFile: tokensFile && toAbsolutePath(tokensFile),
    tls: tls &&
      {
        ...tls,
        ca: toAbsolutePath(tls.ca),
        cert: tls.cert && toAbsolutePath(tls.cert),
        key: tls.key && toAbsolutePath(tls.key),
      },
  };
}

/** Guards against a later `chdir`, which would otherwise redirect new log segments. */
function toAbsolutePath(path: string): string {
  if (typeof path !== "string" || path === "" || path.startsWith("/")) return path;
  try {
    return `${Deno.cwd()}/${path}`;
  } catch {
    return path; // the working directory was deleted; startup will report it
  }
}

/** Like {@linkcode startNode}, for a validated configuration whose paths are used as they are. */
export async function startConfiguredNode(
  options: StartNodeOptions & Pick<BareNodeOptions, "isPeerBlocked" | "watchStatus">,
): Promise<EmbeddedNode> {
  requireDenoVersion();
  validateNodeOptions("startNode", options);
  try {
    const log = createSafeLog(options.log ?? createLineLog());
    const warning = untestedDenoWarning();
    if (warning !== undefined) log(warning, { level: "warn" });
    return await withExclusiveMachine(options, () => startWithAccess(options, log));
  } catch (error) {
    throw toDirectoryError(error, options.dataDirectory);
  }
}

async function startWithAccess(
  options: StartNodeOptions,
  log: Log,
): Promise<EmbeddedNode> {
  const nodeLog: Log = (message, details) => log(`node ${options.node} ${message}`, details);
  const members = options.join && await joinCluster(options.join, options, nodeLog);
  const { access, stop } = await watchAccessPolicy(options.config, nodeLog);
  try {
    const node = await startWithHttp(
      { ...options, ...(members && { members }), log, access },
      nodeLog,
    );
    void node.exited.then(stop);
    return node;
  } catch (error) {
    stop();
    throw error;
  }
}

type OptionsWithAccess = StartNodeOptions & { readonly access: AccessPolicy };

async function startWithHttp(
  options: OptionsWithAccess,
  nodeLog: Log,
): Promise<EmbeddedNode> {
  // Loading blocks the event loop, so do it before the node starts if the port is already known.
  if (resolveHttpPort(options) !== undefined) await loadHttp();
  const tracker = new LeadershipTracker(options.node, nodeLog);
  const node = await startBareNode({ ...options, onLeader: tracker.update });
  const httpPort = resolveHttpPort(options, node.address);
  if (httpPort === undefined) return createEmbeddedNode(node, options, tracker);
  try {
    const { host, clientPort } = node.address;
    const hasDatabases = options.machine === undefined;
    const httpOptions = {
      config: options.config,
      node: options.node,
      host,
      clientPort,
      httpPort,
      hasDatabases,
    };
    const backend = { ...node, access: options.access, log: nodeLog };
    const { startHttpServer } = await loadHttp();
    const httpServer = await startHttpServer(httpOptions, backend, options.adviseOnCluster);
    const url = `${backend.certificate === undefined ? "http" : "https"}://${
      formatServerAddress({ host, port: httpPort })
    }`;
    const accessNote = options.access.isOpen
      ? options.config.insecure ? "no authentication" : "local clients only, no tokens configured"
      : "token required";
    nodeLog(
      `is serving ${hasDatabases ? `Deno.openKv("${url}")` : url} (${accessNote})`,
      { level: "info", fields: { event: "http_listening", url } },
    );
    return createEmbeddedNode(node, options, tracker, { ...httpServer, url });
  } catch (error) {
    await node.stop();
    throw error;
  }
}

/** A node without an HTTP port needs neither the gateways nor the dashboard's browser libraries. */
function loadHttp() {
  return import("./http_server.ts");
}

/** Precedence: `options.address`, then the configuration file, then the cluster's membership. */
function resolveHttpPort({ address, config, node }: NodeOptions, known?: MemberAddress): number | undefined {
  const findPort = (member?: MemberAddress) => member?.endpoints?.find(({ name }) => name === "http")?.port;
  return findPort(address) ?? config.nodes.find(({ id }) => id === node)?.httpPort ?? findPort(known);
}

/**
 * Starts a node with exclusive use of its state machine instance. Two nodes sharing one would apply every
 * command twice, and might never detect a divergence because their states are identical.
 */
async function withExclusiveMachine(
  { machine, node }: NodeOptions,
  start: () => Promise<EmbeddedNode>,
): Promise<EmbeddedNode> {
  if (machine === undefined) return await start();
  const owner = machineOwners.get(machine);
  if (owner !== undefined) {
    const problem = `machine is already in use by node ${owner}; create a separate instance for each node`;
    throw new ConfigError("startNode", problem, { field: "machine" });
  }
  machineOwners.set(machine, node);
  try {
    const running = await start();
    void running.exited.then(() => machineOwners.delete(machine));
    return running;
  } catch (error) {
    machineOwners.delete(machine);
    throw error;
  }
}
