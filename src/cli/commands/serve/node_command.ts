/**
 * `drafty serve --node N` runs a node until somebody stops it.
 *
 * @module
 */
import { ClientClosedError, RpcClient, type ServerAddress } from "../../../client/mod.ts";
import { loadClusterConfig } from "../../../config/mod.ts";
import { withoutTokens } from "../../../config/secrets.ts";
import { LOG_LEVELS, type LogLevel, type NodeEnd, type RunningNode } from "../../../node/mod.ts";
import { type LineLog, lineLog, type LogFormat, logLine } from "../../../platform/deno/mod.ts";
import { type ServingOptions, startNodeWith } from "../../../server/mod.ts";
import { VERSION } from "../../../version.ts";
import type { Arguments } from "../../arguments.ts";
import { CommandError, endOfError, EXIT_CODES, UsageError } from "../../errors.ts";
import { adviceOf, clusterAdviceOf } from "../../hints.ts";
import { processIo } from "../../terminal/io.ts";
import { pauseSync } from "../../terminal/pause.ts";
import { isInForeground } from "../../terminal/terminal.ts";
import { memberAddress, nodeNumber, serverAddress } from "../../values.ts";
import { clusterMeantBy } from "../client/client_targets.ts";
import { nodePlatform, trustingEnvironment } from "../client/client_tls.ts";
import { type Credentials, credentialsOf } from "../client/credentials.ts";
import { isOfOneNode } from "../data_dir/data_directory_argument.ts";
import { AttachedConsole, LogBesideConsole } from "./attached_console.ts";
import { startHttpThread } from "./http_thread.ts";
import { giveUpPermissions } from "./node_permissions.ts";
import type { StopSignal, StopSignals } from "./stop_signals.ts";

/** How long the last words get to leave. */
const WRITING_MS = 250;

const FORMATS = ["text", "json"] as const;
/** The first signal makes the node log everything, and the next one switches back. Windows lacks this signal. */
const VERBOSE_SIGNAL = "SIGUSR2";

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

export function nodeLogOf({ values }: Arguments): LineLog {
  const log = lineLog(Deno.stderr, chosen("log", values.get("log"), FORMATS) ?? usualFormat());
  log.level = chosen("log-level", values.get("log-level"), LOG_LEVELS) ?? "info";
  return log;
}

/**
 * A person reads the log if there is a terminal anywhere: `drafty serve --node 1 2>&1 | tee log` is typed at one, though the log
 * goes into a pipe. A service, a container and a job of cron have none, and the programs that read their logs want
 * data.
 */
function usualFormat(): LogFormat {
  return [Deno.stderr, Deno.stdout, Deno.stdin].some((stream) => stream.isTerminal()) ? "text" : "json";
}

function chosen<Choice extends string>(
  option: string,
  value: string | undefined,
  choices: readonly Choice[],
): Choice | undefined {
  if (value === undefined) return undefined;
  const choice = choices.find((choice) => choice === value);
  if (choice !== undefined) return choice;
  throw new UsageError(`--${option} ${value} is unknown; give ${choices.join(" or ")}`);
}

/**
 * The log of `drafty serve --node N`: its form, and how much is in it.
 *
 * Changes the level while the node runs: at the level "debug" each message is logged too.
 */
export class Verbosity implements Disposable {
  readonly #log: LineLog;
  readonly #usual: LogLevel;
  readonly #logMessages: (isWanted: boolean) => void;

  constructor(log: LineLog, logMessages: (isWanted: boolean) => void) {
    this.#log = log;
    this.#usual = log.level;
    this.#logMessages = logMessages;
    logMessages(this.#usual === "debug");
    if (Deno.build.os !== "windows") Deno.addSignalListener(VERBOSE_SIGNAL, this.#change);
  }

  readonly #change = (): void => {
    const isVerbose = this.#log.level === "debug";
    this.#log.level = !isVerbose ? "debug" : this.#usual === "debug" ? "info" : this.#usual;
    this.#logMessages(!isVerbose);
    this.#log(`the log has the level ${this.#log.level} now`, { level: this.#log.level });
  };

  [Symbol.dispose](): void {
    if (Deno.build.os !== "windows") Deno.removeSignalListener(VERBOSE_SIGNAL, this.#change);
  }
}

/**
 * Ends a node after an error that nobody caught, in its own thread or in that of its HTTP port.
 *
 * Deno would end it too, but with the exit code 1, which means "no", and without a line that a reader of the log finds.
 * The node must not take another step in a state that may be broken. So nothing here waits for a promise.
 */
function endOnUncaughtErrors(node: number, log: LineLog): Disposable {
  const end = (error: unknown) => {
    try {
      writeLast(lastWordsOf(node, error, log), log);
    } finally {
      Deno.exit(EXIT_CODES.internal);
    }
  };
  const listening = new AbortController();
  addEventListener("error", (event) => end(event.error), listening);
  addEventListener("unhandledrejection", (event) => end(event.reason), listening);
  return { [Symbol.dispose]: () => listening.abort() };
}

function lastWordsOf(node: number, error: unknown, { format }: LineLog): string {
  const stack = withoutTokens(error instanceof Error ? error.stack ?? "" : "");
  const sentence = withoutTokens(`node ${node} ends: ${endOfError(error).message}`);
  const fields = { event: "stopped", code: "internal", exit_code: EXIT_CODES.internal, stack };
  const line = logLine(format, sentence, { level: "error", fields });
  return format === "text" && stack !== "" ? `${stack}\n${line}\n` : `${line}\n`;
}

/** It must not wait for a reader that has stopped: no supervisor would see the node end. */
function writeLast(text: string, log: LineLog): void {
  switch (log.state()) {
    case "idle":
      Deno.stderr.write(new TextEncoder().encode(text)).catch(() => {});
      return pauseSync(WRITING_MS);
    case "writing":
      // Deno would begin a write in the background only after that one. This waits if the reader has only just stopped.
      return processIo().err(text);
    case "stalled":
      return;
  }
}
