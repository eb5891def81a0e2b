/**
 * Creates a command's client from the cluster configuration or from `--server`.
 *
 * @module
 */
import {
  type CallOptions,
  type ClientOptions,
  type ClientPlatform,
  formatServerAddress,
  RpcClient,
  type ServerAddress,
} from "../../../client/mod.ts";
import { type ClusterConfig, DEFAULT_CLUSTER_SOURCE, nodeAddress } from "../../../config/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { loadConfig } from "../../settings.ts";
import type { ActionContext } from "./client_context.ts";
import { addressPlatform, clientPlatform } from "./client_tls.ts";
import type { Target } from "../../../observability/diagnostics/mod.ts";
import { loadCredentials } from "./credentials.ts";
import { UsageError } from "../../errors.ts";
import { parseDurationMs, parseGuid, parseServerAddress } from "../../values.ts";

export const DEFAULT_TIMEOUT_MS = 5_000;
/** Timeout for looking up a member's address. It covers a redirect on a slow link with TLS. */
export const MEMBERS_TIMEOUT_MS = 3_000;

/** A client and the settings it was created with. */
export type ClientSetup = Pick<
  ActionContext,
  "client" | "credentials" | "targets" | "cluster" | "isSingleNode" | "isPolite" | "timeoutMs"
>;

/** A short timeout for the first request, so that long commands fail fast if the cluster is unreachable. */
export function probeOptions(args: Pick<Arguments, "values">): CallOptions | undefined {
  return args.values.has("timeout") ? undefined : { timeoutMs: DEFAULT_TIMEOUT_MS };
}

/** `--timeout` takes precedence over `options.timeoutMs`. */
export function setUpClient(
  args: Arguments,
  node: number | undefined,
  options: Pick<ClientOptions, "oneShot" | "onRedirect"> & {
    readonly timeoutMs?: number | undefined;
    readonly onWaiting?: (reason: string) => void;
    /** Overrides the platform derived from the arguments. */
    readonly platform?: ClientPlatform | undefined;
    /** Fallback addresses, tried if the selected nodes do not respond. */
    readonly others?: readonly ServerAddress[];
    /**
     * The advertised HOST:PORT of `node`. Unlike `--server`, keeps the configuration's other settings,
     * notably TLS.
     */
    readonly nodeAddress?: string | undefined;
  },
): ClientSetup {
  const timeout = args.values.get("timeout");
  const timeoutMs = timeout === undefined
    ? options.timeoutMs ?? DEFAULT_TIMEOUT_MS
    : parseDurationMs("timeout", timeout);
  const guid = args.values.get("guid");
  const clientId = guid === undefined ? undefined : parseGuid("guid", guid);
  const { targets, readFrom, cluster, isPolite, platform, insecure } = options.nodeAddress === undefined
    ? resolveTargets(args, node)
    : {
      ...resolveTargets(args, undefined),
      targets: [{ node, address: parseServerAddress("server", options.nodeAddress) }],
    };
  const selected = targets.map((target) => target.address);
  const others = (options.others ?? []).filter((item) =>
    !selected.some((other) => formatServerAddress(other) === formatServerAddress(item))
  );
  const credentials = { ...loadCredentials(args), platform: options.platform ?? platform, insecure };
  const client = new RpcClient({
    oneShot: options.oneShot,
    onRedirect: options.onRedirect,
    ...credentials,
    servers: [...selected, ...others],
    timeoutMs,
    readFrom,
    cluster,
    ...(clientId === undefined ? {} : { clientId }),
  }, options.onWaiting);
  return {
    client,
    credentials,
    targets,
    cluster,
    isSingleNode: node !== undefined || (args.values.has("server") && targets.length === 1),
    isPolite: isPolite || args.flags.has("polite"),
    timeoutMs,
  };
}

interface Targets {
  readonly targets: Target[];
  readonly readFrom: "leader" | "any";
  /** The expected cluster; empty to accept any. */
  readonly cluster: ActionContext["cluster"];
  readonly isPolite: boolean;
  /** Carries the TLS settings. */
  readonly platform: ClientPlatform;
  /** Allows sending the token without TLS. A configuration allows it only for its own cluster, not for `--server`. */
  readonly insecure: boolean;
}

/** No configuration file is required with `--server`. If one is named, it supplies all but the addresses. */
export function resolveTargets(args: Arguments, node: number | undefined): Targets {
  const server = args.values.get("server");
  if (server === undefined) {
    const config = loadConfig(args);
    const nodes = node === undefined ? config.nodes : [nodeAddress(config, node)];
    const targets = nodes.map(({ id, host, clientPort }) => ({
      node: id,
      address: { host, port: clientPort },
    }));
    return {
      targets,
      readFrom: config.readFrom,
      cluster: expectedCluster(config),
      isPolite: config.polite,
      platform: clientPlatform(args, config.tls, config.clusterId),
      insecure: config.insecure,
    };
  }
  if (node !== undefined) throw new UsageError("--server and a node ID are mutually exclusive");
  const config = args.values.has("config") ? loadConfig(args) : undefined;
  return {
    targets: server.split(",").map((text) => ({
      node: undefined,
      address: parseServerAddress("server", text.trim()),
    })),
    readFrom: config?.readFrom ?? "leader",
    cluster: config === undefined ? {} : expectedCluster(config),
    isPolite: false,
    platform: config === undefined
      ? addressPlatform(args)
      : clientPlatform(args, config.tls, config.clusterId),
    insecure: args.flags.has("insecure"),
  };
}

/** The built-in default configuration accepts any cluster. */
export function expectedCluster({ source, clusterId, expectedUid }: ClusterConfig): Targets["cluster"] {
  if (source === DEFAULT_CLUSTER_SOURCE) return {};
  return { id: clusterId, ...(expectedUid === undefined ? {} : { uid: expectedUid }) };
}
