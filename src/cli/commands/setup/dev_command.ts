/**
 * `drafty dev` runs a local cluster for development. The nodes share this process, so that a script that kills
 * it leaves none of them running.
 *
 * @module
 */
import { formatServerAddress, RpcClient } from "../../../client/mod.ts";
import { type ClusterConfig, MAX_NODES, parseOverrides } from "../../../config/mod.ts";
import { freePorts } from "../../../runtime/deno/mod.ts";
import { type EmbeddedNode, startConfiguredNode } from "../../../node/deno/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { clusterAdvice, nodeAdvice } from "../../hints.ts";
import { type CliIo, IoError } from "../../terminal/io.ts";
import { parseInteger } from "../../values.ts";
import { isNodeDirectory } from "../data_dir/data_directory_argument.ts";
import { interrupts } from "../demo/local_cluster.ts";
import { createNodeLog } from "../serve/node_command.ts";
import { formatBanner } from "../serve/banner.ts";
import { displayCommand } from "../../self.ts";

const HOST = "127.0.0.1";
/** With these values the ports are those of the built-in configuration, so clients need no options. */
const DEFAULT_PORT = "9001";
const PORT_OFFSETS = { peer: -1_000, http: 100 };
/** Keeps the derived ports valid and unprivileged. */
const PORT_RANGE = [2_024, 65_000] as const;
const LEADER_TIMEOUT_MS = 60_000;

export async function runDev(args: Arguments, io: CliIo): Promise<number> {
  const [extra] = args.positionals;
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; dev takes only options`);
  const config = createConfig(args);
  const log = createNodeLog(args);
  if (!args.values.has("log-level")) log.level = "warn";

  await using cleanup = new AsyncDisposableStack();
  const stopped = Promise.withResolvers<Error | undefined>();
  const stop = () => stopped.resolve(undefined);
  for (const signal of interrupts()) {
    Deno.addSignalListener(signal, stop);
    cleanup.defer(() => Deno.removeSignalListener(signal, stop));
  }
  const data = args.values.get("data") ??
    cleanup.adopt(createTemporaryDirectory(), (path) => Deno.remove(path, { recursive: true }));
  const nodes: EmbeddedNode[] = [];
  cleanup.defer(async () => {
    log.level = "error"; // the nodes are about to lose contact with each other
    await Promise.all(nodes.map((node) => node.stop()));
  });
  for (const { id } of config.nodes) {
    const node = await startConfiguredNode({
      config,
      node: id,
      dataDirectory: `${data}/${id}`,
      // Peers are unreachable only while this process starts or stops them.
      log: (line, details) => details?.fields?.warning === "link" ? undefined : log(line, details),
      advise: nodeAdvice,
      adviseOnCluster: clusterAdvice,
    }).catch(rethrowWithPortHint);
    nodes.push(node);
    void node.exited.then(({ error }) => stopped.resolve(error));
  }
  if (await waitForLeader(config, stopped.promise)) io.out(formatAddresses(config, data, args));
  const error = await stopped.promise;
  if (error !== undefined) throw error;
  return EXIT_CODES.success;
}

function createConfig({ values }: Arguments): ClusterConfig {
  const count = chooseNodeCount(values.get("nodes"), values.get("data"));
  const port = values.get("port") ?? DEFAULT_PORT;
  const free = port === "0" ? freePorts(HOST, count * 3) : undefined;
  const nodes = Array.from({ length: count }, (_, index) => {
    if (free !== undefined) return [HOST, ...free.splice(0, 3)].join(":");
    const client = parseInteger("port", port, ...PORT_RANGE) + index;
    return [HOST, client + PORT_OFFSETS.peer, client, client + PORT_OFFSETS.http].join(":");
  });
  return parseOverrides([{ name: "nodes", text: nodes.join(), source: "--port" }], "drafty dev");
}

/** Existing data fixes the number of nodes: with fewer there might be no quorum, and more would not be members. */
function chooseNodeCount(option: string | undefined, data: string | undefined): number {
  if (data !== undefined && isNodeDirectory(data)) {
    throw new CommandError("badDirectory", `--data ${data} is a node's data directory; specify its parent`);
  }
  let existing = 0;
  while (data !== undefined && isNodeDirectory(`${data}/${existing + 1}`)) existing++;
  if (option === undefined) return existing || 1;
  const count = parseInteger("nodes", option, 1, MAX_NODES);
  if (existing === 0 || existing === count) return count;
  throw new UsageError(
    `--nodes ${count} does not match the ${existing}-node cluster in ${data}; omit it or use another --data`,
  );
}

function createTemporaryDirectory(): string {
  try {
    return Deno.makeTempDirSync({ prefix: "drafty-dev-" });
  } catch (error) {
    throw new IoError("cannot create a temporary directory", error, "specify --data DIR");
  }
}

/** The usual hint is to edit the configuration, which this command does not read. */
function rethrowWithPortHint(error: Error & { readonly code?: string }): never {
  if (error.code !== "portInUse" && error.code !== "alreadyRunning") throw error;
  throw new CommandError("portInUse", `${error.message.split(";")[0]}; use --port 0 to pick free ports`);
}

/** Resolves to false if the command is stopped first. */
async function waitForLeader({ nodes }: ClusterConfig, stopped: Promise<unknown>): Promise<boolean> {
  using client = new RpcClient({
    servers: nodes.map(({ host, clientPort }) => ({ host, port: clientPort })),
  });
  const elected = client.members({ timeoutMs: LEADER_TIMEOUT_MS });
  return await Promise.race([elected.then(() => true), stopped.then(() => false)]);
}

function formatAddresses(config: ClusterConfig, data: string, { flags, values }: Arguments): string {
  const servers = config.nodes.map(({ host, clientPort }) => formatServerAddress({ host, port: clientPort }));
  const urls = config.nodes.map(({ host, httpPort }) => `http://${host}:${httpPort}`);
  if (flags.has("json")) {
    const nodes = config.nodes.map(({ id }, index) => ({ id, client: servers[index], kv_url: urls[index] }));
    return jsonLine({ servers, kv_url: urls[0], dashboard_url: `${urls[0]}/`, data, pid: Deno.pid, nodes });
  }
  return formatBanner({
    title: `drafty is ready (${servers.length === 1 ? "1 node" : `${servers.length} nodes`})`,
    servers,
    httpUrls: urls,
    details: { Data: values.has("data") ? data : `${data} (deleted on exit; use --data DIR to keep it)` },
    commands: [`${displayCommand()} put colour green --server ${servers[0]}`, `curl ${urls[0]}/v1/kv/colour`],
  });
}
