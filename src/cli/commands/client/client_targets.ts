/**
 * Decides whom a command asks, and how: the nodes of a configuration, or one address.
 *
 * @module
 */
import {
  type CallOptions,
  type ClientOptions,
  type ClientPlatform,
  nameOf,
  RpcClient,
  type ServerAddress,
} from "../../../client/mod.ts";
import {
  type ClusterConfig,
  DEFAULT_CLUSTER_SOURCE,
  loadClusterConfig,
  nodeAddress,
} from "../../../config/mod.ts";
import type { Arguments } from "../../arguments.ts";
import type { ActionContext } from "./client_context.ts";
import { addressPlatform, clientPlatform } from "./client_tls.ts";
import type { Target } from "../../../diagnostics/mod.ts";
import { credentialsOf } from "./credentials.ts";
import { UsageError } from "../../errors.ts";
import { durationMs, guidBytes, serverAddress } from "../../values.ts";

export const DEFAULT_TIMEOUT_MS = 5_000;
/** How long the search for the address of a node may take. */
export const MEMBERS_LIMIT_MS = 1_000;

/** A client, and the nodes that it asks. */
export type Asking = Pick<
  ActionContext,
  "client" | "credentials" | "targets" | "cluster" | "isForOne" | "isPolite" | "timeoutMs"
>;

/** A command that may take minutes does not wait that long in silence for nodes that are not there. */
export function firstAnswerOptions(given: Pick<Arguments, "values">): CallOptions | undefined {
  return given.values.has("timeout") ? undefined : { timeoutMs: DEFAULT_TIMEOUT_MS };
}

/** The client for these options. Their timeout wins over the one in `more`. */
export function askingOf(
  given: Arguments,
  node: number | undefined,
  more: Pick<ClientOptions, "oneShot" | "onRedirect"> & {
    readonly timeoutMs?: number | undefined;
    /** Replaces the one that the options lead to. */
    readonly platform?: ClientPlatform | undefined;
    /** Other nodes of the cluster. They are asked if the named ones do not answer. */
    readonly others?: readonly ServerAddress[];
    /** Where the cluster says that `node` is, as HOST:PORT. All else stays as the options say, TLS above all. */
    readonly nodeAddress?: string | undefined;
  },
): Asking {
  const timeout = given.values.get("timeout");
  const timeoutMs = timeout === undefined
    ? more.timeoutMs ?? DEFAULT_TIMEOUT_MS
    : durationMs("timeout", timeout);
  const guid = given.values.get("guid");
  const clientId = guid === undefined ? undefined : guidBytes("guid", guid);
  const { targets, readFrom, cluster, isPolite, platform, insecure } = more.nodeAddress === undefined
    ? targetsOf(given, node)
    : {
      ...targetsOf(given, undefined),
      targets: [{ node, address: serverAddress("server", more.nodeAddress) }],
    };
  const named = targets.map((target) => target.address);
  const others = (more.others ?? []).filter((one) => !named.some((other) => nameOf(other) === nameOf(one)));
  const credentials = { ...credentialsOf(given), platform: more.platform ?? platform, insecure };
  const client = new RpcClient({
    oneShot: more.oneShot,
    onRedirect: more.onRedirect,
    ...credentials,
    servers: [...named, ...others],
    timeoutMs,
    readFrom,
    cluster,
    ...(clientId === undefined ? {} : { clientId }),
  });
  return {
    client,
    credentials,
    targets,
    cluster,
    isForOne: node !== undefined || given.values.has("server"),
    isPolite: isPolite || given.flags.has("polite"),
    timeoutMs,
  };
}

/** The nodes to ask, and how. */
interface Targets {
  readonly targets: Target[];
  readonly readFrom: "leader" | "any";
  /** The cluster that the options name; empty if they name none. */
  readonly cluster: ActionContext["cluster"];
  /** Whether the cluster is configured to be polite. */
  readonly isPolite: boolean;
  /** How to connect: with TLS, if the cluster uses it. */
  readonly platform: ClientPlatform;
  /** Allows sending the token without TLS. A configuration allows it only for its own cluster, not for `--server`. */
  readonly insecure: boolean;
}

/** Needs no configuration if the options give an address. */
export function targetsOf(given: Arguments, node: number | undefined): Targets {
  const server = given.values.get("server");
  const configPath = given.values.get("config");
  if (server === undefined) {
    const config = loadClusterConfig(configPath);
    const nodes = node === undefined ? config.nodes : [nodeAddress(config, node)];
    const targets = nodes.map(({ id, host, clientPort }) => ({
      node: id,
      address: { host, port: clientPort },
    }));
    return {
      targets,
      readFrom: config.readFrom,
      cluster: clusterMeantBy(config),
      isPolite: config.isPolite,
      platform: clientPlatform(config.tls, config.clusterId),
      insecure: config.isInsecure || given.flags.has("insecure"),
    };
  }
  if (node !== undefined) throw new UsageError("--server and a node exclude each other; give one of them");
  if (configPath !== undefined) {
    throw new UsageError("--server and --config exclude each other; give one of them");
  }
  const target = { node: undefined, address: serverAddress("server", server) };
  return {
    targets: [target],
    readFrom: "leader",
    cluster: {},
    isPolite: false,
    platform: addressPlatform(given),
    insecure: given.flags.has("insecure"),
  };
}

/** The built-in configuration names no cluster: people who use it accept any. */
export function clusterMeantBy({ source, clusterId, idPin }: ClusterConfig): Targets["cluster"] {
  if (source === DEFAULT_CLUSTER_SOURCE) return {};
  return { id: clusterId, ...(idPin === undefined ? {} : { uid: idPin }) };
}
