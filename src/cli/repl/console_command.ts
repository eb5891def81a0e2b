/**
 * `drafty console` opens the console of a running node.
 *
 * @module
 */
import { RequestError, RpcClient } from "../../client/mod.ts";
import { flag, option } from "../arguments.ts";
import { type Context, defineCommand } from "../command.ts";
import { resolveTargets } from "../commands/client/connection.ts";
import { loadCredentials } from "../commands/client/credentials.ts";
import { onExitSignal } from "../commands/serve/stop_signals.ts";
import { EXIT_CODES, UsageError } from "../errors.ts";
import { CLIENT_OPTIONS, CONFIG, CREDENTIAL_OPTIONS } from "../options.ts";
import type { CliIo } from "../terminal/io.ts";
import { readLines } from "../terminal/lines.ts";
import { parseNodeId } from "../values.ts";
import { createWaitNotice } from "../wait_notice.ts";
import { ConsoleSession } from "./console_session.ts";

/**
 * The timeout of a console request, long enough for a busy or distant node. Refused connections are retried
 * until this timeout.
 */
const TIMEOUT_MS = 3_000;
/**
 * The request timeout of a console that `serve --console` has attached to its node. It is short because such
 * a console is local, and holds the terminal for this long after its node has died.
 */
const ATTACHED_TIMEOUT_MS = 1_000;
const CONNECT_TIMEOUT_MS = 10_000;

const OPTIONS = {
  config: CONFIG,
  node: option("N", "ID of the node to connect to", parseNodeId),
  server: { ...CLIENT_OPTIONS.server, summary: "the node's client address", variable: undefined },
  ...CREDENTIAL_OPTIONS,
  serverMsgs: flag("start with peer message tracing on"),
  clientMsgs: flag("start with client request tracing on"),
  attached: flag("make quit stop the node (used by drafty serve --console)"),
};

export default [defineCommand({
  name: "console",
  summary: "inspect a running node and trace its messages",
  parameters: ["[COMMAND...]"],
  usage: ["console --node N [--server-msgs] [--client-msgs]", "console --node N COMMAND..."],
  handlesSignals: true,
  options: OPTIONS,
  details:
    `The node must run on this host, with --console or with console = true in cluster.toml. Type help to list
the console's commands. With COMMAND, runs it and exits. Without a terminal, reads one command per line of
standard input.

Exit codes: 0 success, 1 console disabled, 2 usage error, 3 configuration error, 8 node unreachable.`,
  examples: [
    "drafty console --node 1",
    "drafty console --node 1 new-state candidate",
    "drafty console --node 1 log 1 20",
  ],
  run: runConsole,
})];

async function runConsole({ args, io, words }: Context<typeof OPTIONS>): Promise<number> {
  const { targets, selected, platform, insecure } = resolveTargets(args, args.node);
  const [target, other] = selected === undefined ? targets : [selected];
  if (target === undefined || other !== undefined) {
    throw new UsageError("console requires a node: drafty console --node 1");
  }
  const isAttached = args.attached === true;
  using client = new RpcClient(
    {
      ...loadCredentials(args),
      platform,
      insecure,
      servers: [target.address],
      timeoutMs: isAttached ? ATTACHED_TIMEOUT_MS : TIMEOUT_MS,
    },
    { onWaiting: io.terminal === undefined || words.length > 0 ? createWaitNotice(io) : undefined },
  );
  const switches = [args.serverMsgs ? "server-msgs on" : [], args.clientMsgs ? "client-msgs on" : []].flat();
  const session = new ConsoleSession(client, switches, io);
  if (words.length > 0) return await runLines(session, [words.join(" ")], io);
  if (io.terminal === undefined) return await runLines(session, readLines(io.stream()), io);
  const { runInteractiveConsole } = await import("./console_prompt.ts");
  // Connect first, with a longer timeout: on a busy host, the first TLS handshake can exceed an attached
  // console's short timeout. Waiting is harmless here, as the console has not taken over the terminal yet.
  if (isAttached) await client.status({ timeoutMs: CONNECT_TIMEOUT_MS });
  const { terminal } = io;
  // An attached console must leave raw mode itself when it is killed. A shell restores the terminal only when
  // its own child is killed, but an attached console is a child of the node's process.
  using _signals = isAttached ? onExitSignal(() => terminal.setRaw(false)) : undefined;
  return await runInteractiveConsole(session, terminal, isAttached);
}

/**
 * Runs console commands non-interactively, one per line, and resolves to the exit code. An invalid line sets
 * the exit code but does not stop the script.
 */
async function runLines(
  session: ConsoleSession,
  lines: Iterable<string> | AsyncIterable<string>,
  io: CliIo,
): Promise<number> {
  let exitCode: number = EXIT_CODES.success;
  for await (const line of lines) {
    if (line.trim() === "") continue;
    try {
      const { events, text, done: isDone } = await session.send(line);
      await io.print(session.format(events + text));
      if (isDone) break;
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      io.err(session.format(`drafty: ${error.message}\n`));
      exitCode = EXIT_CODES.usage;
    }
  }
  return exitCode;
}
