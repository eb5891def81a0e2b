/**
 * `drafty serve --node N` runs a node until somebody stops it.
 *
 * @module
 */
import { ClientClosedError, RpcClient, type ServerAddress } from "../../../client/mod.ts";
import { loadClusterConfig } from "../../../config/mod.ts";
import { type ServingOptions, startNodeWith } from "../../../server/mod.ts";
import type { NodeEnd, RunningNode } from "../../../node/mod.ts";
import type { LineLog } from "../../../platform/deno/mod.ts";
import { VERSION } from "../../../version.ts";
import type { Arguments } from "../../arguments.ts";
import { AttachedConsole, LogBesideConsole } from "./attached_console.ts";
import { clusterMeantBy } from "../client/client_targets.ts";
import { nodePlatform, trustingEnvironment } from "../client/client_tls.ts";
import { isOfOneNode } from "../data_dir/data_directory_argument.ts";
import { type Credentials, credentialsOf } from "../client/credentials.ts";
import { CommandError, endOfError, EXIT_CODES, UsageError } from "../../errors.ts";
import { adviceOf, clusterAdviceOf } from "../../hints.ts";
import { startHttpThread } from "./http_thread.ts";
import { giveUpPermissions } from "./node_permissions.ts";
import { nodeLogOf, Verbosity } from "./node_log.ts";
import type { StopSignal, StopSignals } from "./stop_signals.ts";
import { isInForeground } from "../../terminal/terminal.ts";
import { endOnUncaughtErrors } from "./uncaught_errors.ts";
import { memberAddress, nodeNumber, serverAddress } from "../../values.ts";

/** How long the process waits for the last lines of the log to be read. */
const LAST_LINES_MS = 100;

/** Runs a node. `signals` must listen already, from before this code was loaded. */
export async function runNode(given: Arguments, signals: StopSignals): Promise<number> {
  using _signals = signals;
  const { options, join } = optionsOf(given);
  const credentials = credentialsOf(given);
  const { node, config, dataDirectory } = options;
  const lines = nodeLogOf(given);
  using _errors = endOnUncaughtErrors(node, lines);
  const beside = new LogBesideConsole(lines);
  const log = beside.say;
  log(
    `node ${node} drafty ${VERSION} starts (process ${Deno.pid}): cluster "${config.clusterId}" (${config.source}), ` +
      `data ${dataDirectory}`,
    { level: "info", fields: { event: "starting" } },
  );
  signals.onDebuggerClosed = () =>
    log(`node ${node} has closed the debugger that Deno opens on SIGUSR1; for a fuller log, send SIGUSR2`);
  try {
    const { reason, error } = await runToItsEnd(options, join, {
      credentials,
      log: beside,
      lines,
      signals,
      hasConsole: given.flags.has("console"),
      tokenFile: given.values.get("token-file"),
    });
    const end = error && endOfError(error);
    log(
      `node ${node} ends: ${end?.message ?? reason}`,
      {
        level: end ? "error" : "info",
        fields: { event: "stopped", code: end?.code, exit_code: end?.exitCode },
      },
    );
    return end?.exitCode ?? EXIT_CODES.done;
  } finally {
    await lines.written(LAST_LINES_MS);
  }
}

async function runToItsEnd(
  options: ServingOptions,
  join: ServerAddress | undefined,
  { credentials, log: beside, lines, signals, hasConsole, tokenFile }: {
    readonly credentials: Credentials;
    readonly log: LogBesideConsole;
    readonly lines: LineLog;
    readonly signals: StopSignals;
    readonly hasConsole: boolean;
    /** Where the console finds its token, if not in the environment. */
    readonly tokenFile: string | undefined;
  },
): Promise<NodeEnd> {
  const log = beside.say;
  const { node, config, dataDirectory } = options;
  // A service has no terminal. People can still reach its console through the client port.
  const isOnTerminal = hasConsole && Deno.stdin.isTerminal() && Deno.stdout.isTerminal();
  giveUpPermissions({ hasConsole: isOnTerminal });
  const running = await startUnlessStopped({ ...options, log }, join, credentials, signals);
  if (running === undefined) return { reason: `${await signals.asked} while it waited to join` };
  using _verbosity = new Verbosity(lines, (isWanted) => running.logMessages(isWanted));
  let signal: StopSignal | undefined;
  const stop = () => {
    beside.keep();
    void running.stop();
  };
  void signals.asked.then((asked) => {
    signal = asked;
    stop();
  });
  sayThatItListens(
    `node ${node} of cluster "${config.clusterId}" (${config.source}): ` +
      `peers ${shownAddress(running.address.host, running.address.peerPort)}, ` +
      `clients ${shownAddress(running.address.host, running.address.clientPort)}, data ${dataDirectory}\n`,
  );
  const isAttachable = isOnTerminal && await isInForeground();
  if (isOnTerminal && !isAttachable) {
    log(`node ${node} runs in the background; its console: drafty console --node ${node}`);
  }
  const attached = isAttachable ? attachConsole(running, options, tokenFile, beside, stop) : undefined;
  const end = await running.ended;
  await attached?.close();
  return end.error === undefined ? { reason: signal ?? end.reason } : end;
}

/** Undefined if a signal came while the node waited to join. */
async function startUnlessStopped(
  options: ServingOptions,
  server: ServerAddress | undefined,
  credentials: Credentials,
  signals: StopSignals,
): Promise<RunningNode | undefined> {
  if (server === undefined) return await startNodeWith(startHttpThread, options);
  const { node, config } = options;
  const platform = nodePlatform(config.tls, config.clusterId, node);
  using join = new RpcClient({
    ...credentials,
    platform,
    insecure: config.isInsecure,
    servers: [server],
    cluster: clusterMeantBy(config),
  });
  void signals.asked.then(() => join.close());
  try {
    return await startNodeWith(startHttpThread, { ...options, join });
  } catch (error) {
    if (error instanceof ClientClosedError) return undefined;
    throw error;
  }
}

/** Opens the console on this terminal. If it ends, the node goes on, unless the person wants to stop the node. */
function attachConsole(
  running: RunningNode,
  { node, config: { logsMessages, tls }, serverMsgs = logsMessages, clientMsgs = logsMessages }:
    ServingOptions,
  tokenFile: string | undefined,
  log: LogBesideConsole,
  stop: () => void,
): AttachedConsole | undefined {
  const options = [
    ...(serverMsgs ? ["--server-msgs"] : []),
    ...(clientMsgs ? ["--client-msgs"] : []),
    ...(tokenFile === undefined ? [] : ["--token-file", tokenFile]),
    "--insecure", // the console connects only to this node, on the same host
  ];
  let attached: AttachedConsole;
  try {
    attached = new AttachedConsole(running.address, options, trustingEnvironment(tls, node));
  } catch (error) {
    // The node goes on without a console. The system may forbid another process, or there may be too many.
    log.say(`node ${node} has no console on this terminal: ${endOfError(error).message}`);
    return undefined;
  }
  log.leaveTo(() => running.isWatched);
  void attached.ended.then((isToStop) => {
    log.showAllAgain();
    if (isToStop) stop();
  });
  return attached;
}

/** The checked options in the form that a node takes, and the address to ask for the members. */
function optionsOf(given: Arguments): { options: ServingOptions; join: ServerAddress | undefined } {
  const [extra] = given.positionals;
  if (extra !== undefined) {
    throw new UsageError(
      `unexpected argument "${extra}"; usage: drafty serve --node N, or drafty COMMAND [OPTIONS]`,
    );
  }
  const number = given.values.get("node");
  if (number === undefined) {
    throw new UsageError("--node is missing; give the node to run: drafty serve --node 1");
  }
  const node = nodeNumber("node", number);
  if (given.flags.has("new-cluster") && given.flags.has("rejoin")) {
    throw new UsageError(
      "--new-cluster and --rejoin contradict each other; a new cluster has nothing to forget",
    );
  }
  const configured = loadClusterConfig(given.values.get("config"));
  const config = given.flags.has("insecure") ? { ...configured, isInsecure: true } : configured;
  const join = given.values.get("join");
  const listen = given.values.get("listen");
  const parent = given.values.get("data") ?? config.storageDirectory;
  if (isOfOneNode(parent)) {
    throw new CommandError(
      "badDirectory",
      `${parent} is a node's own directory; name the one above it, for node ${node} keeps its data in DIR/${node}: ` +
        `--data ${directoryAbove(parent)}`,
    );
  }
  const options = {
    config,
    node,
    dataDirectory: `${parent}/${node}`,
    ...(listen === undefined ? {} : { address: memberAddress("--listen", listen) }),
    ...(given.flags.has("server-msgs") ? { serverMsgs: true } : {}),
    ...(given.flags.has("client-msgs") ? { clientMsgs: true } : {}),
    ...(given.flags.has("polite") ? { isPolite: true } : {}),
    ...(given.flags.has("console") ? { hasConsole: true } : {}),
    advise: adviceOf,
    adviseOnCluster: clusterAdviceOf,
    isNewCluster: given.flags.has("new-cluster"),
    isRejoining: given.flags.has("rejoin"),
  };
  return { options, join: join === undefined ? undefined : serverAddress("join", join) };
}

function directoryAbove(path: string): string {
  return path.replace(/\/*[^/]+\/*$/, "") || (path.startsWith("/") ? "/" : ".");
}

/**
 * Tells people and scripts that the node listens. A failure does not matter to the node: there may be no reader, or the
 * disk may be full.
 */
function sayThatItListens(line: string): void {
  Deno.stdout.write(new TextEncoder().encode(line)).catch(() => {});
}

function shownAddress(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
