/**
 * `drafty console` opens the console of a running node.
 *
 * @module
 */
import { RequestError, RpcClient } from "../../client/mod.ts";
import type { Arguments } from "../arguments.ts";
import { resolveTargets } from "../commands/client/client_targets.ts";
import { loadCredentials } from "../commands/client/credentials.ts";
import { ConsoleSession } from "./console_session.ts";
import { EXIT_CODES, UsageError } from "../errors.ts";
import type { CliIo } from "../terminal/io.ts";
import { readLines } from "../terminal/lines.ts";
import { onExitSignal } from "../commands/serve/stop_signals.ts";
import { parseNodeId } from "../values.ts";
import { createWaitNotice } from "../wait_notice.ts";

/** Long enough for a busy or distant node. Refused connections are retried until this timeout. */
const TIMEOUT_MS = 3_000;
/** An attached console is local, and holds the terminal for this long after its node has died. */
const ATTACHED_TIMEOUT_MS = 1_000;
const SWITCHES = ["server-msgs", "client-msgs"] as const;

export async function runConsole(args: Arguments, io: CliIo): Promise<number> {
  const nodeArgument = args.values.get("node");
  const node = nodeArgument === undefined ? undefined : parseNodeId("node", nodeArgument);
  const { targets: [target, other], platform, insecure } = resolveTargets(args, node);
  if (target === undefined || other !== undefined) {
    throw new UsageError("console requires a node: drafty console --node 1");
  }
  const isAttached = args.flags.has("attached");
  using client = new RpcClient({
    ...loadCredentials(args),
    platform,
    insecure,
    servers: [target.address],
    timeoutMs: isAttached ? ATTACHED_TIMEOUT_MS : TIMEOUT_MS,
  }, io.terminal === undefined || args.positionals.length > 0 ? createWaitNotice(io) : undefined);
  const switches = SWITCHES.filter((name) => args.flags.has(name)).map((name) => `${name} on`);
  const session = new ConsoleSession(client, switches, io);
  const words = args.positionals;
  if (words.length > 0) return await runLines(session, [words.join(" ")], io);
  if (io.terminal === undefined) return await runLines(session, readLines(io.stream()), io);
  const { runInteractiveConsole } = await import("./console_prompt.ts");
  const { terminal } = io;
  // A shell restores the terminal when its child is killed, but here its child is the node, not the console.
  using _signals = isAttached ? onExitSignal(() => terminal.setRaw(false)) : undefined;
  return await runInteractiveConsole(session, terminal, isAttached);
}

/** An invalid line sets the exit code but does not stop the script. */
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
